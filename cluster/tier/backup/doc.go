// Package backup keeps in the bucket what a restore needs besides the segments of tiered topics, and
// fills the logs of partitions that were restored or have lost all their replicas.
//
//	backup/metadata/                 an Archive of the metadata
//	backup/topics/TOPICID/PARTITION/ an Archive of a compacted partition, also of __consumer_offsets
//	backup/deleted/TOPICID           a Deleted: the topic's objects stay for the grace period
//
// Every broker runs a Service. It archives the compacted partitions that the broker leads. The active
// broker with the lowest id also archives the metadata and removes deleted topics, so controllers need
// no access to the store. Two brokers may do the same work for a moment: each decision is a
// conditional write.
//
// The other functions of the package are for kserver restore, which uses the store directly.
package backup
