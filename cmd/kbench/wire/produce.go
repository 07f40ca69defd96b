package wire

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The supported Produce versions. Record batches need version 3, and version 13 needs topic ids.
const (
	MinProduceVersion = 3
	maxProduceVersion = 12
)

// ProduceFrame is a whole Produce request, length included, with one batch for one partition. Batch aliases the
// frame: patching and sealing the batch changes what is sent.
type ProduceFrame struct {
	Partition int32
	Batch     *Batch
	frame     []byte
}

// NewProduceFrame encodes a request that carries batch, which afterwards lives inside the frame. timeoutMs is the
// broker's time to satisfy acks.
func (c *Conn) NewProduceFrame(topic string, partition int32, acks int16, timeoutMs int32, batch *Batch) (*ProduceFrame, error) {
	v, err := c.Version(int16(kmsg.Produce), MinProduceVersion, maxProduceVersion)
	if err != nil {
		return nil, err
	}
	req := &kmsg.ProduceRequest{Version: v, Acks: acks, TimeoutMillis: timeoutMs, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch.bytes}}},
	}}
	frame := c.formatter.AppendRequest(nil, req, 0)

	// The records are the last field; only empty tag sections (partition, topic, request) follow in flexible versions.
	tail := 0
	if req.IsFlexible() {
		tail = 3
	}
	end := len(frame) - tail
	start := end - len(batch.bytes)
	if start < 0 || string(frame[start:end]) != string(batch.bytes) {
		panic(fmt.Sprintf("wire: the batch is not where Produce version %d should have it", v))
	}
	batch.bytes = frame[start:end:end]
	return &ProduceFrame{Partition: partition, Batch: batch, frame: frame}, nil
}

// Bytes returns the encoded request; WriteFrame patches its correlation id.
func (f *ProduceFrame) Bytes() []byte { return f.frame }

// NextSequence returns the base sequence that follows a batch of count records: sequences wrap from 2^31-1 to 0.
func NextSequence(base int32, count int) int32 {
	return int32((int64(base) + int64(count)) & math.MaxInt32)
}

// ProduceResult is the response for one partition.
type ProduceResult struct {
	Correlation int32
	Partition   int32
	BaseOffset  int64
	Err         error // nil or a *kerr.Error
	ThrottleMs  int32
}

// ProduceReader reads the Produce responses of one connection. It belongs to the reading goroutine.
type ProduceReader struct {
	c    *Conn
	resp *kmsg.ProduceResponse
	buf  []byte // the last response, which resp refers to
}

// NewProduceReader returns a reader for the responses to frames from NewProduceFrame on this connection.
func (c *Conn) NewProduceReader() (*ProduceReader, error) {
	v, err := c.Version(int16(kmsg.Produce), MinProduceVersion, maxProduceVersion)
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = v
	return &ProduceReader{c: c, resp: resp}, nil
}

// Ready reports whether the next response is completely received, so that Next does not block.
func (r *ProduceReader) Ready() bool {
	here := r.c.r.buf[r.c.r.r:r.c.r.w]
	return len(here) >= 4 && uint64(len(here)) >= 4+uint64(binary.BigEndian.Uint32(here))
}

// Next reads the next response, which must have exactly one partition.
func (r *ProduceReader) Next() (ProduceResult, error) {
	corr, body, err := r.c.readFrame(r.buf)
	if err != nil {
		return ProduceResult{}, err
	}
	r.buf = body
	if r.resp.IsFlexible() {
		if body, err = r.c.skipTags(body); err != nil {
			return ProduceResult{}, err
		}
	}
	if err := r.resp.UnsafeReadFrom(body); err != nil {
		return ProduceResult{}, err
	}
	if len(r.resp.Topics) != 1 || len(r.resp.Topics[0].Partitions) != 1 {
		return ProduceResult{}, fmt.Errorf("produce response does not have exactly one partition: %d topics", len(r.resp.Topics))
	}
	p := &r.resp.Topics[0].Partitions[0]
	return ProduceResult{corr, p.Partition, p.BaseOffset, errorOf(p.ErrorCode, p.ErrorMessage), r.resp.ThrottleMillis}, nil
}

// InitProducerID asks for a producer id for an idempotent producer.
func (c *Conn) InitProducerID() (id int64, epoch int16, err error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionTimeoutMillis = 60_000
	req.ProducerID, req.ProducerEpoch = -1, -1
	resp, err := c.Do(req, requestTimeout)
	if err != nil {
		return 0, 0, err
	}
	r := resp.(*kmsg.InitProducerIDResponse)
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return 0, 0, fmt.Errorf("init producer id: %w", err)
	}
	return r.ProducerID, r.ProducerEpoch, nil
}
