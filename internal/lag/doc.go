// Package lag computes how far groups are behind the end of the partitions they read: in records, and in seconds.
//
// Lag in records is the end of a partition less the committed offset. The end is the high watermark, as in Kafka's own
// tools: records of a transaction that is still open count. A share group has no single offset; its coordinator counts
// its lag.
//
// Lag in seconds is the age of the first record that the group has not consumed, and 0 when there is none. That record
// stays the same until the group commits again, so its time is looked up once and kept.
//
// # Use
//
// A [Tracker] asks a [Source] and does the rest. Keep the Tracker: it remembers the times of records.
//
//	tracker := lag.NewTracker(client.NewLagSource(cl), lag.Config{})        // once
//	report, err := tracker.Read(ctx, []lag.Group{{Name: "billing"}})        // whenever somebody looks
//	for _, l := range report.Groups["billing"] { ... l.Records, l.Behind }  // one for each partition
//	sum := lag.Sum(report.Groups["billing"])                                // of the whole group
//
// A round asks for at most [Config.MaxTimes] times, those that are missing longest first. What is not known is
// [Unknown], and a later round fills it in. When a part of the cluster does not answer, Read returns both an error and
// what the rest said.
//
// # Sources
//
//   - client.NewLagSource queries any cluster as a Kafka client.
//   - A broker has a source for the groups that it coordinates.
//
// Both use [Leaders], which finds offsets and timestamps with ListOffsets and Fetch requests to the
// partition leaders. This package opens no connection: a [Cluster] delivers the requests. No
// goroutine outlives the call that started it.
package lag
