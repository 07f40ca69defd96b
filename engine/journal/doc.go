// Package journal reads and writes the files of a log directory's commit journal. The journal is a
// write-ahead log of frames. Each Frame holds the bytes that one commit round appended to any number
// of segments, so that one synced write makes them all durable.
//
// The frames may be on another device. A small anchor always stays in the log directory, and says which
// frames are needed. That is how a missing, stale or foreign set of frames is noticed.
//
// A Store creates the files, and a Writer builds and writes frames. Read returns the frames that must be
// replayed after a crash. The package does not know logs or commit rounds: the engine decides what is
// journaled, where a frame goes and when a file is reused, and it applies the replay.
//
// A Store or a Writer is used by one goroutine at a time. The functions keep no state.
package journal
