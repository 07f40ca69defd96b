package handlers

import (
	"bytes"
	"time"

	"kserver/cluster/link"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/internal/planted"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// A batch for a mirror that forwards is checked like any other, and then passed to the link. The connection's next request waits
// for the source's response, as it would at the source, which keeps the order. The response waits until the mirror has committed the
// batch, whatever acks says, so a failover lacks no acknowledged record.

var (
	errForwardsNoTxn = protocol.Errorf(protocol.PolicyViolation,
		"The topic is a mirror of a cluster link, which forwards no transactions. Write to the source cluster until kserver link promote.")
	errPastCut = protocol.Errorf(protocol.NotEnoughReplicasAfterAppend, "The mirror was promoted before it had the records from its source.")
)

// forwarded is a batch for the link, and its place in the request.
type forwarded struct {
	link.Batch
	where position
}

// forwards reports whether a partition passes its batches to a link.
func (d *delayedProduce) forwards(p *replica.Partition) bool {
	return p.Leadership().Mirror.ReadOnly() && d.b.Links.Forwards(p.TopicID())
}

// prepareForward checks a batch, and keeps it for forward.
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
	if err == nil { // a copy, because the link may still send it after the request has timed out
		batch := link.Batch{Partition: p, Records: recordbatch.Batch(bytes.Clone(records)), ProduceVersion: d.req.Version}
		d.forwarded = append(d.forwarded, forwarded{batch, where})
	}
	return info, err
}

// forward passes the batches to the link, and then the detached request back to its loop.
func (d *delayedProduce) forward() {
	batches := make([]*link.Batch, len(d.forwarded))
	for i := range d.forwarded {
		batches[i] = &d.forwarded[i].Batch
	}
	timeout := time.Duration(d.req.TimeoutMs) * time.Millisecond
	d.b.Links.Forward(batches, timeout, func(left time.Duration) {
		d.r.Post(func() {
			d.req.TimeoutMs = int32(left.Milliseconds())
			d.takeForwarded()
			d.attach()
		})
	})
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
			order.postpone(f.Partition, f.Records)
		}
		switch {
		case f.Err != nil:
			topic, _ := d.b.Replicas.TopicByID(f.Partition.TopicID())
			d.failPartition(part, topic, f.Err)
		case d.req.Acks != 0:
			d.appended = append(d.appended, appended{f.Partition, f.where.topic, f.where.partition, f.Info, f.AtSource})
		}
	}
	d.forwarded = nil
}

// pastCut reports whether the offsets that the source gave belong to other records here.
func (a *appended) pastCut() bool {
	return a.atSource && (a.info.LastOffset >= a.partition.Leadership().Mirror.Cut && !planted.Is(planted.MirrorAcksPastCut))
}
