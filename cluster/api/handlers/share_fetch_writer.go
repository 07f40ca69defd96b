package handlers

import (
	"time"

	"kserver/cluster/coordinator/share"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/flexible"
)

// shareFetchResponse is a ShareFetch response whose records are file ranges.
type shareFetchResponse struct {
	lock      time.Duration // acquisition lock duration
	topics    []shareFetchTopic
	index     map[[16]byte]int // topic id -> index in topics
	endpoints []protocol.NodeEndpoint
}

type shareFetchTopic struct {
	id         [16]byte
	partitions []shareFetchPartition
}

type shareFetchPartition struct {
	index       int32
	err, ackErr *protocol.Error
	leader      protocol.LeaderIDAndEpoch // set if another broker leads the partition; otherwise zero, as in Kafka
	records     *engine.Range             // nil if there are no records
	acquired    []share.Acquired
}

// partition adds a partition to the response.
func (a *shareFetchResponse) partition(id share.PartitionID) *shareFetchPartition {
	i, ok := a.index[id.Topic]
	if !ok {
		i, a.index[id.Topic] = len(a.topics), len(a.topics)
		a.topics = append(a.topics, shareFetchTopic{id: id.Topic})
	}
	t := &a.topics[i]
	t.partitions = append(t.partitions, shareFetchPartition{index: id.Partition})
	return &t.partitions[len(t.partitions)-1]
}

// shareFetchWriter encodes a shareFetchResponse around its file ranges.
type shareFetchWriter struct {
	r   *Request
	buf *[]byte
}

// send writes the response and ends the request. Loop only.
func (w *shareFetchWriter) send(a *shareFetchResponse) {
	r := w.r
	b := protocol.AppendResponseHeader((*w.buf)[:0], r.Key, r.Version, r.CorrelationID)
	b = flexible.AppendInt32(b, r.throttleMs())
	b = flexible.AppendInt16(b, 0)
	b = flexible.AppendNullableString(b, nil)
	b = flexible.AppendInt32(b, int32(a.lock.Milliseconds()))
	b = flexible.AppendLength(b, len(a.topics))
	for i := range a.topics {
		t := &a.topics[i]
		b = append(b, t.id[:]...)
		b = flexible.AppendLength(b, len(t.partitions))
		for j := range t.partitions {
			b = w.partition(b, &t.partitions[j])
		}
		b = flexible.NoTags(b)
	}
	b = flexible.AppendLength(b, len(a.endpoints))
	for i := range a.endpoints {
		e := &a.endpoints[i]
		b = flexible.AppendInt32(b, e.NodeID)
		b = flexible.AppendString(b, e.Host)
		b = flexible.AppendInt32(b, e.Port)
		b = flexible.AppendNullableString(b, e.Rack)
		b = flexible.NoTags(b)
	}
	*w.buf = flexible.NoTags(b)
	r.sendBuffer(w.buf)
}

// partition appends one partition to b. If the partition has records, it writes b and the file range
// to the response and continues with an empty b.
func (w *shareFetchWriter) partition(b []byte, p *shareFetchPartition) []byte {
	b = flexible.AppendInt32(b, p.index)
	b = appendError(b, p.err)
	b = appendError(b, p.ackErr)
	b = flexible.AppendInt32(b, p.leader.LeaderID)
	b = flexible.AppendInt32(b, p.leader.LeaderEpoch)
	b = flexible.NoTags(b)
	if p.records == nil {
		b = flexible.AppendLength(b, 0)
	} else {
		w.r.w.Write(flexible.AppendLength(b, p.records.Len()))
		w.r.w.File(p.records)
		b = b[:0]
	}
	b = flexible.AppendLength(b, len(p.acquired))
	for _, a := range p.acquired {
		b = flexible.AppendInt64(b, a.First)
		b = flexible.AppendInt64(b, a.Last)
		b = flexible.AppendInt16(b, a.Deliveries)
		b = flexible.NoTags(b)
	}
	return flexible.NoTags(b)
}

func appendError(b []byte, err *protocol.Error) []byte {
	b = flexible.AppendInt16(b, int16(codeOf(err)))
	if err == nil {
		return flexible.AppendNullableString(b, nil)
	}
	return flexible.AppendString(b, err.Text())
}
