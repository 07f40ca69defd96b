// Package controller plans all changes to the cluster metadata: topics, partitions and their leaders,
// brokers, configs, ACLs, SCRAM credentials, delegation tokens, quotas, features and producer ids. The
// controller is active on the quorum leader and idle on all other nodes.
//
//	request -> plan(draft) -> records -> Config.Propose -> committed -> response
//	             ^   |
//	             +---+ the records are applied to the draft at once; the next change builds on them
//
// An admin request gets its response only when the change is visible to requests on this node
// (Config.Await). So the next request on any connection sees the change, and a client can produce to a
// topic as soon as the topic is visible. The wait is a callback and blocks no goroutine.
//
// # The active controller
//
// Lead starts from the image of the whole log. The draft is that image plus all changes planned since,
// committed or not. When a proposal is lost, every change planned on top of it is invalid, so the
// controller drops the draft and resigns. Each proposal carries its epoch and offset, so the quorum
// rejects the proposals that follow a lost one.
//
// Records are encoded, decoded and applied before the draft changes. A request whose records exceed one
// batch is refused. The controller's own changes, such as fencing a broker, take several batches instead.
//
// # Brokers
//
// Brokers register, send heartbeats and report ISR changes with Kafka's standard requests. A broker is
// fenced when its session expires or its port refuses connections, and its partitions get new leaders.
// Three packages decide, and this one carries out their decisions (propose.go):
//
//	evidence  what the heartbeats have changed, and whose session has expired
//	elect     every change to a partition; a pure function of the draft and the evidence
//	balancer  the moves that fill new brokers, empty draining ones and replace those that are gone
//
// Leader elections run after every change of the draft or the evidence that makes one possible (leadership.go), and
// leaders_balance.go moves leadership back to the preferred replicas. An operator can take a node out of
// service (node_state.go): elections then pass it over, and placement.go gives it no new replicas.
//
// damage.go decides when a broker may fetch a damaged replica again.
//
// # Concurrency
//
// All state is owned by Config.Executor. The methods post work to the executor, do not block, and may
// be called from any goroutine. Config.MaxPending limits the number of pending changes.
//
// # Out of scope
//
// The package uses no sockets or files, and knows nothing about Raft or about how partitions are stored.
//
// # Differences from Kafka
//
//   - Results are in request order. Kafka shuffles them for DeleteTopics, and uses hash table order
//     for other requests.
//   - The lowest metadata.version is that of Kafka 3.9.
//   - Controllers do not register. Before a feature level is raised, the active controller asks the
//     dedicated controllers what they support (features_update.go).
//   - After a crash, a replica leads only if a comparison shows that its log is the longest, or if its disk
//     shows that it has led alone (cluster/LEADERSHIP.md). Kafka elects the last known leader, whatever it has.
//     The last known ELR lists the replicas that are in doubt, and
//     those that synced their records also stay in the ELR. If all candidates are empty, it takes an unclean election.
//   - A reassignment that gets another target drops its unfinished copies at once. Kafka keeps them until it completes.
//   - During a move, a partition with fewer replicas than min.insync.replicas keeps accepting writes with
//     acks=all. Kafka refuses them until the new replica is in sync.
//   - Internal topics with fewer replicas than configured get more replicas automatically
//     (topics_grow.go).
//   - A preferred replica leads again seconds after it is in sync, but ever later if it keeps losing
//     the leadership (leaders_balance.go).
//   - An unclean election takes the most complete replica; Kafka takes the first. It does not
//     happen by itself if only the new replicas of a reassignment are running, and it does not complete the
//     reassignment. The leader recovery state marks that case; otherwise none is written.
//   - Setting a broker config to its current value writes no record. Kafka writes the record again, to
//     make the broker reload its certificates.
//   - A request whose records exceed the byte limit of a batch gets POLICY_VIOLATION, like a request
//     with too many records. Kafka has no specific error for this case.
package controller
