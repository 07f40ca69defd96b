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

// appended is a partition that waits for its acknowledgement.
type appended struct {
	partition *replica.Partition
	where     position
	info      engine.AppendInfo
	// atSource is as in link.Outcome, and mirrorWait is then the limit of replica.Partition.WaitMirrored.
	atSource   bool
	mirrorWait time.Duration
	// err is written before done is set, and is read only afterwards.
	err  error
	done atomic.Bool
}

// finish follows the last append. With acks=0 it ends the request. Loop only.
func (d *delayedProduce) finish() {
	d.r.Client.highRatio = d.highRatio
	d.backToBack = d.r.Client.Usage.Produced()
	if d.req.Acks != 0 {
		d.wait()
		return
	}
	d.countTopics()
	if err := firstProduceError(&d.resp); err != nil {
		d.r.Close(err)
		return
	}
	d.markReusable()
	if d.r.Pause() > 0 {
		d.r.Client.OneWay.Store(true)
	}
	d.r.NoResponse()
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
// already acknowledged or have failed, as happens when the write alone meets the topic's durability setting.
func (d *delayedProduce) wait() {
	d.r.watch.watchSyncs(d.appended)
	// The extra count keeps the request from completing while the partitions are being registered.
	d.pending.Store(int32(len(d.appended)) + 1)
	for i := range d.appended {
		a := &d.appended[i]
		if a.atSource {
			a.partition.WaitMirrored(a.info, a.mirrorWait, d, int32(i))
		} else if already, err := a.partition.WaitAppended(a.info, d.req.Acks == -1, d, int32(i)); already || err != nil {
			d.Reached(int32(i), err)
		}
	}
	if d.pending.Load() == 1 {
		d.respond(true)
		return
	}
	d.r.Async()
	d.r.Metrics.waitingProduces(+1)
	d.r.Await(time.Duration(d.req.TimeoutMs)*time.Millisecond, d.due, d.late)
	d.countDown()
}

// Reached implements purgatory.Reached. Any goroutine.
func (d *delayedProduce) Reached(token int32, err error) {
	d.appended[token].err = err
	d.appended[token].done.Store(true)
	d.countDown()
}

// countDown decrements pending. The last call posts endWait to the loop, and must not touch the request afterwards.
func (d *delayedProduce) countDown() {
	if d.pending.Add(-1) == 0 && d.delayed.Complete() {
		d.r.watch.mark(&d.r.watch.acknowledged)
		d.r.Due()
	}
}

// expire ends the wait at the deadline. Unacknowledged partitions get REQUEST_TIMED_OUT, although their
// records are in the log and may still be committed.
func (d *delayedProduce) expire() {
	if d.delayed.Complete() {
		d.endWait(false)
	}
}

// endWait runs on the loop after countDown or expire, whichever has completed the wait first.
func (d *delayedProduce) endWait(allDone bool) {
	d.r.Metrics.waitingProduces(-1)
	d.r.async = false
	d.respond(allDone)
}

// respond encodes the response and sends it. Unless allDone, a partition still refers to the request, which is then not reused. Loop only.
func (d *delayedProduce) respond(allDone bool) {
	for i := range d.appended {
		a := &d.appended[i]
		switch part := &d.resp.Topics[a.where.topic].Partitions[a.where.partition]; {
		case !a.done.Load():
			d.failPartition(part, nil, errProduceTimeout)
		case a.err != nil:
			topic, _ := d.b.Replicas.TopicByID(a.partition.TopicID())
			d.failPartition(part, topic, a.err)
		}
	}
	if allDone {
		d.markReusable()
	}
	r := d.r
	r.chargeTime()
	d.resp.ThrottleMillis = max(d.resp.ThrottleMillis, r.throttleMs()) // see throttleBySource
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
