// Package partlog is the log of one partition: append, read, roll, truncate, retain and recover. It corresponds to Kafka's
// UnifiedLog. It does not know which logs exist, where a new one goes, or when background work runs.
//
// A Log has two surroundings. An Env holds what all logs of a node share. A Dir holds what the logs of one log directory
// share, and its Owner is all that a log needs from above.
//
// # Who may do what
//
// The exported methods of Log and Writer are the API of the broker, under the names of package engine. The rest of the engine gets
// more through five types. Only this package takes a log's locks.
//
//	View       what all of these share: the segments, the states, and the log's directory
//	Cleaning   a compaction: swaps in a segment, unless the log has changed
//	Moving     a move to another directory: stops the log briefly, and takes the copy
//	Uploading  the object store: reads whole segments, and keeps records for a Pin
//	Control    the owner: creates, maintains, retires and closes the log
//
// Within the package, an operation with several steps is a type whose methods are those steps: pendingAppend, logRead, logCut,
// restart, retention, loader and checkpointWork.
//
// # Concurrency
//
// The exported methods are safe for concurrent use, unless they say otherwise. The lock order is Log.filesMu, Log.appendMu,
// Log.viewMu. engine/DESIGN.md has the invariants.
package partlog
