// Package sim runs a cluster of several nodes in one goroutine, under virtual time and one seed, and
// looks whether the cluster keeps its promises. Nodes die, lose what they had not synced, get damaged
// logs, and lose each other; clients write, read and commit meanwhile. The same seed makes the same history.
//
//	seed ──> world: time, chance, network, faults
//	           │
//	         machine: a disk, and the life of a node from a start to a crash
//	           │
//	         cluster.Node <── clients ──> history of what they were told
//	           │
//	         checks
//
// The nodes are the real ones, without their sockets. They get their time, executors, chance, disk
// and network from the life they live, so that nothing they have set going outlives a crash.
//
// After each event:
//
//   - an epoch has one leader, of the quorum and of each partition, and who starts anew leads in another one
//   - a leader has all that is committed, and all replicas have the same up to their high watermarks
//   - all nodes agree on each version of the metadata, and versions never go back
//   - who leads is in sync and not fenced
//   - who is in sync has all that is committed on its disk
//   - a node has the metadata on its disk that it has shown, and votes with a new or damaged disk
//     only when it has what was committed before
//
// Clients check that what was acknowledged is there, once, in its order, and that the latest offset never goes back.
// Others run transactions; internal/history judges what they and the readers of committed records saw.
// Members of consumer and streams groups check that nobody else has what they are given, and those of share groups that
// nothing comes again that was accepted.
// In the end everybody must be in sync and all clients served.
//
// TestSeeds says how to run one seed again and to see what happened. TestPlanted, with the build tag plantedbugs, has
// the simulation find bugs that are listed in internal/planted.
package sim
