package handlers

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
)

// This file is the second half of Produce: after the appends, the request waits for their acknowledgements, and responds.

// producePart is one partition that waits for its acknowledgement.
type producePart struct {
	part *kmsg.ProduceResponseTopicPartition
	// err is written before state becomes partDone, and is read only afterwards.
	err   error
	state atomic.Uint32
}

const (
	partWaiting = iota
	partDone
)

// finish responds now, or waits for the appends to be acknowledged. Loop only.
func (d *delayedProduce) finish() {
	d.r.Client.highRatio = d.highRatio
	d.backToBack = d.r.Client.Usage.Produced()
	switch {
	case d.req.Acks == 0:
		d.countTopics()
		if err := firstProduceError(&d.resp); err != nil {
			d.r.Close(err)
			return
		}
		d.markReusable()
		d.r.NoResponse()
	case len(d.appended) == 0:
		d.markReusable()
		d.respond()
	default:
		d.wait()
	}
}

// appended is a partition that waits for acknowledgement.
type appended struct {
	partition *replica.Partition
	topic     int // topic and index locate its entry in the response
	index     int
	info      engine.AppendInfo
	// atSource is as in link.Outcome, and mirrorWait is then the limit of replica.Partition.WaitMirrored.
	atSource   bool
	mirrorWait time.Duration
}

// firstProduceError returns the first partition error, or nil if all partitions succeeded.
func firstProduceError(resp *kmsg.ProduceResponse) error {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if c := resp.Topics[i].Partitions[j].ErrorCode; c != 0 {
				return protocol.Errorf(protocol.ErrorCode(c), "produce with acks=0 to %s-%d failed",
					resp.Topics[i].Topic, resp.Topics[i].Partitions[j].Partition)
			}
		}
	}
	return nil
}

// wait parks the request until its partitions are acknowledged or it times out. If the connection
// closes meanwhile, the appends remain in the log. wait responds at once if all partitions are
// already acknowledged, as happens when the write alone meets the topic's durability setting.
func (d *delayedProduce) wait() {
	d.r.watch.watchSyncs(d.appended)
	n := len(d.appended)
	if cap(d.waits) < n {
		d.waits = make([]producePart, n)
	}
	d.waits = d.waits[:n]
	// The extra count keeps the request from completing while the partitions are being registered.
	d.pending.Store(int32(n) + 1)
	for i := range d.appended {
		a := &d.appended[i]
		d.waits[i] = producePart{part: &d.resp.Topics[a.topic].Partitions[a.index]}
		if a.atSource {
			a.partition.WaitMirrored(a.info, a.mirrorWait, d, int32(i))
		} else if already, err := a.partition.WaitAppended(a.info, d.req.Acks == -1, d, int32(i)); already || err != nil {
			d.Reached(int32(i), err)
		}
	}
	if d.pending.Load() == 1 {
		d.finished()
		return
	}
	d.r.Async()
	d.r.Metrics.waitingProduces(+1)
	d.r.Await(time.Duration(d.req.TimeoutMs)*time.Millisecond, d.due, d.late)
	d.reached()
}

// Reached implements purgatory.Reached. Any goroutine.
func (d *delayedProduce) Reached(token int32, err error) {
	w := &d.waits[token]
	w.err = err
	w.state.Store(partDone)
	d.reached()
}

// reached decrements pending. The last call schedules the response and must not touch the request
// afterwards.
func (d *delayedProduce) reached() {
	if d.pending.Add(-1) == 0 && d.delayed.Complete() {
		d.r.watch.mark(&d.r.watch.acknowledged)
		d.r.Due()
	}
}

// expire responds at the deadline. Unacknowledged partitions get REQUEST_TIMED_OUT, although their
// records are in the log and may still be committed. The partitions still refer to the request, so it
// is not reused.
func (d *delayedProduce) expire() {
	if d.delayed.Complete() {
		d.endWait()
		d.setWaitErrors()
		d.respond()
	}
}

// reply ends the wait when all partitions are acknowledged, or have failed.
func (d *delayedProduce) reply() {
	d.endWait()
	d.finished()
}

// endWait cleans up after wait. It runs on the loop, and only for the caller whose delayed.Complete
// succeeded.
func (d *delayedProduce) endWait() {
	d.r.Metrics.waitingProduces(-1)
	d.r.async = false
}

// finished responds when every partition is acknowledged or has failed, so that no partition refers
// to the request any more. Loop only.
func (d *delayedProduce) finished() {
	d.setWaitErrors()
	d.markReusable()
	d.respond()
}

// setWaitErrors sets the errors of the unacknowledged partitions in the response.
func (d *delayedProduce) setWaitErrors() {
	for i := range d.waits {
		w := &d.waits[i]
		switch {
		case w.state.Load() != partDone:
			d.failPartition(w.part, nil, errProduceTimeout)
		case w.err != nil:
			topic, _ := d.b.Replicas.TopicByID(d.appended[i].partition.TopicID())
			d.failPartition(w.part, topic, w.err)
		}
	}
}

// respond encodes the response and sends it. Loop only.
func (d *delayedProduce) respond() {
	r := d.r
	r.chargeTime()
	d.resp.ThrottleMillis = r.throttleMs()
	for _, n := range endpoints(d.b, r.Client.Listener, d.leaders) {
		e := kmsg.NewProduceResponseBroker()
		e.NodeID, e.Host, e.Port, e.Rack = n.NodeID, n.Host, n.Port, n.Rack
		d.resp.Brokers = append(d.resp.Brokers, e)
	}
	r.countErrors(&d.resp)
	d.countTopics()
	buf := getBuffer()
	*buf = protocol.AppendProduceResponse(*buf, r.CorrelationID, &d.resp)
	r.sendBuffer(buf)
}

var errProduceTimeout = protocol.Errorf(protocol.RequestTimedOut, "The records were not acknowledged within the request's timeout.")
