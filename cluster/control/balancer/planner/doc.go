// Package planner plans the moves that repair and even out the placement of a cluster's replicas. It
// knows nothing of metadata, requests, clocks or randomness: Plan is a pure function, and needs no history.
// Package placement chooses the brokers of new partitions.
//
// # Goals
//
// In order of priority:
//
//  1. No replica is on a broker that is gone or draining, or on a lost disk (repair.go).
//  2. No log directory is out of space (disks.go).
//  3. The replicas of each partition are spread over the racks as evenly as the racks' sizes allow (racks.go).
//     A broker without a rack shares a rack with no other.
//  4. No log directory is fuller than the limit (disks.go).
//  5. The brokers' numbers of replicas differ by at most one (replicas.go).
//  6. The brokers' bytes differ by at most the tolerance (bytes.go).
//  7. The brokers' numbers of preferred leaders differ by at most one (leaders.go).
//
// # Why plans do not oscillate
//
// Each move brings the cluster closer to one goal and keeps the goals before it. For the last three
// goals, "closer" means that the sum of the squares of the brokers' figures falls. That cannot go on
// for ever, so the plans end, also if the caller starts only the first few moves and then plans again.
// Moves in progress count as done. Sizes change by themselves, so bytes are evened out only while
// nothing else moves, and only by moves that gain much more than a small change of size could undo.
// The large changes that retention causes are hidden by Partition.Peak.
//
// No move changes the number of replicas. Only goals 1 and 2 move a partition that has a replica out of sync.
package planner
