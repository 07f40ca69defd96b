package odd

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// This file builds the messages that are nested in bytes fields.

// codecs is the number of compression formats, including none.
const codecs = 5

// inTransaction reports whether the scene's producers are transactional.
func (s *Scene) inTransaction() bool { return slices.Contains(s.script, kmsg.EndTxn.Int16()) }

// records returns a batch for the current partition.
func (b *builder) records() []byte {
	var cfg recordbatch.BuilderConfig
	if b.oneIn(10) {
		cfg.Codec = recordbatch.Codec(b.rng.IntN(codecs))
	}
	n := pick(b.Generator, 1, 1, 3)
	if id, ok := b.learned["ProducerID"].(int64); ok {
		partition := fmt.Sprint(b.topic, "/", b.partition)
		cfg.Producer = &recordbatch.Producer{ID: id, Epoch: b.learned["ProducerEpoch"].(int16), BaseSequence: b.sequences[partition]}
		cfg.Transactional = b.inTransaction()
		b.sequences[partition] += int32(n)
	}
	batch := recordbatch.NewBuilder(cfg)
	for range n {
		batch.Append(time.Now().UnixMilli(), []byte("key"), []byte("value"))
	}
	return must(batch.Build())
}

// subscription returns the metadata of a consumer in JoinGroup. It may be odd in the same ways as a request.
func (b *builder) subscription() []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Version, m.Topics, m.Rack = int16(b.rng.IntN(4)), slices.Clone(b.topics), new("text")
	return b.embed(&m)
}

// assignment returns the assignment of a consumer in SyncGroup.
func (b *builder) assignment() []byte {
	return b.embed(&kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: b.topic, Partitions: []int32{0}}}})
}

// enclosed returns a request with its header, for an Envelope.
func (b *builder) enclosed() []byte {
	api := b.apis[pick(b.Generator, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreateACLs, kmsg.AlterConfigs, kmsg.Metadata).Int16()]
	header := protocol.AppendRequestHeader(nil, protocol.RequestHeader{Key: api.Key, Version: api.Max})
	return append(header, b.embed(b.Plain(0, api.Key, api.Max).Request)...)
}

// metrics returns the OTLP MetricsData of PushTelemetry. Each repeated field may be repeated often.
func (b *builder) metrics() (recordbatch.Codec, []byte) {
	const maxBytes = 1 << 20 // telemetry.max.bytes
	field := func(number protowire.Number, parts ...[]byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
	}
	repeated := func(entry func(name []byte) []byte) (out []byte) {
		n := 1
		if b.oneIn(10) {
			n = pick(b.Generator, 30, 1000)
		}
		padding := pick(b.Generator, 0, 0, 0, 200)
		for i := 0; i < n && len(out) < maxBytes/2; i++ {
			out = append(out, entry(fmt.Appendf(nil, "name%0*d", padding, i))...)
		}
		return out
	}
	attributes := func(number protowire.Number) []byte {
		return repeated(func(name []byte) []byte { return field(number, field(1, name), field(2, field(1, name))) })
	}
	value := protowire.AppendFixed64(protowire.AppendTag(nil, 4, protowire.Fixed64Type), 0)
	labels := attributes(7)
	points := repeated(func(name []byte) []byte {
		return field(1, labels, field(7, field(1, []byte("point")), field(2, field(1, name))), value)
	})
	gauges := repeated(func(name []byte) []byte { return field(2, field(1, name), field(5, points)) })
	data := field(1, field(1, attributes(1)), field(2, gauges))
	if b.oneIn(2) {
		return recordbatch.CodecNone, data
	}
	var out bytes.Buffer
	w := must(gzip.NewWriterLevel(&out, gzip.BestSpeed))
	must(w.Write(data))
	must(0, w.Close())
	return recordbatch.CodecGzip, out.Bytes()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
