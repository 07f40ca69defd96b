// Package controller plans the changes of the cluster's metadata: topics, partitions and who leads them,
// brokers, settings, quotas, features and producer ids. It works on the node that leads the quorum; on the
// others it waits.
//
//	request -> plan(draft) -> records -> Config.Propose -> a majority has them -> answer
//	             ^   |
//	             +---+ the draft has them at once: the next change is planned on it
//
// A change that an administrator asks for is answered when requests on this node see it (Config.Await), so
// that the next request on any connection does, and a topic that is visible can be produced to. Nothing
// waits for that but a callback.
//
// # Leading
//
// Lead begins with the state that the whole log leads to. The draft is that state and everything planned
// since, committed or not. When a proposal is lost, so is what was planned on it: the controller drops the
// draft and gives up the lead. Each proposal names its epoch and offset, so the quorum rejects those that
// follow a lost one.
//
// Records are encoded, decoded and applied before the draft changes. A request whose records exceed one
// batch is refused. The controller's own changes, such as fencing a broker, take several batches instead.
//
// # Brokers
//
// Brokers register, send heartbeats, and tell which replicas are in sync, all by Kafka's own requests. One
// that is silent, or whose port takes no connections any more, is fenced: others lead its partitions.
// session_timeout.go says how long a broker may be silent; time in which this process was frozen does not
// count. An election follows every change that allows one.
// leadership.go says who may lead, eligible.go who may when nobody is in sync, and leaders_balance.go
// brings the lead back to the preferred replicas.
//
// # Concurrency
//
// All state belongs to the functions that run on Config.Executor. The methods post to it, do not block, and
// may be called from any goroutine. A bounded number of changes waits (Config.MaxPending).
//
// # What it does not know
//
// No sockets and no files, nothing of how voters agree, and nothing of what a partition is made of.
//
// # Where it leaves Kafka
//
//   - Answers come in the order of the request. Kafka's DeleteTopics shuffles them, and others follow a
//     hash table.
//   - Of the features only metadata.version, at the level of Kafka 4.3, and eligible.leader.replicas.version
//     are finalized in a new cluster. A metadata log of another level is refused: records of another level
//     are not written.
//   - A broker that crashed stays an eligible leader replica unless it reports a loss (losses.go): what it
//     has synced is on its disk. A replica that may be short stays only as the last candidate; Kafka elects
//     the last known leader then. An empty one is elected only uncleanly.
//   - Internal topics with fewer replicas than the brokers' settings ask for grow by themselves (topics_grow.go).
//   - The leader of an unclean election has nothing to recover, so no recovery state is written for it.
//   - A setting of a broker that is set to what it is writes no record; Kafka writes it again, to have
//     certificates read anew.
//   - A request whose records exceed the bytes of a batch gets POLICY_VIOLATION, as one of too many records
//     does. Kafka has no error of its own for it.
package controller
