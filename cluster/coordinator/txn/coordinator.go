package txn

import (
	"hash/crc32"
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
// The request methods call reply exactly once, on any goroutine and possibly before they return. Until
// then the request, including the memory that its strings refer to, must not change. The coordinator
// keeps no reference to it afterwards.
type Coordinator struct {
	cfg        Config
	runtime    *coordinator.Runtime
	metrics    Metrics
	partitions atomic.Int32 // partition count of __transaction_state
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
		Topic: TopicName, Storage: cfg.Storage, Clock: cfg.Clock, Majority: cfg.Majority, Timer: cfg.Timer, Logger: cfg.Logger,
		Background: cfg.Background,
		NewState:   func(p int32) coordinator.State { return newShard(p, c) }, MaxWaiting: cfg.MaxWaiting,
	})
	if err != nil {
		return nil, err
	}
	c.runtime = runtime
	return c, nil
}

// SetPartitions sets the real partition count of __transaction_state. Call it before the first Load.
func (c *Coordinator) SetPartitions(n int32) { c.partitions.Store(n) }

// Load makes this broker the coordinator for a partition that it leads as of leaderEpoch.
func (c *Coordinator) Load(partition, leaderEpoch int32) { c.runtime.Load(partition, leaderEpoch) }

// Unload resigns from a partition that another broker leads as of leaderEpoch. leaderEpoch is -1 if
// the topic was deleted.
func (c *Coordinator) Unload(partition, leaderEpoch int32) { c.runtime.Unload(partition, leaderEpoch) }

// Close unloads all partitions. Later requests get COORDINATOR_NOT_AVAILABLE.
func (c *Coordinator) Close() { c.runtime.Close() }

// Metrics returns the coordinator's counters.
func (c *Coordinator) Metrics() *Metrics { return &c.metrics }

// do runs fn on a partition's shard.
func (c *Coordinator) do(partition int32, fn func(*coordinator.Event, *shard), refused func(protocol.ErrorCode)) {
	c.runtime.Do(partition, func(ev *coordinator.Event, s coordinator.State) { fn(ev, s.(*shard)) }, refused)
}

// partitionFor is the partition of __transaction_state that holds a transactional id.
func (c *Coordinator) partitionFor(id string) int32 {
	return protocol.CoordinatorPartition(id, c.partitions.Load())
}

// rule computes the decision for a request. freshID is an unused producer id if the rule has asked for
// one (decision.needsID), and -1 otherwise.
type rule func(t *transaction, freshID, nowMs int64) decision

// decide applies a rule to a transactional id and replies when the outcome is durable.
func (c *Coordinator) decide(id string, freshID int64, r rule, reply func(protocol.ErrorCode, producer)) {
	needsID := false
	c.do(c.partitionFor(id), func(ev *coordinator.Event, s *shard) {
		d := r(s.transaction(id), freshID, ev.NowMs())
		if d.needsID {
			needsID = true
			return
		}
		s.answer(ev, id, d, reply)
	}, func(code protocol.ErrorCode) { reply(code, noProducer) })
	if !needsID {
		return
	}
	c.cfg.Cluster.NewProducerID(func(fresh int64, err error) {
		if err != nil {
			reply(coordinator.AppendError(err), noProducer)
			return
		}
		c.decide(id, fresh, r, reply)
	})
}

// noProducer is the producer in an error response.
var noProducer = producer{noProducerID, noEpoch}

// answer applies a decision, and replies once the decision and the state it depends on are durable.
func (s *shard) answer(ev *coordinator.Event, id string, d decision, reply func(protocol.ErrorCode, producer)) {
	var failed protocol.ErrorCode
	switch {
	case d.next != nil:
		failed = s.apply(ev, id, d.next)
	case final(d.code):
		failed = s.confirm(ev, id)
	}
	if failed != protocol.None {
		d.code, d.producer = failed, noProducer
	}
	if planted.Is(planted.AnsweredTooSoon) {
		reply(d.code, d.producer)
		return
	}
	ev.Answer(func(code protocol.ErrorCode) {
		if code != protocol.None {
			reply(code, noProducer)
			return
		}
		reply(d.code, d.producer)
	})
}

// firstError returns failed if it is an error, and decided otherwise.
func firstError(failed, decided protocol.ErrorCode) protocol.ErrorCode {
	if failed != protocol.None {
		return failed
	}
	return decided
}

// validID reports whether a transactional id is not empty and fits in a record. Flexible request
// versions allow longer strings than records do.
func validID(id string) bool { return id != "" && len(id) <= math.MaxInt16 }

// fencedBefore maps PRODUCER_FENCED to INVALID_PRODUCER_EPOCH if the request version is below the
// parameter since.
func fencedBefore(version, since int16, code protocol.ErrorCode) protocol.ErrorCode {
	if code == protocol.ProducerFenced && version < since {
		return protocol.InvalidProducerEpoch
	}
	return code
}

// The first request versions that support PRODUCER_FENCED.
const (
	initFencedVersion = 4
	fencedVersion     = 2
)

// InitProducerID handles InitProducerId v0-5 with a transactional id. The id then counts towards the ids
// of owner, which names the client's user; see Config.MaxIDs.
func (c *Coordinator) InitProducerID(owner string, req *kmsg.InitProducerIDRequest, reply func(*kmsg.InitProducerIDResponse)) {
	answer := func(code protocol.ErrorCode, p producer) {
		resp := kmsg.NewPtrInitProducerIDResponse()
		resp.ErrorCode = int16(fencedBefore(req.Version, initFencedVersion, code))
		resp.ProducerID, resp.ProducerEpoch = p.id, p.epoch
		reply(resp)
	}
	timeout := int64(req.TransactionTimeoutMillis)
	switch {
	case !validID(*req.TransactionalID):
		answer(protocol.InvalidRequest, noProducer)
		return
	case timeout <= 0 || timeout > c.cfg.MaxTimeout.Milliseconds():
		answer(protocol.InvalidTransactionTimeout, noProducer)
		return
	}
	var known *producer
	if req.ProducerID != noProducerID {
		known = &producer{req.ProducerID, req.ProducerEpoch}
	}
	c.decide(*req.TransactionalID, noProducerID, func(t *transaction, freshID, nowMs int64) decision {
		d := initProducerID(t, known, req.TransactionTimeoutMillis, freshID, c.cfg.Cluster.FeatureLevel(), nowMs)
		if d.next != nil {
			d.next.owner = crc32.ChecksumIEEE([]byte(owner))
		}
		return d
	}, answer)
}

// bumpingEndTxn is the first EndTxn version that uses transaction version 2.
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
		answer(protocol.InvalidRequest, noProducer)
		return
	}
	version := int16(0)
	if req.Version >= bumpingEndTxn {
		version = versionBumps
	}
	c.decide(req.TransactionalID, noProducerID, func(t *transaction, freshID, nowMs int64) decision {
		p := producer{req.ProducerID, req.ProducerEpoch}
		if t.isForeign(p) && !t.foreign.counts(c.cfg.Cluster) {
			return refused(protocol.InvalidProducerIDMapping)
		}
		return endTxn(t, p, req.Commit, version, freshID, nowMs)
	}, answer)
}

// Addition is a request to add partitions to a producer's transaction, or to verify that they are part
// of it.
type Addition struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	Partitions      []engine.TopicPartition
	// Broker is set if the partition leader sends the request for a client of transaction version 2.
	Broker bool
}

// Add adds partitions to a transaction. Adding the first partition begins the transaction.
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
			reply:  reply,
			resume: func(ev *coordinator.Event) { s.answer(ev, a.TransactionalID, add(ev, s), answer) },
		}) {
			return
		}
		s.answer(ev, a.TransactionalID, d, answer)
	}, reply)
}

// Verify checks that partitions are part of a transaction, and replies with one code for each.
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
			if code = firstError(code, failed); code != protocol.None {
				all(code)
				return
			}
			reply(codes)
		})
	}, all)
}
