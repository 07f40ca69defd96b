// Package txn is the transaction coordinator (KIP-98, KIP-360, KIP-890). It keeps the state of each
// transactional id in the partitions of __transaction_state that this broker leads, in Kafka's
// record formats, on the runtime that all coordinators share. It knows no socket: other brokers and
// the metadata come in through Config.
//
// # States
//
//	          InitProducerId                 AddPartitions
//	(none) ------------------> Empty ------------------------------> Ongoing --+
//	                             ^                                     ^       |
//	                             | InitProducerId        AddPartitions |       | EndTxn, timeout,
//	                             |                                     |       | InitProducerId
//	                             +------- CompleteCommit --------------+       v
//	                                      CompleteAbort <------- PrepareCommit, PrepareAbort
//	                                               all partitions have the marker
//
// With version 2 of transactions, a producer may abort what it has not begun: Empty and Complete*
// then go to PrepareAbort, too.
//
// # One transaction
//
//	EndTxn -> record Prepare* -> durable -> answer to the producer
//	                                    \-> markers to the leaders of all partitions -> record Complete*
//
// Once Prepare* is durable the end is decided. Whoever leads the partition of __transaction_state
// sends the markers until every partition has taken its own, or is gone.
//
// # Who may do what
//
// A producer is an id and an epoch. Each InitProducerId, each abort that the coordinator decides, and
// with version 2 each end of a transaction, raises the epoch: whoever still has the old one is
// fenced. When the epochs of an id are used up, the transactional id gets another one.
//
// # Files
//
//   - transaction.go: what is known of a transactional id
//   - init_producer_id.go, add_partitions.go, end_txn.go: the rules of each request, without log or clock
//   - records.go: the records of __transaction_state
//   - shard.go: the transactional ids of one partition
//   - markers.go: markers and their retries; expiry.go: timeouts and idle ids
//   - coordinator.go, requests.go, queries.go: the requests; inquiry.go: what brokers ask to find hanging transactions
//
// # Departures from Kafka
//
//   - A transition that waits for the disk is no reason for CONCURRENT_TRANSACTIONS: the next request
//     sees the new state, and is answered after both are durable.
//   - Partitions are added to a transaction whose predecessor still gets its markers after a short
//     wait in the coordinator, in place of CONCURRENT_TRANSACTIONS and another attempt.
//   - InitProducerId of a producer with an old epoch does not abort the transaction of the current one.
//   - A refusal that a client does not get over is written down, and answered when the replicas have that record: a broker that
//     is the coordinator no longer, and does not know it yet, cannot answer so.
//   - When the coordinator aborts the transaction of the last epoch, the new producer id comes with the producer's next EndTxn
//     or InitProducerId, not with the abort.
//   - A commit marker that a partition refuses for its epoch is sent again; Kafka stops until the next failover.
//   - The epoch before the current one is stored, in a tagged field that Kafka skips: a producer that
//     lost the answer to InitProducerId may ask again after a failover.
package txn
