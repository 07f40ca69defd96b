// Package lag computes consumer lag, in records and in seconds.
//
// Lag in records is the end offset minus the committed offset. The end offset is the high watermark,
// as in Kafka's tools, so records of open transactions count. A share group has no single offset;
// its coordinator computes its lag.
//
// In a topic whose partitions members hold without any committed offset, all records count as lag. That is an
// upper bound, because the member may have started at the end. The lag in seconds is unknown there.
//
// Lag in seconds is the age of the first record that the group has not consumed, or 0 if there is
// none. Transaction markers and aborted records do not count, because no commit may ever pass them.
// The record stays the same until the group commits again, so its timestamp is cached.
//
// # Use
//
// A [Tracker] computes lag from a [Source]. Reuse the Tracker, because it holds the cache.
//
//	tracker := lag.NewTracker(client.NewLagSource(cl), lag.Config{})        // once
//	report, err := tracker.Read(ctx, []lag.Group{{Name: "billing"}})        // one round
//	for _, l := range report.Groups["billing"] { ... l.Records, l.Behind }  // per partition
//	sum := lag.Sum(report.Groups["billing"])                                // for the whole group
//
// A round looks up at most [Config.MaxTimes] timestamps, starting with those that have waited longest.
// The others are [Unknown] until a later round. If part of the cluster does not respond, Read returns
// an error together with the partial report.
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
