// Package members simulates any number of lightweight members of one consumer group. A member
// joins, sends heartbeats, and accepts and revokes partitions like a real client, but fetches no
// records.
//
//	Group     adds and removes members, and detects the end of a rebalance      (group.go)
//	member    one member, with its connection and goroutine                     (member.go)
//	classic   JoinGroup, SyncGroup and Heartbeat, with franz-go's assignors     (classic.go)
//	consumer  ConsumerGroupHeartbeat (KIP-848), with broker-side assignment     (consumer.go)
//
// Concurrency: a Group belongs to one goroutine.
package members
