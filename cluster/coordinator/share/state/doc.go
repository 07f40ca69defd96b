// Package state is the share coordinator (KIP-932). It stores the delivery state of the records that
// share groups read.
//
// The partition leader manages the delivery state and keeps it in memory. This package stores the part
// that must survive a leader change: the group's start offset, and the states and delivery counts of
// the records after it.
//
//	share.Partition ──> Client ──> Coordinator on the broker that leads the state's partition
//	                                    │ coordinator.Runtime
//	                               __share_group_state: snapshots, and updates since the last one
//
// A state belongs to a group, a topic and a partition (Key). The key's text form selects the partition
// of __share_group_state, as a group id does for __consumer_offsets. Once a new leader has read a
// state, leaders with an older leader epoch can no longer write it. Resetting a group's offset bumps
// the state epoch, which fences writers in the same way.
//
// The topic is not compacted. The coordinator deletes old records once every state has a later snapshot.
package state
