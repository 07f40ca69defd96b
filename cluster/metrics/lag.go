package metrics

import (
	"context"
	"strconv"
	"sync"
	"time"

	"kserver/internal/lag"
	"kserver/internal/lifetime"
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
	read       func(context.Context, func(*lag.GroupLag)) error
	scope      *lifetime.Scope
	partitions bool // keep the lag of single partitions

	mu      sync.Mutex
	running chan struct{} // closed when the running round ends; nil if none is running
	last    lag.Overview
	ended   time.Time // when last was computed
}

// report starts a round unless one is running, waits up to lagWait for it, and returns the newest result.
func (r *lagRounds) report() lag.Overview {
	r.mu.Lock()
	running := r.running
	if running == nil {
		running = make(chan struct{})
		r.running = running
		r.scope.Go(func() { r.run(running) })
	}
	r.mu.Unlock()
	select {
	case <-running:
	case <-time.After(lagWait):
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.ended) > lagAge {
		return lag.Overview{}
	}
	return r.last
}

// run computes one round.
func (r *lagRounds) run(ended chan struct{}) {
	defer close(ended)
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	report := lag.Overview{Limit: maxLagSeries}
	if r.partitions {
		report.PartitionLimit = maxLagSeries
	}
	// An error means that some lag is unknown, which kserver_group_lag_unknown_partitions reports.
	err := r.read(ctx, report.Add)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = nil
	if err == nil || report.Sums != nil {
		r.last, r.ended = report, time.Now()
	}
}

// groupLag registers the lag metrics of the groups that this broker coordinates.
func (c *catalogue) groupLag(src *Sources) {
	const others = " At most 10000 group-topic pairs have their own series: first those of groups with members, then by the last " +
		"commit. Further topics of a group are summed under an empty topic label."
	records := c.gauge("group_lag_records", "Consumer lag of a group in records, summed over the partitions of a topic: from the committed offset to the high watermark, as in Kafka's kafka-consumer-groups.sh. If members hold a topic without any committed offset, all its records count."+others, "group", "topic")
	most := c.gauge("group_lag_max_records", "Highest consumer lag of a group on any one partition of a topic, in records.", "group", "topic")
	seconds := c.gauge("group_lag_seconds", "Consumer lag in seconds: the age of the oldest record that a group has not consumed yet; 0 if the group has no lag.", "group", "topic")
	uncommitted := c.gauge("group_uncommitted_records", "Records in the partitions that members of a group hold without a committed "+
		"offset. Their lag in seconds is unknown, because a member may have started at the end.", "group", "topic")
	expired := c.gauge("group_expired_records", "Records that were deleted before a group consumed them: from the committed offset to the "+
		"log start offset. Returns to 0 when the group commits again.", "group", "topic")
	idle := c.gauge("group_idle_seconds", "0 while members of a group subscribe to a topic, and otherwise the time since the group's last "+
		"commit in it. For a share group, which does not commit, that time counts from 1970.", "group", "topic")
	folded := c.gauge("group_lag_folded_topics", "Group-topic pairs whose lag is combined under an empty topic label, because the limit of 10000 pairs is exceeded.")
	unknown := c.gauge("group_lag_unknown_partitions", "Partitions whose lag in records is currently unknown, because the leader did not respond, there is no leader, or the topic was deleted.")
	pending := c.gauge("group_lag_pending_times", "Partitions whose lag in seconds has not been looked up. Each scrape "+
		"looks up some for every group, beginning with those whose records have waited longest.")
	partitionRecords := c.gauge("partition_lag_records", "Consumer lag of a group on a partition, in records."+onRequest, "group", "topic", "partition")
	partitionSeconds := c.gauge("partition_lag_seconds", "Consumer lag of a group on a partition, in seconds: the age of the oldest record that the group has not consumed yet."+onRequest, "group", "topic", "partition")
	var rounds *lagRounds
	if src != nil {
		rounds = &lagRounds{read: src.GroupLag, scope: src.Scope, partitions: src.Partitions}
	}
	c.section(func(s *sink) {
		report := rounds.report()
		missing := 0
		for pair, sum := range report.Sums {
			s.put(idle, sum.Idle.Seconds(), pair.Group, pair.Topic)
			missing += sum.Unknown
			if sum.Unknown < sum.Partitions {
				s.count(records, sum.Records, pair.Group, pair.Topic)
				s.count(most, sum.MaxRecords, pair.Group, pair.Topic)
				s.count(uncommitted, sum.Uncommitted, pair.Group, pair.Topic)
				s.count(expired, sum.Expired, pair.Group, pair.Topic)
			}
			if age := sum.Age(); age != lag.Unknown {
				s.put(seconds, age.Seconds(), pair.Group, pair.Topic)
			}
		}
		s.count(folded, int64(report.Folded))
		s.count(unknown, int64(missing))
		s.count(pending, int64(report.MissingTimes))
		for group, lags := range report.Partitions {
			for _, l := range lags {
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
