// Package sim is a deterministic cluster simulation. It runs a cluster in one goroutine, in virtual
// time, and checks its safety and liveness guarantees. One run is called a history; the same seed
// always gives the same history.
//
//	seed ──> shape: roles, replicas, settings, latency, limits
//	           │
//	         world: time, randomness, network; faults and the operator
//	           │
//	         machine: a disk, and the life of a node from a start to a crash
//	           │
//	         cluster.Node <── clients ──> history of the responses they received
//	           │
//	         checks
//
// The nodes run the production code, without sockets. Each gets its clock, executors, randomness, disk
// and network from a life (one run of its process), so nothing it has started survives a crash.
//
// The seed determines the cluster (shape.go) and the faults (faults.go): crashes, loss of unsynced
// data, damaged logs, frozen processes, hung disks, slow nodes and network partitions. Meanwhile an operator
// follows the procedures of docs/cluster (operator.go), admins send conflicting requests (admin.go),
// and clients produce, consume and commit offsets. In half of the histories, long operations pause
// between their steps while other events run (pauses.go). In some, commit rounds overlap (frames.go).
//
// # Safety
//
// These invariants are checked after each event (checks.go, replicas.go):
//
//   - Each epoch of the quorum or of a partition has one leader. A restarted node leads in a new
//     epoch.
//   - A leader has all committed records, and all replicas are identical up to their high watermarks.
//   - No record with acks=1 is lost without a failure, and a replaced leader acknowledges none (handovers.go).
//   - All nodes agree on each metadata version, and a node's version never decreases.
//   - A leader is in the ISR and not fenced. A partition with an eligible replica gets a leader.
//   - A replica in the ISR has all committed records on its disk.
//   - A controller has on its disk all metadata that it has published. With a new or damaged disk, it
//     votes only after it has recovered what was committed before.
//   - A reassignment removes no replica from the ISR before another has taken its place (balancer.go).
//   - A fault on one node does not get another broker fenced, and no node exits.
//   - A slow disk or link causes no fencing and no election of the controller. Only its own replicas leave
//     an ISR, once, and never below two members or min ISR (slow_node.go).
//
// Clients check that acknowledged records are present exactly once and in order, and that the latest
// offset never decreases. Other clients run transactions; internal/testkit/history checks what they and the
// read_committed consumers saw. Members of consumer and streams groups check that no other member owns
// their assignment (session.go). Members of share groups check that the latest leader never redelivers an
// accepted record. A user without ACLs must always be denied. At the end, each replica of a compacted
// partition must yield the latest committed record of each key and nothing else (compacted.go).
//
// Every fourth history has an object store (store.go), and the topics of its clients are tiered. Calls
// to the store are slow, fail before or after their effect, or take effect much later; objects are
// altered for a while, and leaders are killed or cut off in their uploads. After each event, the
// manifests must cover all that any replica has deleted locally, and their segments must exist and
// hold the committed records (tiered.go). A client reads old offsets all the time, and the whole log
// at the end (rereader.go). No record in a recovery point may be younger than one after it that a client could
// see, each transaction must be in it with all its records and offsets or not at all, and the store must
// keep its objects (points.go).
//
// Some histories contain more faults than a cluster guarantees to survive. losses.go defines exactly
// when records may be lost.
//
// # Liveness
//
// Some time after the last fault (liveness.go), the operator has finished, the controller accepts a
// change, each partition has a leader and a full ISR, each group has its assignment, each transaction
// has ended, all tiered records are uploaded, and each node has trimmed its metadata log. While a hung
// disk is the only fault, its broker leaves every ISR that has another member within a bounded time
// (hung_disk.go). The balancer replaces a broker that is gone, empties one that is draining, arrives at
// an empty plan, and then moves nothing (balancer.go).
//
// # Incidents
//
// A second family of histories tests that balancing, healing and repair never make an incident worse
// (incidents.go). Each broker has one to three disks of different sizes, which fill up or die
// (volumes.go). Racks are introduced or lost (racks.go), topics or the operator allow unclean elections
// (unclean.go), bytes flip, and the quorum is lost (lost_quorum.go). Copies are slow, and most faults
// are followed by another on a node that is copying. These histories add the following checks:
//
//   - A broker deletes the files of a replica only if other replicas have its committed records, or the
//     operator has given them up. In the end it keeps no replica that has moved away (deletions.go).
//   - An unclean election or a recovery of the quorum loses no record that a running replica has, and
//     an unclean election completes no move (unclean.go).
//   - With full disks, brokers stay in service and consumers read and commit. Deleting topics or adding
//     brokers ends the shortage (full_disks.go). The replicas on a dead disk are replaced (volumes.go).
//   - While the cluster reports itself healthy and balanced, each partition is readable, fully replicated
//     and spread over the racks (audit.go). Racks move nothing until all brokers have one (racks.go).
//
// They have no tiered storage, commit journal, unsynced brokers or pauses, and a broker's disks hang
// together.
//
// # Links
//
// A third family runs two clusters on one clock, each with the checks of its replicas and metadata, and a
// cluster link between them (link.go). The source has plain, transactional, compacted and trimmed topics,
// and gets further topics and partitions. Nodes fail on both sides, the clusters are cut from each other,
// the link pauses, and mirrors are reassigned. In some histories the source loses records, creates a topic
// again, or removes tombstones during an outage (link_faults.go). Then comes a planned promotion or a
// failover. Any 24 consecutive seeds crash a leader, the link's coordinator and the controller at each
// step of both; a node that the cluster can spare may stay down. Some planned promotions are followed by
// a failback. The checks (link_checks.go, link_clients.go) compare what the two clusters have committed:
//
//   - Up to its cut, a mirror has only the source's batches, and so no marker of its own. It catches up or
//     says that it has stopped, and it stops only with a cause. No deleted key survives in it.
//   - A copied group offset is never ahead of the records that were written before it, and never replaces
//     a local commit. A consumer that validates a leader epoch of the source keeps its position.
//   - Producers that are forwarded go on through the promotion or failover, and their acknowledged records are present once and
//     in order. A group gets no member here while it has one at the source (link_rolling.go).
//   - Each promotion completes, cuts exactly at the mirror's end, and leaves no transaction open. A planned
//     one loses no record and no group offset.
//   - Afterwards new producers work, even with the id and sequence number of a copied batch, and also after
//     a crash of the leader.
//
// These histories have no tiered storage, ACLs, damaged disks or unsynced brokers.
//
// # One wrong node
//
// In wrong_node_test.go, one node has other retention settings, or a clock that is a year off, while nodes
// crash and restart. No replica may remove a record early, no group may lose its offsets, and what is due
// must expire on all other nodes.
//
// # Excuses
//
// Some checks accept a case that would fail them, for a stated reason. excuses.go lists those that must stay uncommon,
// each with the largest share of the histories that may need it. An excuse counts once in a history, and only if the
// check passes for no other reason. TestSeeds and TestLinks print the counts, and fail if an excuse exceeds its share by
// more than three histories. When you relax a check, add an excuse.
//
// # Running it
//
// A failure of TestSeeds prints the command that replays its seed. It gives every fourth seed incidents,
// or all with -sim.incidents. TestLinks runs the histories with links. TestPlanted, with the build tag
// invariants, checks that the simulation finds the bugs that are listed in internal/planted. A bug
// that random faults rarely show has a scripted story (stories_test.go); the others have a stored seed.
package sim
