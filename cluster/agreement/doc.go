// Package agreement compares the settings that all brokers should share, so that one wrong settings file deletes nothing.
// Brokers declare them in their registrations, so every node reaches the same result from the metadata.
//
//  1. A broker keeps what its own settings keep, and what those of at least half of the brokers keep (keep.go). So one broker
//     can neither delete the others' records nor fill their disks. Brokers that are down count too: an outage changes nothing.
//     If one of those decides, as either of two brokers may, the cluster is unhealthy. A retention that is not set keeps more than
//     the same value does if it is set, and counts like a longer one, although that is reported as no difference.
//  2. A broker that joins with a value that no other broker has is held back, until that changes (differences.go). It does not count for
//     the first rule, or several new brokers with one wrong file would outvote the old ones. It gets no replicas unasked.
//
// Kafka's brokers declare nothing, and do not count.
package agreement
