package handlers

import (
	"time"

	"kserver/cluster/link"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// A batch for a mirror that forwards is checked like any other, and then passed to the link. The connection's next request waits
// for the source's response, as it would at the source, which keeps the order. The response waits until the mirror has committed the
// batch, whatever acks says, so that a failover does not lack it.

// maxMirrorWait limits that wait for a batch without a producer id. After a timeout, its retry would be stored again at the source,
// and make the mirror lag even more.
const maxMirrorWait = 2 * time.Second

// maxSourcePause limits the throttle time from a source's quota. A client spends the rest waiting in the link, which a promotion ends.
const maxSourcePause = 10 * time.Second

var errForwardsNoTxn = protocol.Errorf(protocol.PolicyViolation,
	"The topic is a mirror of a cluster link, which forwards no transactions. Write to the source cluster until kserver link promote.")

// forwarded is a batch for the link, and its place in the request.
type forwarded struct {
	*link.Batch
	where position
}

// forwards reports whether a partition passes its batches to a link.
func (d *delayedProduce) forwards(p *replica.Partition) bool {
	return p.Leadership().Mirror.ReadOnly() && d.b.Links.Forwards(p.TopicID())
}

// prepareForward checks a batch, and keeps it for awaitLink.
func (d *delayedProduce) prepareForward(p *replica.Partition, where position, records []byte, o engine.AppendOptions) (
	engine.AppendInfo, error,
) {
	switch {
	case transactional(records) && p.Leadership().Mirror.State == operations.Mirroring:
		return engine.AppendInfo{}, errForwardsNoTxn
	case transactional(records):
		return engine.AppendInfo{}, replica.ErrPromoting
	}
	info, err := p.Validate(records, o)
	if err == nil {
		batch := &link.Batch{Partition: p, ProduceVersion: o.ProduceVersion, CheckFirstBatch: o.CheckFirstBatch}
		d.forwarded = append(d.forwarded, forwarded{batch, where})
	}
	return info, err
}

// awaitLink is the continuation of a request whose other appends are done. It passes the batches to the link.
func (d *delayedProduce) awaitLink() {
	if err := d.decodeAgain(); err != nil {
		d.r.Close(err)
		return
	}
	batches := make([]*link.Batch, len(d.forwarded))
	for i, f := range d.forwarded {
		f.Records = d.req.Topics[f.where.topic].Partitions[f.where.partition].Records
		batches[i] = f.Batch
	}
	timeout := time.Duration(d.req.TimeoutMs) * time.Millisecond
	if d.req.Acks == 0 {
		timeout = link.NoTimeout
		d.r.Client.OneWay.Store(true)
	}
	d.b.Links.Forward(batches, timeout, func(left time.Duration, throttle link.Throttle) {
		d.r.Post(func() {
			d.req.TimeoutMs = int32(left.Milliseconds())
			d.throttleBySource(throttle)
			d.takeForwarded()
			d.attach()
		})
	})
}

// throttleBySource slows the client as the source's quota would (KIP-219). The response also counts the time that the request has
// waited: a client then pauses by itself instead of waiting in the link, and Java extends the timeouts of its other requests. Loop only.
func (d *delayedProduce) throttleBySource(t link.Throttle) {
	pause := min(t.Pause, maxSourcePause)
	d.r.use.pause = max(d.r.use.pause, pause)
	d.resp.ThrottleMillis = int32(min(pause+t.Waited, maxSourcePause).Milliseconds())
}

// takeForwarded puts the link's results into the response. Loop only.
func (d *delayedProduce) takeForwarded() {
	order := &d.r.Client.order
	for _, f := range d.forwarded {
		part := &d.resp.Topics[f.where.topic].Partitions[f.where.partition]
		part.BaseOffset, part.LogStartOffset, part.LogAppendTime = f.Info.FirstOffset, f.Info.LogStartOffset, f.Info.LogAppendTime
		if f.Err == nil || !f.Err.Code.Retriable() {
			order.settle(f.Partition, f.Records)
		} else {
			order.postpone(f.Partition, f.Records, f.NotFirst)
		}
		if f.Err != nil {
			topic, _ := d.b.Replicas.TopicByID(f.Partition.TopicID())
			d.failPartition(part, topic, f.Err)
			addRecordErrors(part, f.RecordErrors)
		}
		acknowledges := f.Err == nil || f.AtSource
		if acknowledges && d.req.Acks != 0 {
			var limit time.Duration
			if !f.Records.HasProducerID() {
				limit = min(maxMirrorWait, time.Duration(d.req.TimeoutMs)*time.Millisecond/2)
			}
			d.appended = append(d.appended, appended{partition: f.Partition, where: f.where, info: f.Info, atSource: f.AtSource, mirrorWait: limit})
		}
	}
	d.forwarded = nil
}
