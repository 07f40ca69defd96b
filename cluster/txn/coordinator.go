package txn

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
)

// Coordinator is the transaction coordinator of one broker, for the partitions of __transaction_state that the
// broker leads. All methods may be called from any goroutine and none waits for the disk.
//
// The request methods call reply exactly once, perhaps before they return, from any goroutine. A request must stay
// unchanged, with the memory its strings alias, until then; nothing of it is kept longer.
type Coordinator struct {
	cfg        Config
	runtime    *coordinator.Runtime
	metrics    Metrics
	partitions atomic.Int32 // of __transaction_state
}

// New makes a coordinator that owns no partition yet; see Load.
func New(cfg Config) (*Coordinator, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	c := &Coordinator{cfg: cfg}
	c.partitions.Store(cfg.Partitions)
	runtime, err := coordinator.NewRuntime(coordinator.Config{
		Topic: TopicName, Storage: cfg.Storage, Clock: cfg.Clock, Timer: cfg.Timer, Logger: cfg.Logger, Background: cfg.Background,
		NewState: func(p int32) coordinator.State { return newShard(p, c) }, MaxWaiting: cfg.MaxWaiting,
	})
	if err != nil {
		return nil, err
	}
	c.runtime = runtime
	return c, nil
}

// SetPartitions says how many partitions __transaction_state really has. Call it before the first Load.
func (c *Coordinator) SetPartitions(n int32) { c.partitions.Store(n) }

// Load takes charge of a partition that this broker leads as of leaderEpoch.
func (c *Coordinator) Load(partition, leaderEpoch int32) { c.runtime.Load(partition, leaderEpoch) }

// Unload gives up a partition that another broker leads as of leaderEpoch, or whose topic was deleted (-1).
func (c *Coordinator) Unload(partition, leaderEpoch int32) { c.runtime.Unload(partition, leaderEpoch) }

// Close gives up all partitions. Later requests get COORDINATOR_NOT_AVAILABLE.
func (c *Coordinator) Close() { c.runtime.Close() }

// Metrics gives the coordinator's counters.
func (c *Coordinator) Metrics() *Metrics { return &c.metrics }

// RuntimeMetrics gives the counters of the machinery below.
func (c *Coordinator) RuntimeMetrics() *coordinator.Metrics { return c.runtime.Metrics() }

// do runs fn on a partition's shard.
func (c *Coordinator) do(partition int32, fn func(*coordinator.Event, *shard), refused func(protocol.ErrorCode)) {
	c.runtime.Do(partition, func(ev *coordinator.Event, s coordinator.State) { fn(ev, s.(*shard)) }, refused)
}

// partitionFor is the partition of __transaction_state that holds a transactional id.
func (c *Coordinator) partitionFor(id string) int32 {
	return protocol.CoordinatorPartition(id, c.partitions.Load())
}

// rule decides a request. freshID is a producer id that nobody had before, -1 unless the rule asked for one.
type rule func(t *transaction, freshID, nowMs int64) decision

// decide applies a rule to a transactional id and answers when the outcome is durable.
func (c *Coordinator) decide(id string, freshID int64, r rule, reply func(protocol.ErrorCode, producer)) {
	needsID := false
	c.do(c.partitionFor(id), func(ev *coordinator.Event, s *shard) {
		d := r(s.transaction(id), freshID, ev.NowMs())
		if d.needsID {
			needsID = true
			return
		}
		s.answer(ev, id, d, reply)
	}, func(code protocol.ErrorCode) { reply(code, nobody) })
	if !needsID {
		return
	}
	c.cfg.Cluster.NewProducerID(func(fresh int64, err error) {
		if err != nil {
			reply(coordinator.AppendError(err), nobody)
			return
		}
		c.decide(id, fresh, r, reply)
	})
}

// nobody is the producer in the answer of a request that failed.
var nobody = producer{noProducerID, noEpoch}

// answer carries out a decision, and answers when that, and all it was made from, is durable.
func (s *shard) answer(ev *coordinator.Event, id string, d decision, reply func(protocol.ErrorCode, producer)) {
	var failed protocol.ErrorCode
	switch {
	case d.next != nil:
		failed = s.apply(ev, id, d.next)
	case final(d.code):
		failed = s.confirm(ev, id)
	}
	if failed != protocol.None {
		d.code, d.producer = failed, nobody
	}
	if planted.Is(planted.AnsweredTooSoon) {
		reply(d.code, d.producer)
		return
	}
	ev.Answer(func(code protocol.ErrorCode) {
		if code != protocol.None {
			reply(code, nobody)
			return
		}
		reply(d.code, d.producer)
	})
}

// either is the code of an event that failed, or else what it decided.
func either(failed, decided protocol.ErrorCode) protocol.ErrorCode {
	if failed != protocol.None {
		return failed
	}
	return decided
}

// validID reports whether a transactional id can be stored and is not empty. Strings of flexible requests may be
// longer than those of records.
func validID(id string) bool { return id != "" && len(id) <= math.MaxInt16 }

// fencedBefore gives clients of old versions the code that they know for a fenced producer.
func fencedBefore(version, since int16, code protocol.ErrorCode) protocol.ErrorCode {
	if code == protocol.ProducerFenced && version < since {
		return protocol.InvalidProducerEpoch
	}
	return code
}

// Versions from which PRODUCER_FENCED is answered.
const (
	initFencedVersion = 4
	fencedVersion     = 2
)

// InitProducerID handles InitProducerId v0-5 with a transactional id.
func (c *Coordinator) InitProducerID(req *kmsg.InitProducerIDRequest, reply func(*kmsg.InitProducerIDResponse)) {
	answer := func(code protocol.ErrorCode, p producer) {
		resp := kmsg.NewPtrInitProducerIDResponse()
		resp.ErrorCode = int16(fencedBefore(req.Version, initFencedVersion, code))
		resp.ProducerID, resp.ProducerEpoch = p.id, p.epoch
		reply(resp)
	}
	timeout := int64(req.TransactionTimeoutMillis)
	switch {
	case !validID(*req.TransactionalID):
		answer(protocol.InvalidRequest, nobody)
		return
	case timeout <= 0 || timeout > c.cfg.MaxTimeout.Milliseconds():
		answer(protocol.InvalidTransactionTimeout, nobody)
		return
	}
	var known *producer
	if req.ProducerID != noProducerID {
		known = &producer{req.ProducerID, req.ProducerEpoch}
	}
	c.decide(*req.TransactionalID, noProducerID, func(t *transaction, freshID, nowMs int64) decision {
		return initProducerID(t, known, req.TransactionTimeoutMillis, freshID, c.cfg.Cluster.FeatureLevel(), nowMs)
	}, answer)
}

// bumpingEndTxn is the first version of EndTxn that belongs to version 2 of transactions.
const bumpingEndTxn = 5

// EndTxn handles EndTxn v0-5.
func (c *Coordinator) EndTxn(req *kmsg.EndTxnRequest, reply func(*kmsg.EndTxnResponse)) {
	answer := func(code protocol.ErrorCode, p producer) {
		resp := kmsg.NewPtrEndTxnResponse()
		resp.ErrorCode = int16(fencedBefore(req.Version, fencedVersion, code))
		resp.ProducerID, resp.ProducerEpoch = p.id, p.epoch
		reply(resp)
	}
	if !validID(req.TransactionalID) {
		answer(protocol.InvalidRequest, nobody)
		return
	}
	version := int16(0)
	if req.Version >= bumpingEndTxn {
		version = versionBumps
	}
	c.decide(req.TransactionalID, noProducerID, func(t *transaction, freshID, nowMs int64) decision {
		return endTxn(t, producer{req.ProducerID, req.ProducerEpoch}, req.Commit, version, freshID, nowMs)
	}, answer)
}

// Addition is a request to add partitions to a producer's transaction, or to look whether they belong to it.
type Addition struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Partitions      []engine.TopicPartition
	// Broker says that the leader of the partitions asks, for a client of version 2 of transactions.
	Broker bool
}

// Add adds partitions to a transaction, which begins with the first.
func (c *Coordinator) Add(a Addition, reply func(protocol.ErrorCode)) {
	if !validID(a.TransactionalID) {
		reply(protocol.InvalidRequest)
		return
	}
	version := int16(0)
	if a.Broker {
		version = versionBumps
	}
	add := func(ev *coordinator.Event, s *shard) decision {
		return addPartitions(s.transaction(a.TransactionalID), producer{a.ProducerID, a.ProducerEpoch}, a.Partitions, version, ev.NowMs())
	}
	answer := func(code protocol.ErrorCode, _ producer) { reply(code) }
	c.do(c.partitionFor(a.TransactionalID), func(ev *coordinator.Event, s *shard) {
		d := add(ev, s)
		if d.code == protocol.ConcurrentTransactions && s.wait(ev, s.ids[a.TransactionalID], &waiting{
			reply: reply,
			goOn:  func(ev *coordinator.Event) { s.answer(ev, a.TransactionalID, add(ev, s), answer) },
		}) {
			return
		}
		s.answer(ev, a.TransactionalID, d, answer)
	}, reply)
}

// Verify looks whether partitions belong to a transaction: one code for each.
func (c *Coordinator) Verify(a Addition, reply func([]protocol.ErrorCode)) {
	codes := make([]protocol.ErrorCode, len(a.Partitions))
	all := func(code protocol.ErrorCode) {
		for i := range codes {
			codes[i] = code
		}
		reply(codes)
	}
	if !validID(a.TransactionalID) {
		all(protocol.InvalidRequest)
		return
	}
	c.do(c.partitionFor(a.TransactionalID), func(ev *coordinator.Event, s *shard) {
		t := s.transaction(a.TransactionalID)
		for i, tp := range a.Partitions {
			codes[i] = verifyPartition(t, producer{a.ProducerID, a.ProducerEpoch}, tp)
		}
		var failed protocol.ErrorCode
		if slices.ContainsFunc(codes, final) {
			failed = s.confirm(ev, a.TransactionalID)
		}
		ev.Answer(func(code protocol.ErrorCode) {
			if code = either(code, failed); code != protocol.None {
				all(code)
				return
			}
			reply(codes)
		})
	}, all)
}
