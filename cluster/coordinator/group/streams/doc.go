// Package streams implements the topology and task logic of Kafka Streams groups (KIP-1071). It is
// pure: it has no log, clock, timer or lock. The parent package group holds the groups and their
// members, and uses:
//
//	Topology   the application's subtopologies, source topics and internal topics
//	  .Plan    computes the task counts and the topics to create, given the existing topics
//	Offsets    how far a member has restored the state of tasks
//	Assign     computes each member's target assignment
//	Current    a member's current assignment
//	  .Step    reconciles it with the target; Holders tracks which tasks are still in use
//	records    encoding of record types 17 to 23 of __consumer_offsets
//
// # Where it differs from Kafka
//
//   - A repartition topic has as many partitions as its largest upstream source topic. Kafka takes
//     the first count it finds, so the order of the subtopologies can matter there.
//   - Fixed partition counts of repartition topics must match only within a copartition group.
//     Kafka compares them across the whole topology.
//   - A member that has revoked a standby task may get the same task as an active task at once, not
//     one heartbeat later.
//   - A member revokes a task before it gets the task in another role. Kafka changes the role in place.
//   - Reported offsets of subtopologies that the topology does not have are dropped.
package streams
