// Package index implements the index files of a log segment, in Kafka's formats. A File is an offset
// index or a time index: a sorted file of fixed-size entries that supports appends, lookups and
// truncation. The package also encodes and parses the transaction index and its checksums.
//
// It never reads the log, so callers must verify an entry against its batch, and they rebuild an index
// after ErrDamaged. An Owner opens and closes the files.
//
// One goroutine at a time may modify a File. Lookups may run concurrently with it.
package index
