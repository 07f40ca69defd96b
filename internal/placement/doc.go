// Package placement chooses the brokers that hold the replicas of partitions. The controller uses it for
// new topics and added partitions, and the commands use it to drain a broker and to change a
// replication factor. It knows nothing of metadata, requests, clocks or randomness: Place is a pure function.
//
// # Goals
//
// In order of priority:
//
//  1. A replica stays where it is, unless its broker is leaving or the partition has too many.
//  2. The replicas of a partition are spread over the racks as evenly as the racks' sizes allow (KIP-36).
//     A broker without a rack shares a rack with no other, so the first broker that gets one is not preferred.
//  3. Active brokers are preferred to fenced ones. The first replica, which is the preferred leader, is
//     put on a fenced broker only if there is no other, and on a Preferred one if there is any.
//  4. The leaders and the replicas of the topic are spread evenly over the brokers. So are the second
//     replicas of the partitions that one broker leads, because they take over when it fails.
//  5. The same holds for the whole cluster, which matters for topics with few partitions.
//
// # Differences from Kafka
//
// Kafka's StripedReplicaPlacer has goals 2 and 3 in the same order, so a rack with few brokers gets more
// replicas per broker in both. It assigns racks round-robin from a random start and does not look at
// existing partitions. Place counts them, so added partitions and small topics fill the gaps. It also
// spreads leaders evenly over brokers, where Kafka spreads them evenly over racks.
package placement
