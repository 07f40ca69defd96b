// Package quorum replicates the metadata log among the controllers. It runs go.etcd.io/raft on top of
// the engine's log of __cluster_metadata.
//
//	Propose -> raft -> Log.Append, synced -> messages to the other voters
//	                                              |
//	Config.Committed <- a majority has it <-------+
//
// One Raft entry is one record batch in the log. Entry indexes count batches, starting at 1; offsets
// count records, as in Kafka. The storage type maps between the two. The leader epoch of a batch is
// the term of its entry.
//
// # Elections
//
// A sole voter becomes leader at once. Otherwise a voter starts an election when it has not heard from
// a leader for a randomized timeout, or sooner if its connection to the leader closes. A voter that
// has granted a vote waits for the outcome of that election. Only the leader ticks the Raft library.
// Election timers and randomness come from Config, so that a simulation is reproducible.
//
// A leader whose controller has dropped its draft resigns, because a controller becomes active again
// only in a new epoch.
//
// # A voter with a lost or outdated disk
//
// Such a voter has forgotten its vote and the entries that it acknowledged. It does not vote until it
// has all entries that were committed when it first reached the leader. When a cluster starts for the
// first time, all logs are empty, and every voter must hear from every other voter once. So two nodes
// with new disks never elect a leader while a third node holds the data.
//
// The voters in its configuration may be out of date. It adopts the leader's member list, which the
// leader also sends to any member that does not respond. Controllers that have only bootstrap
// addresses and no voter list can also form a cluster; forming.go explains when that is safe.
//
// A voter whose corrupt log was set aside (MarkLost) joins in the same way, but never forms a new cluster.
//
// A voter whose log was truncated by recovery cannot tell a torn write from damage to entries that it
// acknowledged. It abstains from elections until it has caught up, or until the other voters have held
// no election for a few timeouts. The time limit is needed because after a power loss all voters may
// have a torn write, and they must still elect a leader.
//
// # Membership changes
//
//	unknown --Follow--> follower --AddVoter--> voter
//	   ^                 |    ^                  |
//	   +-----Forget------+    +---RemoveVoter----+
//
// A controller that knows no other members contacts its bootstrap addresses. The leader adds it as a
// follower: a member that replicates the log but does not vote (a learner in Raft). It becomes a voter
// on an administrator's request, or automatically with Config.AutoJoin. Only one change runs at a
// time. Each change is a record in the metadata log that lists all controllers and their addresses;
// Raft decides when it takes effect. A change is rejected if it would leave no reachable majority.
//
// # Snapshots
//
// Every controller periodically writes a metadata snapshot in Kafka's format, and deletes the log
// before its older snapshots. At startup it loads the newest snapshot and replays the log after it. A
// controller that needs deleted entries gets the leader's snapshot, in fragments if it exceeds the
// request size limit. Both sides verify the checksums: the leader replaces a damaged file with a new
// snapshot, and the receiver ignores a damaged snapshot.
//
// # A lost majority
//
// Recover makes a stopped controller the only voter of a new log. The owner of the Quorum must then keep
// messages of the old voters away from it; see package recovery.
//
// # Taking over from Kafka
//
// OpenStandby and TakeOver continue the log of a quorum of Apache Kafka, with the same voters; see takeover.go.
//
// # Concurrency
//
// All state is owned by Config.Executor. The methods of Quorum post work to the executor and may be
// called from any goroutine. Disk I/O blocks the executor; only snapshots are written on
// Config.Background.
package quorum
