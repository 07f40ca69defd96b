// Package sim runs a cluster in one goroutine, under virtual time and one seed, and checks that the
// cluster keeps its promises. The same seed gives the same history.
//
//	seed ──> shape: roles, replicas, settings, latency, limits
//	           │
//	         world: time, chance, network; faults and the operator
//	           │
//	         machine: a disk, and the life of a node from a start to a crash
//	           │
//	         cluster.Node <── clients ──> history of what they were told
//	           │
//	         checks
//
// The nodes are the real ones, without their sockets. They get their time, executors, chance, disk
// and network from their life, so that nothing that they have started outlives a crash.
//
// The seed decides on the cluster (shape.go) and on the faults (faults.go). Nodes die, lose what they
// had not synced, get damaged logs, freeze, wait for a disk that hangs, and lose each other. An
// operator follows the procedures of docs/cluster (operator.go), admins send conflicting requests
// (admin.go), and clients write, read and commit meanwhile.
//
// # Safety
//
// After each event (checks.go, replicas.go):
//
//   - an epoch has one leader, of the quorum and of each partition, and a node that restarts leads in another one
//   - a leader has all that is committed, and all replicas have the same up to their high watermarks
//   - all nodes agree on each version of the metadata, and versions never go back
//   - a leader is in the ISR and not fenced, and a partition that can have a leader gets one
//   - a replica in the ISR has all that is committed on its disk
//   - a controller has the metadata on its disk that it has shown, and votes with a new or damaged
//     disk only when it has what was committed before
//   - a fault of one node gets no other broker fenced, and no node exits
//
// Clients check that what was acknowledged is there, once, in its order, and that the latest offset
// never goes back. Others run transactions; internal/history judges what they and the readers of
// committed records saw. Members of consumer and streams groups check that nobody else has what they
// are given, and those of share groups that nothing comes again that was accepted. A user without
// ACLs must always be refused. In the end each replica of a compacted partition must have the latest
// committed record of each key and no other (compacted.go).
//
// Some histories go beyond what a cluster promises to survive. losses.go says exactly when records
// may be lost.
//
// # Liveness
//
// Some time after the last fault (liveness.go), the operator has finished, the controller accepts a
// change, each partition has a leader and a full ISR, each group has its assignment, each transaction
// has ended, and each node has trimmed its metadata log. While a hung disk is the only fault, its broker
// leaves every ISR that has another member within a bounded time (hung_disk.go).
//
// # Running it
//
// TestSeeds says how to run one seed again and to see what happened. TestPlanted, with the build tag
// plantedbugs, checks that the simulation finds the bugs that are listed in internal/planted.
package sim
