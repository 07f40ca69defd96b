package load

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/wire"
)

// ProduceOptions say what is produced, where and how fast.
type ProduceOptions struct {
	Via      wire.Via `json:"-"`
	Brokers  []string // bootstrap addresses
	ClientID string
	Topic    string
	Leaders  map[int32]string // address of each partition's leader; partitions are 0 to len-1
	// FindLeaders returns the current Leaders of topics to a replay.
	FindLeaders func(ctx context.Context, topics ...string) (leaders []map[int32]string, replicas int, _ error) `json:"-"`
	Producers   int
	// TopicIndex is the place of Topic among the Topics of a run, so that their producers take turns. Topics 0 means one.
	TopicIndex, Topics int
	// Connections is the number of connections from each raw producer to a broker, used
	// round-robin; 0 means one. With more than one, a producer's batches may be reordered.
	Connections int
	RecordSize  int // mean size of the values of Payload
	BatchBytes  int // maximum batch size; a batch has at least one record
	// BatchRecords is the number of records of every batch of the raw driver; 0 means as many as BatchBytes holds.
	BatchRecords    int
	Acks            int16 // -1, 0 or 1
	Codec           wire.Codec
	Idempotent      bool
	Linger          time.Duration // real driver only
	Buffered        int           // records a real producer may hold before it blocks
	Pipeline        int           // requests in flight per connection
	Rate            float64       // records per second of all producers of all topics; 0 is as fast as possible
	InFlight        int           // closed loop: limit on a producer's unacknowledged records (real) or batches (raw); 0 is an open loop
	Drain           time.Duration // how long to wait for responses after the window
	RoundRobin      bool          // real driver: change the partition with every record instead of every batch
	Keys            int           // real driver: number of distinct keys; 0 sends records without a key
	KeyDistribution KeyDistribution
	Incidents       *Incidents
	Payload         *Payload
	Ledger          *integrity.Ledger // nil without verification

	// TransactionRecords is how many records a real producer sends in each transaction; 0 is without transactions.
	TransactionRecords int
	TransactionalID    string // prefix; the producer's number is appended
	// Transactions measures the transactions of o.Producers workers. Latency ends with the response
	// to the commit; Service is the commit alone.
	Transactions *Meter
}

// Acks holds the values of acks by their names.
var Acks = map[string]int16{"all": -1, "-1": -1, "1": 1, "0": 0}

// Unanswered is the error text of a record that was not acknowledged before the run stopped waiting.
const Unanswered = "unacknowledged when the run ended"

var errUnanswered = errors.New(Unanswered)

// cutOff reports whether err only says that the run has stopped waiting.
func cutOff(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.Is(err, kgo.ErrClientClosed)
}

// denied reports whether an ACL or a login is missing, so that it is pointless to go on.
func denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.TransactionalIDAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.SaslAuthenticationFailed)
}

// recordsPerBatch is BatchRecords, or how many records fit into BatchBytes, at least one.
func (o *ProduceOptions) recordsPerBatch() int {
	if o.BatchRecords > 0 {
		return o.BatchRecords
	}
	most := o.BatchBytes/(o.RecordSize+1) + 1 // a record takes more than its value
	tooMany := sort.Search(most, func(n int) bool { return wire.BatchBytes(n+1, o.RecordSize) > o.BatchBytes })
	return max(1, tooMany)
}

// ledgerStream returns the stream of a producer and a partition.
func ledgerStream(producer int, partition int32) integrity.Stream {
	return integrity.Stream{Producer: uint32(producer), Partition: partition}
}

// ProduceReal runs o.Producers producers of the real driver until the window or ctx ends, and waits for the outstanding responses. The
// meter needs o.Producers workers. It counts the records that fail or stay unanswered; only a denial is also an error.
func ProduceReal(ctx context.Context, o *ProduceOptions, m *Meter) error {
	return RunAll(ctx, o.Producers, func(ctx context.Context, i int) error {
		p, err := newKgoProducer(o, m, i)
		if err != nil {
			return err
		}
		return p.run(ctx)
	})
}

// RunAll runs f for 0 to n-1 in goroutines. The first failure ends the others, and is the result.
func RunAll(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	all, ctx := errgroup.WithContext(ctx)
	for i := range n {
		all.Go(func() error { return f(ctx, i) })
	}
	return all.Wait()
}

// schedule returns when the real producer with that index sends, if it sends records in groups of each.
func (o *ProduceOptions) schedule(w Window, index, each int) pace.Schedule {
	topics := max(1, o.Topics)
	return pace.Split(w.Start, o.Rate/float64(each), index*topics+o.TopicIndex, o.Producers*topics)
}

// lane is one connection's share of the work: the partitions that one broker leads, for one worker.
type lane struct {
	worker     int
	addr       string
	partitions []int32
	share      float64 // of the whole rate
}

// rawLanes splits every producer's partitions by leader. Producers begin at different partitions.
func rawLanes(producers int, leaders map[int32]string) (lanes []lane) {
	all := slices.Sorted(maps.Keys(leaders))
	for i := range producers {
		first := i % len(all)
		lanes = append(lanes, lanesOf(i, slices.Concat(all[first:], all[:first]), leaders, 1/float64(len(all)*producers))...)
	}
	return lanes
}

// lanesOf splits a worker's partitions by leader. Each partition has that share.
func lanesOf(worker int, partitions []int32, leaders map[int32]string, share float64) (lanes []lane) {
	for _, p := range partitions {
		at := slices.IndexFunc(lanes, func(l lane) bool { return l.addr == leaders[p] })
		if at < 0 {
			at, lanes = len(lanes), append(lanes, lane{worker: worker, addr: leaders[p]})
		}
		lanes[at].partitions, lanes[at].share = append(lanes[at].partitions, p), lanes[at].share+share
	}
	return lanes
}
