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
//  5. The brokers' numbers of replicas of each topic differ by at most one (replicas.go). Only Options.SpreadTopics
//     copies data for this goal, but the later goals always keep it.
//  6. So do their total numbers of replicas.
//  7. The brokers' bytes differ by at most the tolerance (bytes.go).
//  8. The brokers' numbers of preferred leaders of each topic differ by at most one (leaders.go).
//  9. So do their total numbers of preferred leaders.
//
// The last two goals only reorder replicas. EvenTraffic (traffic.go) is no goal: it runs when an operator asks.
//
// # Why plans do not oscillate
//
// Each move brings the cluster closer to one goal and keeps the goals before it. From the fifth goal
// on, "closer" means that the sum of the squares of the brokers' figures falls. That cannot go on
// for ever, so the plans end, also if the caller starts only the first few moves and then plans again.
// Moves in progress count as done. Sizes change by themselves, so bytes are evened out only while
// nothing else moves, and only by moves that gain much more than a small change of size could undo.
// The large changes that retention causes are hidden by Partition.Peak.
//
// No move changes the number of replicas. Only goals 1 and 2 move a partition that has a replica out of sync.
// Only goals 1, 2 and 4 take a partition's last replica out of Partition.LeaderRacks.
package planner
