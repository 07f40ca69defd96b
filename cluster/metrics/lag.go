package metrics

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"kserver/internal/lag"
)

// Limits on the work that a scrape does for consumer lag.
const (
	// lagWait is how long a scrape waits for a round of lag computation. After that, the scrape uses the
	// result of the previous round, unless the result is older than lagAge. A round is cancelled after
	// lagTimeout.
	lagWait    = time.Second
	lagTimeout = 20 * time.Second
	lagAge     = 2 * time.Minute
	// maxLagSeries limits the group-topic pairs with their own series, and also the per-partition series.
	maxLagSeries = 10_000
)

// lagRounds computes group lag on demand. One round runs at a time, and concurrent scrapes share it.
type lagRounds struct {
	read func(context.Context) (lag.Report, error)

	mu      sync.Mutex
	running chan struct{} // closed when the running round ends; nil if none is running
	last    lag.Report
	ended   time.Time // when last was computed
}

// report starts a round unless one is running, waits up to lagWait for it, and returns the newest result.
func (r *lagRounds) report() lag.Report {
	r.mu.Lock()
	running := r.running
	if running == nil {
		running = make(chan struct{})
		r.running = running
		go r.run(running)
	}
	r.mu.Unlock()
	select {
	case <-running:
	case <-time.After(lagWait):
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.ended) > lagAge {
		return lag.Report{}
	}
	return r.last
}

// run computes one round.
func (r *lagRounds) run(ended chan struct{}) {
	defer close(ended)
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	// An error means that some lag is unknown, which kserver_group_lag_unknown_partitions reports.
	report, _ := r.read(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = nil
	if report.Groups != nil {
		r.last, r.ended = report, time.Now()
	}
}

// groupTopic identifies a group-topic pair. An empty topic means the remaining topics of the group,
// and the zero value means all remaining groups.
type groupTopic struct{ group, topic string }

// byTopic sums the lag of partitions by group and topic. The first group-topic pairs in name order, up
// to limit, each get their own sum. Further topics share one sum per group. Once there are 2*limit
// sums, all further groups share a single sum. folded is the number of pairs that share a sum.
func byTopic(report lag.Report, limit int) (sums map[groupTopic]*lag.Summary, folded int) {
	sums = make(map[groupTopic]*lag.Summary)
	for _, group := range slices.Sorted(maps.Keys(report.Groups)) {
		lags := report.Groups[group]
		var sum *lag.Summary
		for i := range lags {
			if i == 0 || lags[i].Topic != lags[i-1].Topic {
				pair := groupTopic{group, lags[i].Topic}
				if len(sums) >= limit {
					folded++
					pair.topic = ""
					if sums[pair] == nil && len(sums) >= 2*limit {
						pair.group = ""
					}
				}
				if sum = sums[pair]; sum == nil {
					sum = &lag.Summary{Behind: lag.Unknown}
					sums[pair] = sum
				}
			}
			sum.Add(&lags[i])
		}
	}
	return sums, folded
}

// groupLag registers the lag metrics of the groups that this broker coordinates.
func (c *catalogue) groupLag(src *Sources) {
	const others = " At most 10000 group-topic pairs have their own series; further topics of a group are summed under an empty topic label."
	records := c.gauge("group_lag_records", "Consumer lag of a group in records, summed over the partitions of a topic: from the committed offset to the high watermark, as in Kafka's kafka-consumer-groups.sh. If members hold a topic without any committed offset, all its records count."+others, "group", "topic")
	most := c.gauge("group_lag_max_records", "Highest consumer lag of a group on any one partition of a topic, in records.", "group", "topic")
	seconds := c.gauge("group_lag_seconds", "Consumer lag in seconds: the age of the oldest record that a group has not consumed yet; 0 if the group has no lag.", "group", "topic")
	uncommitted := c.gauge("group_uncommitted_records", "Records in the partitions that members of a group hold without a committed "+
		"offset. Their lag in seconds is unknown, because a member may have started at the end.", "group", "topic")
	expired := c.gauge("group_expired_records", "Records that were deleted before a group consumed them: from the committed offset to the "+
		"log start offset. Returns to 0 when the group commits again.", "group", "topic")
	folded := c.gauge("group_lag_folded_topics", "Group-topic pairs whose lag is combined under an empty topic label, because the limit of 10000 pairs is exceeded.")
	unknown := c.gauge("group_lag_unknown_partitions", "Partitions whose lag in records is currently unknown, because the leader did not respond, there is no leader, or the topic was deleted.")
	pending := c.gauge("group_lag_pending_times", "Partitions whose lag in seconds is not known yet. Later scrapes look it up.")
	partitionRecords := c.gauge("partition_lag_records", "Consumer lag of a group on a partition, in records."+onRequest, "group", "topic", "partition")
	partitionSeconds := c.gauge("partition_lag_seconds", "Consumer lag of a group on a partition, in seconds: the age of the oldest record that the group has not consumed yet."+onRequest, "group", "topic", "partition")
	var rounds *lagRounds
	if src != nil {
		rounds = &lagRounds{read: src.GroupLag}
	}
	c.section(func(s *sink) {
		report := rounds.report()
		sums, n := byTopic(report, maxLagSeries)
		missing := 0
		for pair, sum := range sums {
			missing += sum.Unknown
			if sum.Unknown < sum.Partitions {
				s.count(records, sum.Records, pair.group, pair.topic)
				s.count(most, sum.MaxRecords, pair.group, pair.topic)
				s.count(uncommitted, sum.Uncommitted, pair.group, pair.topic)
				s.count(expired, sum.Expired, pair.group, pair.topic)
			}
			if age := sum.Age(); age != lag.Unknown {
				s.put(seconds, age.Seconds(), pair.group, pair.topic)
			}
		}
		s.count(folded, int64(n))
		s.count(unknown, int64(missing))
		s.count(pending, int64(report.MissingTimes))
		if !src.Partitions {
			return
		}
		left := maxLagSeries
		for _, group := range slices.Sorted(maps.Keys(report.Groups)) {
			for _, l := range report.Groups[group] {
				if left--; left < 0 {
					return
				}
				partition := strconv.Itoa(int(l.Partition))
				if l.Records != lag.Unknown {
					s.count(partitionRecords, l.Records, group, l.Topic, partition)
				}
				if l.Behind != lag.Unknown {
					s.put(partitionSeconds, l.Behind.Seconds(), group, l.Topic, partition)
				}
			}
		}
	})
}
