// Package quorum keeps the metadata log equal on all voters: it runs go.etcd.io/raft on the engine's
// log of __cluster_metadata.
//
//	Propose -> raft -> Log.Append, synced -> messages to the other voters
//	                                              |
//	Config.Committed <- a majority has it <-------+
//
// One entry of raft is one batch of the log. The index of an entry counts batches from 1 on; the
// offset of a batch counts records, as Kafka does. storage keeps the table from one to the other.
// The leader epoch of a batch is the term of its entry.
//
// # Who leads
//
// One voter alone leads at once. With more, a voter that has not heard from a leader for a random
// time asks the others for their votes. A voter that hears of a closed connection to the leader
// does not wait for that time. One that gives its vote waits for the outcome. Raft's own clock runs on
// the leader only: time and chance of elections come from Config, so that a simulator repeats them.
//
// A leader whose controller has lost its draft resigns: only a new epoch makes a controller active again.
//
// # A voter that lost its disk, or has an older one
//
// It has forgotten what it voted for and which entries it had promised to keep. Until it has all
// that the leader had committed when they met, it gives no vote. At the first start of a cluster
// nobody has anything: then all voters have to see each other once. So two nodes with new disks
// never elect a leader beside a third one that holds the data.
//
// Its configuration may name other voters than the cluster has by now. It takes the leader's list, which the
// leader also sends unasked to a member that does not answer. Controllers that have only addresses, and no
// list of voters, can form a cluster too: founding.go says when that is safe.
//
// A voter whose log was cut by recovery cannot tell a torn write from damage to entries that it had
// confirmed. It leaves elections to the others until it has caught up, or until they have held none
// for a few timeouts: after a power loss all voters may have a torn write, and must still elect a leader.
//
// # Controllers that come and go
//
//	unknown --Follow--> follower --AddVoter--> voter
//	   ^                 |    ^                  |
//	   +-----Forget------+    +---RemoveVoter----+
//
// A controller that knows of no others asks at the addresses it was given. The leader lets it follow the
// log, and it votes when an administrator says so, or when it is configured to ask for that. Changes are
// made one at a time. Each is a record of the metadata log that lists all controllers with their
// addresses; raft decides when it is in force. A change after which no majority would answer is refused.
//
// # Snapshots
//
// Every controller writes a snapshot of the metadata from time to time, in Kafka's format, and drops the log
// before the older ones. It starts from the newest and what follows it. Another controller that lacks
// what was dropped gets the snapshot of the leader, in fragments if it exceeds a request. Both verify its
// checksums: the leader replaces a damaged file with a new snapshot, and the receiver ignores a damaged one.
//
// # Concurrency
//
// All state belongs to the functions that run on Config.Executor. The methods of Quorum post to it
// and may be called from any goroutine. The disk is waited for on the executor; only snapshots are written
// on Config.Background.
package quorum
