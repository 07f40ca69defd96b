// Package metadata defines the cluster metadata: topics, partitions, brokers, finalized features,
// configs, quotas, ACLs, SCRAM credentials and delegation tokens.
//
// The metadata is stored as records in Kafka's KRaft formats. Batches of these records form the
// metadata log, partition 0 of __cluster_metadata. A MetadataImage is the result of replaying the
// records. It is immutable, so goroutines share it freely. Delta applies records to an image, builds
// the next image, and reports what changed. Difference does the reverse: it computes the records that
// turn one image into another.
//
// The package does not know how the log is replicated or stored.
//
// The records are those of Kafka 3.9 to 4.4. Each is written in the lowest version that holds its fields,
// and RequiredLevel tells which metadata.version allows it.
package metadata
