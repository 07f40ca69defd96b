// Package ondisk defines the names and formats of the files in a log directory: partition directories,
// checkpoints, meta.properties, partition.metadata, and the batch headers of a segment. It also has
// the errors and the read helper that the engine and its other packages share. FORMAT.md in package
// engine describes every file.
//
// It does not know when a file is written or what an open log holds in memory. Its functions keep no
// state and may be called concurrently. A HeaderWalk belongs to one goroutine.
package ondisk
