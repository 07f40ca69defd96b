// Package deadletter writes the records that a share group cannot process to the group's dead-letter
// topic (KIP-1191). It runs on the leader of the source partition. Package share decides which records
// are due, and keeps them in the state Archiving until this package has finished with them.
//
//	Write --> wait for memory --> check the topic --> build a batch --> produce with acks=all --> done
//	              ^                  (or create it)    from the log          |
//	              \------------------------ backoff -------------------------/
//
// A dead letter is written at least once. If the topic cannot take it, the attempts continue, and the
// stall is logged and counted. Only a group that no longer has a dead-letter topic gives the records up.
//
// # Authorization
//
// No client's ACLs are checked. As in Kafka, the topic must have the configured prefix and must accept
// dead letters, and the broker creates it and produces to it under its own principal. Only the single
// broker of a cluster appends directly, because it may have no credentials.
//
// # Memory
//
// A waiting request holds only offsets, and the group's record locks limit their number. A batch exists
// during one attempt, and all batches together stay within maxMemory.
//
// # Departures from Kafka
//
//   - Every error is retried without a limit. Kafka archives the records without a dead letter: at once if
//     the topic is missing or not allowed, and otherwise after five attempts in about 15 seconds.
//   - A record that is too large for the topic always gets a dead letter without its key and value.
//     Kafka writes none unless the record was compressed.
package deadletter
