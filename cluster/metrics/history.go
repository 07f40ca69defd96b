package metrics

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/histogram"
	"kserver/protocol/operations"
)

// Counters is a reading of the metrics that a History records.
type Counters struct {
	// These never decrease. BytesIn and BytesOut count bytes of record batches.
	BytesIn, BytesOut, Records, Requests int64
	CPU                                  time.Duration              // of the process
	Produce, Syncs                       histogram.Snapshot         // latency of Produce requests, and of disk syncs
	Topics                               map[string]replica.Traffic // of the topics that are counted by name

	Partitions map[engine.TopicPartition]replica.Bytes
	Users      map[string]operations.UserTotals
	Waits      Waits

	Connections int64
	Memory      int64 // of the process, in bytes
}

// Counters returns the current counters. Any goroutine may call it.
func (src *Sources) Counters() Counters {
	c := Counters{Connections: src.Network().Connections, CPU: processorTime(), Memory: residentMemory()}
	c.Topics = make(map[string]replica.Traffic)
	for _, t := range src.Replicas.Traffic() {
		if t.Topic != "" {
			c.Topics[t.Topic] = t
		}
		c.BytesIn += t.BytesIn
		c.BytesOut += t.BytesOut
		c.Records += t.MessagesIn
	}
	for key, times := range src.Requests.Times() {
		c.Requests += times.Count()
		if key == int16(kmsg.Produce) {
			c.Produce = *times
		}
	}
	c.Partitions, c.Users = src.Replicas.PartitionBytes(), src.Requests.Users.Totals()
	c.Waits = Waits{src.Requests.ProduceTimes(), map[string]metadata.Waits{}, map[int32]metadata.Waits{}, src.CPUShortage()}
	for _, f := range src.Replicas.Timings().Followers {
		c.Waits.Followers[f.Broker] = f.Waits
	}
	for _, d := range src.Logs.Dirs() {
		c.Syncs.Merge(&d.Commits.Took)
		c.Waits.Syncs[d.Path] = metadata.Waits{Count: d.Commits.Took.Count(), Total: d.Commits.Took.Sum()}
	}
	return c
}

// History keeps the last hour of a broker's metrics, for the consoles of all brokers. The zero value is empty.
type History struct {
	// current is replaced for each sample. Its series only grow at their ends, past what readers see.
	current    atomic.Pointer[operations.History]
	topics     atomic.Pointer[map[string]topicHistory] // likewise; only topics with traffic in the last hour
	load       atomic.Pointer[operations.Usage]
	stop, done chan struct{} // nil until Start
}

// topicHistory holds the byte rates of a topic since its first traffic.
type topicHistory struct{ in, out operations.Series }

// Start begins to sample counters in the background.
func (h *History) Start(broker int32, read func() Counters) {
	h.stop, h.done = make(chan struct{}), make(chan struct{})
	last := read()
	h.current.Store(&operations.History{Broker: broker, End: time.Now()})
	h.load.Store(&operations.Usage{Brokers: []operations.BrokerLoad{{Broker: broker, CPU: last.Waits.CPU}}, PastSince: time.Now()})
	load := newLoadRecorder(broker, &last, time.Now())
	go func() {
		defer close(h.done)
		ticker := time.NewTicker(operations.HistoryInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				next, now := read(), time.Now()
				h.add(&last, &next, now)
				h.load.Store(load.add(&last, &next, now))
				last = next
			case <-h.stop:
				return
			}
		}
	}()
}

// Close stops the sampling. It must not run concurrently with Start or Close.
func (h *History) Close() {
	if h.stop != nil {
		close(h.stop)
		<-h.done
		h.stop = nil
	}
}

// Read returns the samples, which must not be modified. Any goroutine may call it.
func (h *History) Read() operations.History {
	if current := h.current.Load(); current != nil {
		return *current
	}
	return operations.History{}
}

// Load is like Read, for the load of the broker, its partitions and its users.
func (h *History) Load() operations.Usage {
	if load := h.load.Load(); load != nil {
		return *load
	}
	return operations.Usage{}
}

// ReadTopic is like Read, for the byte rates of one topic.
func (h *History) ReadTopic(name string) operations.History {
	all, t := h.Read(), h.topic(name)
	padded := func(s operations.Series) operations.Series {
		return append(make(operations.Series, max(len(all.BytesIn)-len(s), 0)), s...)
	}
	return operations.History{Broker: all.Broker, End: all.End, BytesIn: padded(t.in), BytesOut: padded(t.out)}
}

func (h *History) topic(name string) topicHistory {
	if topics := h.topics.Load(); topics != nil {
		return (*topics)[name]
	}
	return topicHistory{}
}

// add records what happened between two readings. If the process was suspended in between, the sample
// is repeated for each interval, so that the series of different brokers stay aligned.
func (h *History) add(last, next *Counters, now time.Time) {
	const length = int(operations.HistoryLength / operations.HistoryInterval)
	s := h.Read()
	took := now.Sub(s.End)
	intervals := min(int(took.Round(operations.HistoryInterval)/operations.HistoryInterval), length)
	took = max(took, time.Millisecond)
	add := func(series *operations.Series, value float64) {
		for range max(intervals, 1) {
			*series = append(*series, float32(value))
		}
		*series = (*series)[max(len(*series)-length, 0):]
	}
	rate := func(before, after int64) float64 { return float64(max(after-before, 0)) / took.Seconds() }
	produce, syncs := next.Produce.Since(&last.Produce), next.Syncs.Since(&last.Syncs)
	add(&s.BytesIn, rate(last.BytesIn, next.BytesIn))
	add(&s.BytesOut, rate(last.BytesOut, next.BytesOut))
	add(&s.Records, rate(last.Records, next.Records))
	add(&s.Requests, rate(last.Requests, next.Requests))
	add(&s.ProduceP50, quantile(&produce, 0.5))
	add(&s.ProduceP99, quantile(&produce, 0.99))
	add(&s.SyncP99, quantile(&syncs, 0.99))
	add(&s.Cores, (next.CPU-last.CPU).Seconds()/took.Seconds())
	add(&s.Memory, float64(next.Memory))
	add(&s.Connections, float64(next.Connections))
	topics := make(map[string]topicHistory)
	for name, after := range next.Topics {
		t, before := h.topic(name), last.Topics[name]
		add(&t.in, rate(before.BytesIn, after.BytesIn))
		add(&t.out, rate(before.BytesOut, after.BytesOut))
		if slices.Max(t.in) > 0 || slices.Max(t.out) > 0 {
			topics[name] = t
		}
	}
	h.topics.Store(&topics)
	s.End = now
	h.current.Store(&s)
}

// quantile returns a quantile of a histogram in seconds, or NoSample if the histogram is empty.
func quantile(times *histogram.Snapshot, share float64) float64 {
	d, ok := times.Quantile(share)
	if !ok {
		return operations.NoSample
	}
	return d.Seconds()
}
