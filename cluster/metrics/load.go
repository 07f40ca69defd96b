package metrics

import (
	"cmp"
	"slices"
	"time"

	"kserver/cluster/api/handlers"
	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/protocol/operations"
)

var rackNames = [handlers.Distances]string{handlers.UnknownRack: "unknown", handlers.SameRack: "same", handlers.OtherRack: "other"}

// load registers the metrics that say where the time of producers goes, and who causes the load.
func (c *catalogue) load(src *Sources) {
	stages := c.counter("request_produce_stage_seconds_total", "Time of Produce requests, estimated from a sample, by stage: "+
		"queue (waiting for an event loop, a worker or a coordinator), local (the leader's append and sync), remote (waiting for "+
		"followers after that), throttle. Kafka: RequestQueueTimeMs plus ResponseQueueTimeMs, LocalTimeMs, RemoteTimeMs, ThrottleTimeMs.",
		"stage")
	acks := c.counter("replica_follower_acks_total", "Reads of a partition that a follower has confirmed to this leader.", "follower")
	ackTime := c.counter("replica_follower_ack_seconds_total", "Time that a follower took to receive and sync those reads.", "follower")
	const others = " The first 1000 users have their own series; the rest are summed as (others)."
	in := c.counter("user_received_bytes_total", "Bytes of a user's requests, without replication."+others, "user")
	out := c.counter("user_sent_bytes_total", "Bytes of the responses to a user, without replication."+others, "user")
	throttled := c.counter("user_throttle_seconds_total", "Time for which quotas have paused a user's connections."+others, "user")
	racks := c.counter("rack_sent_bytes_total", "Record bytes that this broker has sent to followers and to consumers, by their rack: "+
		"same, other, or unknown if the broker has no broker.rack or the receiver names none, as share consumers never do.", "to", "rack")
	c.section(func(s *sink) {
		for d, name := range rackNames {
			s.count(racks, src.Requests.Racks.Followers[d].Load(), "follower", name)
			s.count(racks, src.Requests.Racks.Consumers[d].Load(), "consumer", name)
		}
		t := src.Requests.ProduceTimes()
		s.put(stages, t.Queue.Seconds(), "queue")
		s.put(stages, t.Local.Seconds(), "local")
		s.put(stages, t.Remote.Seconds(), "remote")
		s.put(stages, t.Throttle.Seconds(), "throttle")
		for _, f := range src.Replicas.Timings().Followers {
			s.count(acks, f.Count, itoa(f.Broker))
			s.put(ackTime, f.Total.Seconds(), itoa(f.Broker))
		}
		for user, t := range src.Requests.Users.Totals() {
			s.count(in, t.BytesIn, user)
			s.count(out, t.BytesOut, user)
			s.put(throttled, t.Throttled.Seconds(), user)
		}
	})
}

// Waits is the total time of all that producers wait for.
type Waits struct {
	Produce   handlers.ProduceTimes
	Syncs     map[string]metadata.Waits // by log directory
	Followers map[int32]metadata.Waits
	CPU       *operations.CPUShortage // nil if unknown
}

// loadReading is the part of a Counters that is kept for an operations.LoadWindow.
type loadReading struct {
	at                time.Time
	bytesIn, bytesOut int64 // since the first reading
	Waits
}

// loadRecorder derives the views of DescribeUsage from the readings of a History.
type loadRecorder struct {
	broker int32
	window []loadReading // the oldest first
	past   pastLoad
}

func newLoadRecorder(broker int32, first *Counters, now time.Time) *loadRecorder {
	return &loadRecorder{broker, []loadReading{{at: now, Waits: first.Waits}}, pastLoad{since: now}}
}

// add records what happened between two readings, and returns the new views.
func (l *loadRecorder) add(last, next *Counters, now time.Time) *operations.Usage {
	const readings = int(operations.LoadWindow / operations.HistoryInterval)
	before := l.window[len(l.window)-1]
	after := loadReading{now, before.bytesIn, before.bytesOut, next.Waits}
	var partitions []operations.PartitionLoad
	for id, total := range next.Partitions {
		earlier := last.Partitions[id]
		if total.In < earlier.In || total.Out < earlier.Out { // the replica was created again
			earlier = replica.Bytes{}
		}
		if in, out := total.In-earlier.In, total.Out-earlier.Out; in+out > 0 {
			after.bytesIn, after.bytesOut = after.bytesIn+in, after.bytesOut+out
			partitions = append(partitions, operations.PartitionLoad{
				Topic: id.Topic, Partition: id.Partition, Broker: l.broker, Traffic: traffic(in, out, now.Sub(before.at)),
				BytesOutInRack: traffic(0, min(total.OutInRack-earlier.OutInRack, out), now.Sub(before.at)).BytesOut,
			})
		}
	}
	slices.SortFunc(partitions, func(a, b operations.PartitionLoad) int { return cmp.Compare(b.Bytes(), a.Bytes()) })
	l.window = append(l.window[max(len(l.window)-readings, 0):], after)
	past := l.past.add(last.Users, next.Users, now)
	return &operations.Usage{Brokers: []operations.BrokerLoad{l.brokerLoad()}, Partitions: partitions, Past: past, PastSince: l.past.since}
}

// brokerLoad returns the means of the window.
func (l *loadRecorder) brokerLoad() operations.BrokerLoad {
	from, to := &l.window[0], &l.window[len(l.window)-1]
	load := operations.BrokerLoad{
		Broker: l.broker, Followers: map[int32]operations.Mean{},
		Traffic: new(traffic(to.bytesIn-from.bytesIn, to.bytesOut-from.bytesOut, to.at.Sub(from.at))),
	}
	if a, b := from.Produce, to.Produce; b.Requests > a.Requests {
		each := func(total time.Duration) float64 { return mean(total, b.Requests-a.Requests).Ms }
		load.Produce = &operations.ProduceTime{
			QueueMs: each(b.Queue - a.Queue), LocalMs: each(b.Local - a.Local), RemoteMs: each(b.Remote - a.Remote),
			ThrottleMs: each(b.Throttle - a.Throttle),
		}
	}
	for dir, w := range to.Syncs {
		if m := mean(w.Total-from.Syncs[dir].Total, w.Count-from.Syncs[dir].Count); m.Ms > load.Sync.Ms {
			load.Sync = m
		}
	}
	for id, w := range to.Followers {
		if m := mean(w.Total-from.Followers[id].Total, w.Count-from.Followers[id].Count); m.Count > 0 {
			load.Followers[id] = m
		}
	}
	if from.CPU != nil && to.CPU != nil {
		load.CPU = &operations.CPUShortage{Seconds: min(to.CPU.Seconds-from.CPU.Seconds, operations.LoadWindow.Seconds())}
		if load.CPU.Seconds > 0 {
			load.CPU.Evidence = to.CPU.Evidence
		}
	}
	return load
}

func traffic(in, out int64, took time.Duration) operations.Traffic {
	seconds := max(took, time.Millisecond).Seconds()
	return operations.Traffic{BytesIn: float64(in) / seconds, BytesOut: float64(out) / seconds}
}

func mean(total time.Duration, count int64) operations.Mean {
	if count <= 0 {
		return operations.Mean{}
	}
	return operations.Mean{Ms: float64(total) / float64(time.Millisecond) / float64(count), Count: count}
}
