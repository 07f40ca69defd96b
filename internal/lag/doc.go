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
//	tracker := lag.NewTracker(client.NewLagSource(cl), lag.Config{})  // once
//	err := tracker.Each(ctx, groups, func(g *lag.GroupLag) {          // one round
//		sum := lag.Sum(g.Lags)
//	})
//
// A round works through the groups in batches, so its memory follows the number of partitions, not of offsets. If part of
// the cluster does not respond, it passes on what it has, and returns an error.
//
// A timestamp costs a read, so the groups share [Config.MaxTimes] lookups, and each gets at least one. A group spends them on
// the partitions whose records have waited longest, as the end offsets of earlier rounds show, and then on those with the highest
// lag. The other ages are [Unknown], so the age of a large group is a lower bound.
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
