package link

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	// produceLanes is the number of connections over which a broker forwards to one of the source. Kafka works on one request of a
	// connection at a time, and a request has one batch for each partition. Batches that find all lanes busy share a request.
	produceLanes = 16
	// produceBytes is the size from which a request takes no further batch.
	produceBytes = 1 << 20
	// deniedFor is how long a status reports that the source has denied a write.
	deniedFor = time.Minute
)

// outbox holds the batches for one broker of the source. They need no order: a client's connection has one request here at a time.
type outbox struct {
	queue []*Batch
	lanes int
	idle  []func(struct{}) // each wakes a lane
	quota produceQuota     // has admitted the queue
}

// outboxOf returns the outbox for the source's leader of a partition.
func (l *link) outboxOf(p *partition) *outbox {
	if l.outboxes[p.route.broker] == nil {
		l.outboxes[p.route.broker] = &outbox{}
	}
	return l.outboxes[p.route.broker]
}

// enqueue sends a batch to the leader of its partition.
func (l *link) enqueue(b *Batch) {
	broker, box := b.led.route.broker, l.outboxOf(b.led)
	box.queue = append(box.queue, b)
	if len(box.queue) == 1 { // otherwise a lane is about to take the queue, or all are busy
		l.wakeLane(broker, box)
	}
}

// wakeLane prefers the lane that was busy last, so that light traffic needs one connection.
func (l *link) wakeLane(broker int32, box *outbox) {
	switch last := len(box.idle) - 1; {
	case last >= 0:
		box.idle[last](struct{}{})
		box.idle = box.idle[:last]
	case box.lanes < produceLanes:
		on := channel{broker, fmt.Sprint("produce-", box.lanes)}
		box.lanes++
		l.tasks.Go(func(t *serial.Task) { l.keepProducing(t, on, box) })
	}
}

func (l *link) keepProducing(t *serial.Task, on channel, box *outbox) {
	for {
		batches := box.take(l.m.now())
		if len(box.queue) > 0 {
			l.wakeLane(on.broker, box)
		}
		if len(batches) > 0 {
			l.produce(t, on, box, batches)
		} else {
			serial.Await(t, func(wake func(struct{})) { box.idle = append(box.idle, wake) })
		}
	}
}

// take removes the batches for one request, and those whose clients have stopped waiting.
func (box *outbox) take(now time.Time) (batches []*Batch) {
	taken, bytes := map[operations.Partition]bool{}, 0
	box.queue = slices.DeleteFunc(box.queue, func(b *Batch) bool {
		switch {
		case b.request == nil:
			b.answered(failure(errNotSentInTime), now)
		case taken[b.led.name()] || bytes >= produceBytes:
			return false
		default:
			batches, bytes = append(batches, b), bytes+len(b.Records)
			taken[b.led.name()], b.mayBeStored = true, true
		}
		return true
	})
	return batches
}

// produce sends one request, and never repeats it: only the producer knows whether that is safe.
func (l *link) produce(t *serial.Task, on channel, box *outbox, batches []*Batch) {
	r, err := l.source.exchange(t, on, produceRequest(batches), maxForwardTimeout, nil)
	results := map[operations.Partition]*kmsg.ProduceResponseTopicPartition{}
	if resp, ok := r.(*kmsg.ProduceResponse); ok {
		for _, topic := range resp.Topics {
			for i, p := range topic.Partitions {
				results[operations.Partition{Topic: topic.Topic, Index: p.Partition}] = &topic.Partitions[i]
			}
		}
	}
	now := l.m.now()
	if err == nil {
		l.obeyQuota(box, batches, l.source.pause(on), now)
	}
	for _, b := range batches {
		outcome := failure(errForwardTimeout)
		if result := results[b.led.name()]; result != nil {
			outcome = b.outcomeOf(result)
		} else if neverSent(err) {
			outcome = failure(errUnsent)
		}
		if outcome.Err == errDenied {
			b.led.deniedUntil = now.Add(deniedFor)
		}
		b.answered(outcome, now)
	}
	if box.quota.blocked {
		l.m.dispatchHeld()
	}
}

// obeyQuota notes the throttle time of a response. During a pause, the batches in the queue wait with all others.
func (l *link) obeyQuota(box *outbox, answered []*Batch, throttle time.Duration, now time.Time) {
	bytes := 0
	for _, b := range answered {
		bytes += len(b.Records)
	}
	box.quota.responded(bytes, throttle, now)
	if throttle == 0 {
		return
	}
	queue := box.queue
	box.queue = nil
	for _, b := range queue {
		b.land(offsetRange{}, now)
		l.m.dispatch(b)
	}
}

// produceRequest asks for acks=all whatever the clients do, because a mirror gets only what its source has committed.
func produceRequest(batches []*Batch) *kmsg.ProduceRequest {
	req, at := kmsg.NewPtrProduceRequest(), map[string]int{}
	req.Version, req.Acks, req.TimeoutMillis = req.MaxVersion(), -1, int32((maxForwardTimeout - refreshInterval).Milliseconds())
	for _, b := range batches {
		name := b.led.name()
		if _, listed := at[name.Topic]; !listed {
			at[name.Topic], req.Topics = len(req.Topics), append(req.Topics, kmsg.ProduceRequestTopic{Topic: name.Topic})
		}
		topic := &req.Topics[at[name.Topic]]
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: name.Index, Records: b.Records})
	}
	return req
}

// land notes that a batch is no longer on its way to the source, which has given it the offsets got.
func (b *Batch) land(got offsetRange, now time.Time) {
	b.quota.release(len(b.Records))
	b.led.forwarding.answered(b.floor, got, now)
}

// answered ends a batch whose verdict was sendToSource.
func (b *Batch) answered(outcome Outcome, now time.Time) {
	var got offsetRange
	if outcome.Err == nil {
		got = offsetRange{outcome.Info.FirstOffset, outcome.Info.LastOffset + 1}
	} else if mayBeWritten(outcome.Err.Code) {
		b.led.forwarding.watch.doubt(now)
	}
	if !b.Records.HasProducerID() {
		b.led.forwarding.expose(got)
	}
	b.land(got, now)
	if outcome.Err != nil && outcome.Err.Code == protocol.DuplicateSequenceNumber {
		b.link.m.confirmDuplicate(b, outcome)
		return
	}
	b.end(outcome)
}
