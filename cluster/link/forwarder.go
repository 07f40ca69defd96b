package link

import (
	"errors"
	"math"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

const (
	// maxForwardBytes limits the batches that a link holds on one broker. It always takes one.
	maxForwardBytes = 32 << 20
	// batchOverhead is the memory of a batch without its records.
	batchOverhead = 512
	// maxForwardLag is how far a mirror may be behind its source, and still forward. An acknowledgement takes that long.
	maxForwardLag = 10 * time.Second
	// maxStartWait is how long a batch waits for a new leader's first response from the source.
	maxStartWait = 2 * time.Second
	// NoTimeout is the timeout of a request without acks. Its client cannot learn of a refusal, so it waits out any pause of a quota.
	NoTimeout time.Duration = math.MaxInt64
	// Any other timeout counts within these limits. Kafka ignores it unless acks is all, so some clients send 0.
	minForwardTimeout, maxForwardTimeout = time.Second, 30 * time.Second
)

// NOT_ENOUGH_REPLICAS is the code that all clients retry, and that says that nothing was written.
func notForwarded(why string) *protocol.Error {
	return protocol.Errorf(protocol.NotEnoughReplicas, "The mirror cannot forward to its source now: %s. See kserver link status.", why)
}

var (
	errNotCurrent     = notForwarded("it lags, or does not copy")
	errForwardMemory  = notForwarded("too many records wait for the source")
	errOverQuota      = notForwarded("the link's user is over its quota there")
	errNotSentInTime  = notForwarded("the request has timed out before its turn")
	errForwardTimeout = protocol.Errorf(protocol.RequestTimedOut,
		"The mirror's source has not confirmed the records. It may have stored them.")
	errOldProducerID = protocol.Errorf(protocol.PolicyViolation,
		"The producer's id is older than the cluster link, so the source may have given it to another producer. Restart the producer.")
)

// Batch is a valid batch of a client for a partition of a mirror.
type Batch struct {
	Partition *replica.Partition
	Records   recordbatch.Batch
	// ProduceVersion and CheckFirstBatch are as in engine.AppendOptions, for a batch that a promotion makes local.
	ProduceVersion  int16
	CheckFirstBatch bool
	Outcome

	request *forwardRequest // nil once it has an outcome
	link    *link           // whose memory it uses, or nil
	led     *partition      // from sendToSource on, like floor
	floor   int64
	// quota is the last one that it has asked, or nil. waited is the age of its request when that quota has last held it back.
	quota  *produceQuota
	waited time.Duration
	// mayBeStored is set once the source or the local log has been given the batch.
	mayBeStored bool
}

// Outcome is the result of a Batch.
type Outcome struct {
	Info engine.AppendInfo
	Err  *protocol.Error
	// RecordErrors goes with Err. A message may be empty. NotFirst means that Err stands for engine.ErrNotFirstBatch.
	RecordErrors []recordbatch.RecordError
	NotFirst     bool
	// AtSource means that the offsets are the source's. The mirror may still lack them. If Err is set too, it is
	// DUPLICATE_SEQUENCE_NUMBER, which the client may get only when the mirror has committed Info.LastOffset.
	AtSource bool
}

func failure(err *protocol.Error) Outcome {
	return Outcome{Info: engine.AppendInfo{LogStartOffset: -1}, Err: err}
}

// forwardRequest is a call of Forward.
type forwardRequest struct {
	began time.Time
	// sendBy ends the wait for a quota. A batch that is sent later may time out at the source, and its retry would be a duplicate.
	sendBy  time.Time
	pending int
	done    func()
}

// Forwards reports whether batches for a mirror go to Forward. So do those for a mirror that is not known here yet, which
// then get a retriable error.
func (m *Manager) Forwards(topic metadata.UUID) bool {
	known := m.mirror(topic)
	return known == nil || known.forwards
}

// Forward passes batches to the sources of their mirrors. It owns them until it calls done, with what is left of the timeout.
func (m *Manager) Forward(batches []*Batch, timeout time.Duration, done func(left time.Duration, _ Throttle)) {
	if timeout == NoTimeout {
		timeout = 2 * maxThrottle
	} else {
		timeout = min(max(timeout, minForwardTimeout), maxForwardTimeout)
	}
	m.post(func() {
		began, timer := m.now(), serial.Timer{Clock: m.cfg.Clock, Executor: m.requests.Executor}
		request := &forwardRequest{began: began, sendBy: began.Add(timeout * 3 / 4), pending: len(batches), done: func() {
			timer.Stop()
			now := m.now()
			done(max(timeout-now.Sub(began), minForwardTimeout), throttleOf(batches, now))
		}}
		timer.Reset(timeout, func() {
			for _, b := range batches {
				b.expire()
			}
		})
		for _, b := range batches {
			b.request = request
			m.take(b)
		}
	})
}

func (m *Manager) take(b *Batch) {
	if known := m.mirror(b.Partition.TopicID()); known != nil {
		l, bytes := known.link, len(b.Records)+batchOverhead
		if l.forwardBytes > 0 && l.forwardBytes+bytes > maxForwardBytes {
			b.answer(failure(errForwardMemory))
			return
		}
		b.link = l
		l.forwardBytes += bytes
	}
	b.Records = slices.Clone(b.Records) // it may be sent after its request has timed out
	m.dispatch(b)
}

// dispatch carries out the verdict for a batch.
func (m *Manager) dispatch(b *Batch) {
	if b.request == nil {
		b.end(failure(errNotSentInTime))
		return
	}
	var p *partition
	if b.link != nil {
		p = b.link.ledByID[b.Partition.ID()]
	}
	state, current := &forwarding{}, false
	mayWait := b.link != nil && b.link.State == operations.LinkActive && m.now().Sub(b.request.began).Abs() < maxStartWait
	if p != nil {
		state, current, mayWait = &p.forwarding, p.of.forwards && p.isCurrent(m.nowMs()), mayWait && p.problem == nil
	}
	switch verdict := state.decide(b.Partition.Leadership().Mirror.State, current, mayWait, m.now()); {
	case verdict == holdBatch:
		m.hold(b)
	case verdict == appendHere:
		m.appendHere(b)
	case verdict == refuseBatch:
		b.end(failure(errNotCurrent))
	case b.Records.HasProducerID() && b.Records.ProducerID() < recordbatch.FirstUniqueProducerID:
		b.end(failure(errOldProducerID))
	default:
		m.sendWithinQuota(b, p)
	}
}

// sendWithinQuota sends a batch, holds it until the source's quota allows that, or refuses it when it is too late.
func (m *Manager) sendWithinQuota(b *Batch, p *partition) {
	now := m.now()
	b.quota = &b.link.outboxOf(p).quota
	if b.quota.admit(b.request, len(b.Records), now) {
		b.led, b.floor = p, p.forwarding.send()
		b.link.enqueue(b)
		return
	}
	b.waited = now.Sub(b.request.began)
	m.hold(b)
	if now.After(b.request.sendBy) { // no sooner, because a promotion may end the wait, and some clients retry only five times
		b.quota.refusedAt = now
		b.answer(failure(errOverQuota)) // the next dispatch frees it, and unblocks the quota
	}
}

// hold keeps a batch, and asks for its verdict again until that changes.
func (m *Manager) hold(b *Batch) {
	if !m.holdTimer.Pending() {
		m.holdTimer.Reset(tick, m.dispatchHeld)
	}
	m.held = append(m.held, b)
}

func (m *Manager) dispatchHeld() {
	held := m.held
	m.held = nil
	for _, b := range held {
		if b.quota != nil {
			b.quota.blocked = false
		}
	}
	for _, b := range held {
		m.dispatch(b)
	}
}

// appendHere serves a batch that was held during a promotion. The log knows the producers that were forwarded.
func (m *Manager) appendHere(b *Batch) {
	b.mayBeStored = true
	records := slices.Clone(b.Records) // the append changes them, and the request reads them after a timeout
	o := engine.AppendOptions{Origin: engine.OriginClient, ProduceVersion: b.ProduceVersion, CheckFirstBatch: b.CheckFirstBatch}
	m.disk(b.Partition.Log().Dir()).Post(func() {
		info, err := b.Partition.Append(records, replica.AnyEpoch, true, o)
		outcome := Outcome{Info: info}
		if err != nil {
			outcome = failure(replica.KafkaError(err))
			outcome.NotFirst = errors.Is(err, engine.ErrNotFirstBatch)
		}
		m.post(func() { b.end(outcome) })
	})
}

// isCurrent reports whether a record that the source takes now would soon be in the mirror.
func (p *partition) isCurrent(nowMs int64) bool {
	if !p.copies() || !p.fetching || p.problem != nil || p.history.CaughtUp == 0 || p.seen.ms == 0 {
		return false
	}
	p.advance()
	return nowMs < inMs(p.currentMs, maxForwardLag)
}

// end gives the memory of a batch back to its link, and answers it.
func (b *Batch) end(outcome Outcome) {
	if b.link != nil {
		b.link.forwardBytes -= len(b.Records) + batchOverhead
	}
	b.answer(outcome)
}

// expire answers a batch whose request has timed out.
func (b *Batch) expire() {
	if b.mayBeStored {
		b.answer(failure(errForwardTimeout))
	} else {
		b.answer(failure(errNotSentInTime))
	}
}

// answer sets the outcome, unless the batch has one.
func (b *Batch) answer(outcome Outcome) {
	request := b.request
	if request == nil {
		return
	}
	b.request, b.Outcome = nil, outcome
	request.pending--
	if request.pending == 0 {
		request.done()
	}
}

// traffic returns what this broker has counted in the mirrors of a link that forward, by name.
func (m *Manager) traffic(l *link) map[string]operations.MirrorTraffic {
	counts := map[string]operations.MirrorTraffic{}
	for _, known := range *m.mirrors.Load() {
		if known.link == l && known.forwards && known.copies() {
			counts[known.Name] = operations.MirrorTraffic{Forwarded: known.traffic.forwarded.Load(), Direct: known.traffic.direct.Load()}
		}
	}
	return counts
}
