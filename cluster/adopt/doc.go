// Package adopt takes over the log directories of an Apache Kafka node and gives them back, without
// copying or changing any partition data. kserver reads and writes Kafka's formats, so only the
// cluster metadata has to be converted. No broker may be running on the directories.
//
// # What changes on disk
//
// Kafka keeps its metadata, a KRaft log with snapshots, in __cluster_metadata-0. kserver keeps its
// own metadata, in the same record format, in a log with the same name. An adopted directory has
// both:
//
//	                        Kafka's               adopted
//	__cluster_metadata-0/   Kafka's metadata      kserver's metadata, and quorum-state, which stops Kafka
//	kafka-metadata/         -                     Kafka's metadata, as it was
//	everything else         Kafka's               as it was
//
// Adopt reads Kafka's metadata into an image, checks every partition against the image, writes a
// log that produces the same image, and swaps two directory names. GiveBack appends a new segment
// to Kafka's metadata log, with the difference between Kafka's image and kserver's, and swaps the
// names back. Kafka's voters and feature levels stay unchanged in its own log.
//
//	adopt:      Kafka's log -> image -> records -> kserver's log
//	give back:  Kafka's log -> image --+
//	            kserver's log -> image +-> difference -> segment of Kafka's log
//
// A directory that kserver created has no log of Kafka's to return to. GiveBack adds a snapshot that Kafka
// can start from (export.go).
//
// # Crashes
//
// All new files are made durable beside the existing ones before the swap, which consists of two
// renames. Between the renames the directory has only kafka-metadata, and neither broker starts on
// it. Both commands first restore the old name when they find this state. So after any crash,
// running either command again leads to one of the two states above.
//
// # Leader epochs
//
// Each handover bumps the leader epoch of every partition, as a restart of Kafka does, so that
// Kafka and kserver never write in the same epoch.
//
// # Scope
//
// The package makes no network connections and does not handle groups. Committed offsets are
// records of __consumer_offsets, in a format that both brokers use.
package adopt
