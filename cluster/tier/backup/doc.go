// Package backup keeps in the bucket what a restore needs besides the segments of tiered topics, and
// fills the logs of partitions that were restored or have lost all their replicas.
//
//	backup/metadata/                  an Archive of the metadata
//	backup/topics/TOPICID/PARTITION/  an Archive of a compacted partition, also of __consumer_offsets
//	backup/topics/TOPICID/checkpoints the Checkpoint of an earlier release, under the id of __consumer_offsets
//	backup/points                     the recovery Points, and each unfinished Copy of a topic
//	backup/history/TIME               a Point of their history
//	backup/newer/TIME[-SEQUENCE]      the Newer records that a restore to the point of that time has left out
//	backup/topics/TOPICID/deletion/   the DeletionNotes of a deleted topic
//	backup/deleted/TOPICID            a Deleted: the topic's objects stay for the grace period
//
// Package tier writes the points and the objects under backup/topics/. Every broker runs a Service. The active
// broker with the lowest id archives the metadata and removes deleted topics, so controllers need
// no access to the store. The others do so less often, in case it cannot reach the store: each decision is a
// conditional write.
//
// The other functions of the package are for kserver restore, which uses the store directly.
package backup
