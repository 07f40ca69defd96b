// Package verify compares a partition of a mirror with its source, while both are written, trimmed and compacted.
//
// It reads both logs in offset order. Equal batches are not decompressed, and the others are compared record by record.
// A record that only one side has is a difference, unless the topic is compacted and the record
//
//   - is followed by a committed record of its key, possibly after the compared range,
//   - was aborted, or has no key,
//   - is an expired tombstone, and the other side has no earlier value of its key,
//   - is an expired marker, and the other side has no record of its transaction, or
//   - is gone when it is read again.
//
// A comparison holds a few fetch responses and at most maxKeys hashes of keys. If more keys differ, it reads the logs
// several times, each time for one range of hashes.
//
// compare.go has the comparison, compaction.go the rules above, and keys.go their state. cursor.go iterates over a log, and
// remote.go reads it from a cluster.
package verify
