package wire

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchVersion is the only Fetch version used: the last one with topic names. Kafka supports it since 2.7.
const fetchVersion = 12

// FetchPosition is where one partition is read from.
type FetchPosition struct {
	Partition int32
	Offset    int64 // the next offset to read
}

// FetchOptions are the limits of a Fetch request.
type FetchOptions struct {
	MinBytes          int32
	MaxBytes          int32 // whole response
	PartitionMaxBytes int32
	MaxWaitMs         int32
}

// FetchWriter encodes Fetch requests without a session for one topic. It belongs to one goroutine.
type FetchWriter struct {
	c   *Conn
	req *kmsg.FetchRequest
	out []byte
}

// NewFetchWriter returns a writer of requests for topic.
func (c *Conn) NewFetchWriter(topic string, o FetchOptions) (*FetchWriter, error) {
	if _, err := c.Version(int16(kmsg.Fetch), fetchVersion, fetchVersion); err != nil {
		return nil, err
	}
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.ReplicaID, req.SessionEpoch = fetchVersion, -1, -1
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis, p.PartitionMaxBytes = o.MinBytes, o.MaxBytes, o.MaxWaitMs, o.PartitionMaxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return &FetchWriter{c: c, req: req}, nil
}

// Send sends one request for the given positions.
func (w *FetchWriter) Send(corr int32, positions []FetchPosition) error {
	t := &w.req.Topics[0]
	for len(t.Partitions) < len(positions) {
		t.Partitions = append(t.Partitions, t.Partitions[0])
	}
	t.Partitions = t.Partitions[:len(positions)]
	for i, p := range positions {
		t.Partitions[i].Partition = p.Partition
		t.Partitions[i].FetchOffset = p.Offset
	}
	w.out = w.c.formatter.AppendRequest(w.out[:0], w.req, corr)
	_, err := w.c.c.Write(w.out)
	return err
}

// FetchedPartition is the response for one partition, without the records.
type FetchedPartition struct {
	Partition     int32
	Err           error // nil or a *kerr.Error
	HighWatermark int64
	StartOffset   int64 // log start offset
	Batches       int   // whole batches
	Records       int64 // as the batch headers count them
	Bytes         int64 // of whole batches
	NextOffset    int64 // offset after the last whole batch; meaningful when Batches > 0
}

// FetchReader reads Fetch responses of one connection as they arrive. It belongs to the reading goroutine.
type FetchReader struct {
	// OnBatch, when set, is called with every whole batch; the bytes are valid during the call. When nil, record
	// bytes are dropped, most of them inside the kernel.
	OnBatch func(partition int32, batch []byte) error
	// ThrottleMs is the throttle time of the last response.
	ThrottleMs int32

	c       *Conn
	scratch []byte
	parts   []FetchedPartition
}

// NewFetchReader returns a reader of the responses to a FetchWriter's requests.
func (c *Conn) NewFetchReader() *FetchReader { return &FetchReader{c: c} }

// Next reads the next response. The returned slice is valid until the next call. A top-level error code
// is returned as a *kerr.Error. After any other error, the connection is unusable.
func (f *FetchReader) Next() (corr int32, parts []FetchedPartition, err error) {
	_, corr, err = f.c.frameHead()
	if err != nil {
		return 0, nil, err
	}
	r := &f.c.r
	f.parts = f.parts[:0]
	r.skipTags()       // of the header
	head := r.take(10) // throttle time int32, error int16, session id int32
	f.ThrottleMs, err = int32(binary.BigEndian.Uint32(head)), kerr.ErrorForCode(int16(binary.BigEndian.Uint16(head[4:])))
	for topics := r.compactLen(); topics > 0 && r.err == nil; topics-- {
		r.skip(r.compactLen()) // name
		for partitions := r.compactLen(); partitions > 0 && r.err == nil; partitions-- {
			f.partition()
		}
		r.skipTags()
	}
	r.skipTags()
	if err = cmp.Or(r.err, err); err != nil {
		return corr, f.parts, fmt.Errorf("fetch response: %w", err)
	}
	if r.limit != 0 {
		return corr, f.parts, fmt.Errorf("fetch response: %d bytes left over", r.limit)
	}
	return corr, f.parts, nil
}

func (f *FetchReader) partition() {
	r := &f.c.r
	// partition int32, error int16, high watermark int64, last stable offset int64, log start offset int64
	head := r.take(30)
	p := FetchedPartition{
		Partition:     int32(binary.BigEndian.Uint32(head)),
		Err:           kerr.ErrorForCode(int16(binary.BigEndian.Uint16(head[4:]))),
		HighWatermark: int64(binary.BigEndian.Uint64(head[6:])),
		StartOffset:   int64(binary.BigEndian.Uint64(head[22:])),
	}
	for aborted := r.compactLen(); aborted > 0 && r.err == nil; aborted-- {
		r.skip(16)
		r.skipTags()
	}
	r.skip(4) // preferred read replica
	if err := f.records(&p, r.compactLen()); err != nil {
		r.err = fmt.Errorf("partition %d: %w", p.Partition, err)
		return
	}
	f.parts = append(f.parts, p)
	r.skipTags()
}

// records walks size bytes of record batches; a part of a batch at the end is dropped, as the protocol allows.
func (f *FetchReader) records(p *FetchedPartition, size int) error {
	r := &f.c.r
	for size >= batchHeaderSize {
		h := r.peek(batchHeaderSize)
		total := int64(int32(binary.BigEndian.Uint32(h[batchLengthOffset:]))) + batchLengthPreamble
		if total < batchHeaderSize || h[batchMagicOffset] != 2 {
			return cmp.Or(r.err, fmt.Errorf("invalid record batch header: size %d bytes, magic %d", total, h[batchMagicOffset]))
		}
		if total > int64(size) {
			break
		}
		base := int64(binary.BigEndian.Uint64(h))
		p.NextOffset = base + int64(int32(binary.BigEndian.Uint32(h[batchLastDelta:]))) + 1
		p.Records += int64(int32(binary.BigEndian.Uint32(h[batchCountOffset:])))
		p.Batches++
		p.Bytes += total
		if err := f.batch(p.Partition, int(total)); err != nil {
			return err
		}
		size -= int(total)
	}
	r.skip(size)
	return r.err
}

func (f *FetchReader) batch(partition int32, n int) error {
	if f.OnBatch == nil {
		f.c.r.skip(n)
		return f.c.r.err
	}
	f.scratch = slices.Grow(f.scratch[:0], n)[:n]
	if err := f.c.r.full(f.scratch); err != nil {
		return err
	}
	return f.OnBatch(partition, f.scratch)
}
