// Package compact rewrites the sealed segments of a log without their obsolete records. It corresponds to Kafka's Cleaner. It takes
// no lock, and decides neither which log to compact nor when to swap.
//
// First it fills the offset map with as many keys of the dirty range as fit; the cleaning covers the
// log up to the last mapped offset. Then it rewrites all segments that begin below that offset,
// merging small ones. It drops records that have a newer record with the same key, records of aborted
// transactions, and expired tombstones and markers that all replicas have. Each new segment replaces
// the old ones as soon as it is durable (see Owner).
package compact
