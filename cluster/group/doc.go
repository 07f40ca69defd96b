// Package group is the group coordinator: groups of every kind and committed offsets, kept in __consumer_offsets in
// Kafka's record formats. It follows Kafka's GroupMetadataManager, ClassicGroup, ConsumerGroup and
// OffsetMetadataManager (KIP-62, 134, 211, 345, 394, 559, 814, 848, 1071, 1263).
//
// # Shape
//
//	handlers -> Coordinator: checks what needs no group, finds the partition
//	              |
//	              v
//	    coordinator.Runtime: one shard per partition, one event at a time
//	              |
//	              v
//	       shard: groups, offsets        file
//	         commit, fetch, expiry       offset_*.go, expiry.go
//	         list, describe, delete      describe.go, delete.go
//	         records in and out          records.go, shard.go (Replay)
//
// # Kinds of groups
//
// An id names one group, whatever its kind: shard.groups is one map. What requests for all kinds need is the interface
// group (group.go). Two families implement it.
//
// Classic groups let their members assign partitions (JoinGroup, SyncGroup, Heartbeat, LeaveGroup): classic_group.go and
// member.go hold the data, join.go, sync.go, leave.go, rebalance.go and session.go decide, classic.go implements group.
//
// Modern groups are assigned to by the coordinator, and speak by heartbeats. modernGroup (modern.go) is what they have
// in common, and each kind embeds it: the group epoch, the epoch and time of the target assignment, members with their
// epochs, the state that follows from these, the checks of heartbeats, commits and fetches by member epoch, the interval
// between assignments. modern_timers.go has the session and the rebalance timeout, modern_records.go the records that
// all kinds write alike, subscriptions.go who reads which topics, package assign the assignors. What is left to a kind is
// its own heartbeat, its targets and how a member gets there:
//
//	share      share_*.go      topics by name; members may share a partition, whose state has to begin first (ShareStates)
//	consumer   consumer_*.go   topics by name or pattern, static members
//	streams    streams_*.go    the tasks of a Kafka Streams application, and its internal topics; package streams
//
// A group of consumers changes its kind while its members stay: migrate.go turns one into the other, and
// consumer_classic.go serves those who speak the classic protocol in a consumer group.
//
// All state of a modern group is stored. A request changes it only by Event.Write, which applies the records it writes
// with Replay, so a failover finds the group exactly as its members know it.
//
// # Classic groups
//
// What a group does next is decided in shard; classicGroup and member hold the
// data and keep it consistent (state.go has the state diagram). Members that
// wait for others are parked: their reply functions are kept in member, and a
// later event answers them. Every answer goes through Event.Answer and so
// leaves only when the log holds what it rests on.
//
// # What is durable
//
// One group record per completed rebalance, per replaced static member and per
// group that became Empty; one offset record per committed partition. A group
// that is not Stable exists in memory as of its next generation: after a
// restart it is what the last record says, its members have a session timeout
// to be heard of, and whoever was joining joins again.
//
// A record that does not decode is logged and skipped when the partition is loaded (skipDamaged); Kafka fails the load.
//
// # Where classic groups differ from Kafka's
//
//   - A group's first record is written when its first generation is complete,
//     not when its first member asks for an id.
//   - The group is Stable when the leader's assignment is in the log; answers
//     wait until it is durable, and fail if it does not become so. Kafka stays
//     in CompletingRebalance meanwhile.
//   - A parked request that its member repeats, or that a leaving member left
//     behind, is answered (REBALANCE_IN_PROGRESS, UNKNOWN_MEMBER_ID) instead of
//     never.
//   - With group.initial.rebalance.delay.ms=0 the first join phase ends within
//     the request, not by a timer.
//   - Offsets of a topic that was deleted and created again are not shown under
//     its name, even if the coordinator missed the deletion.
//   - A rejoining member that group.max.size keeps out no longer holds up the
//     join phase.
//   - Of equal protocol votes the order of joining decides, and members are
//     listed in that order, where Kafka has hash order.
//
// # Where consumer groups differ from Kafka's
//
//   - For half a minute after a change of a large group its members are asked for heartbeats more often, and so learn of the
//     next change sooner (group.series.heartbeat.interval.ms). Share and streams groups do the same.
//   - A target assignment that is larger than one batch is written in parts, its epoch last.
//   - The topics of a pattern are looked up within the heartbeat that brings it, if there are not too many; Kafka answers
//     first. A pattern has a largest size, and a group a largest number of them.
//   - A static member may join again with the same id; Kafka tells it that its instance is in use, by itself.
//   - A classic group is upgraded although its assignor added data to the assignment, if it is one that comes with clients.
//   - The uniform assignor gives the partitions of one topic to different members, where Kafka gives neighbouring ones to
//     the same.
//
// # Concurrency
//
// Coordinator is safe for concurrent use. A shard and all it holds is guarded
// by its runtime shard's lock; nothing here has a lock or goroutine of its own.
package group
