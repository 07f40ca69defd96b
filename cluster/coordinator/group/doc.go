// Package group is the group coordinator. It manages classic, consumer, share and streams groups
// and their committed offsets, and stores them in __consumer_offsets in Kafka's record formats. It
// follows Kafka's GroupMetadataManager, ClassicGroup, ConsumerGroup and OffsetMetadataManager
// (KIP-62, 134, 211, 345, 394, 559, 814, 848, 932, 1071, 1263).
//
// # Structure
//
//	handlers -> Coordinator: validates the request, finds the partition
//	              |
//	              v
//	    coordinator.Runtime: one shard per partition, one event at a time
//	              |
//	              v
//	       shard: groups, offsets        file
//	         commit, fetch, expiry       offset_*.go, expiry.go
//	         list, describe, delete      describe.go, delete.go
//	         encoding and replay         records.go, shard.go (Replay)
//
// # Group types
//
// All group types share one id namespace: shard.groups is a single map. The group interface
// (group.go) has the operations common to all types. Two families implement it.
//
// In a classic group, the leader member assigns the partitions (JoinGroup, SyncGroup, Heartbeat,
// LeaveGroup). The files are classic_*.go: classic_group.go and classic_member.go hold the data, and
// classic_interface.go implements the group interface.
//
// In a "modern" group (consumer, share or streams), the coordinator computes the assignment and
// members send only heartbeats. Each type embeds modernGroup (modern.go), which has the group
// epoch, the epoch and time of the target assignment, the members and their epochs, the derived
// group state, the member epoch checks for heartbeats, commits and fetches, and the assignment
// interval. modern_timers.go has the session and rebalance timeouts, modern_records.go the common
// records, modern_subscriptions.go the topic subscriptions, and package assign the assignors. Each
// type adds its own heartbeat, target assignment and reconciliation:
//
//	share      share_*.go      topics by name; members may share a partition once its state is initialized (ShareStates)
//	consumer   consumer_*.go   topics by name or pattern, static members
//	streams    streams_*.go    the tasks of a Kafka Streams application, and its internal topics; package streams
//
// A group of consumers can migrate online between the classic and consumer protocols.
// consumer_migration.go converts the group, and consumer_classic.go serves its classic members.
//
// The members of a classic or consumer group get no partition of a mirror while they wait for its cluster link (link_wait.go).
//
// The members, epochs and assignments of a modern group are all persisted. A request changes them
// only through Event.Write, which replays the records it writes, so after a failover the group is
// exactly as its members know it.
//
// # Classic groups
//
// The methods of shard drive a group's state machine; classicGroup and member hold the data and
// keep it consistent (see classic_state.go). A request that waits for other members is
// parked: member stores its reply callback, and a later event completes it. Every response goes
// through Event.Answer, so it is sent only when the writes it depends on are durable.
//
// # What is durable
//
// A classic group writes one group record when a rebalance completes, when a static member is
// replaced, and when it becomes Empty. A commit writes one offset record per partition. A rebalance
// in progress exists only in memory. After a restart, the group is restored from its last record,
// each member gets a full session timeout, and members that were joining must join again.
//
// A response that grants partitions or tasks always waits for a write of its own event, even if the
// request changes nothing (confirmGrant). Kafka answers such a request from memory.
//
// A record that does not decode is logged and skipped when the partition is loaded (skipDamaged); Kafka fails the load.
//
// # Where classic groups differ from Kafka's
//
//   - A group's first record is written when its first generation is complete,
//     not when its first member asks for an id.
//   - The group becomes Stable when the leader's assignment is appended to the log. Responses wait
//     until the record is durable, and fail if the write fails. Kafka stays in CompletingRebalance
//     until then.
//   - A parked request gets a response if its member repeats it (REBALANCE_IN_PROGRESS) or leaves
//     (UNKNOWN_MEMBER_ID). Kafka never responds to it.
//   - With group.initial.rebalance.delay.ms=0 the first join phase ends within
//     the request, not by a timer.
//   - Offsets of a deleted topic are not returned for a new topic of the same name, even if the
//     coordinator missed the deletion.
//   - A group that was reading a topic gets the offset 0 in its new partitions (offset_start.go), and unless
//     offsets.retention.minutes is set, an offset stays while it can be used (offset_keep.go). Both hold for all groups with offsets.
//   - A rejoining member that is rejected because of group.max.size does not delay the join phase.
//   - Join order breaks ties between protocol votes and orders the member list. Kafka uses hash order.
//
// # Where consumer groups differ from Kafka's
//
//   - If group.series.heartbeat.interval.ms is set, the members of a large group get that shorter
//     heartbeat interval for 30 seconds after each new assignment. It is off by default.
//     Share and streams groups do the same.
//   - A target assignment that exceeds one batch is written in several batches, with its epoch last.
//   - A new pattern is resolved within the heartbeat that subscribes to it, unless there are too
//     many topics; Kafka responds first. The size of a pattern and the number of patterns per group
//     are limited.
//   - A static member may rejoin with the same member id. Kafka rejects this because the instance
//     id is still in use. Streams groups do the same.
//   - A classic group is upgraded even if its assignment has user data, provided that the assignor
//     is a standard client assignor.
//   - The uniform assignor spreads a topic's partitions over different members. Kafka assigns
//     adjacent partitions to the same member.
//
// # Concurrency
//
// Coordinator is safe for concurrent use. The runtime's shard lock guards a shard and all its
// groups. Shards and groups have no locks or goroutines of their own.
package group
