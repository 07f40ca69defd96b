// Package producer tracks the idempotent and transactional producers of one partition, like Kafka's
// ProducerStateManager. A State detects duplicates, checks epochs and sequence numbers, follows open
// and aborted transactions, and is stored in producer snapshots that Kafka can read.
//
// It sees only the batches that it is given. It does not know segments, the high watermark or the
// transaction coordinator, and it does not decide when a snapshot is written.
//
// Only a Budget is safe for concurrent use. The engine guards a State with its log's append lock.
package producer
