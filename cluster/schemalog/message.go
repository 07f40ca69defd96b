package schemalog

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/schema/catalog"
	"kserver/schema/store"
)

// The error codes that have a meaning of their own in a SchemaLog response. After each of them, nothing
// was appended. Any other code leaves the outcome of an append open.
const (
	codeConflict    = protocol.InvalidUpdateVersion    // the log does not end at the position
	codeDiverged    = protocol.OffsetOutOfRange        // the position is not in the log
	codeTooLarge    = protocol.MessageTooLarge         // the records do not fit into a batch
	codeNoTopic     = protocol.UnknownTopicOrPartition // the broker's metadata lacks the topic
	codeSoon        = protocol.LeaderNotAvailable      // the leader or the topic is just changing
	codeReplaced    = protocol.FencedLeaderEpoch       // the broker knows a later leader epoch
	codeUnavailable = protocol.NotEnoughReplicas       // the partition cannot serve the request now
	codeUnfit       = protocol.InvalidConfig           // the topic could lose schemas, or has lost some
)

// The kinds of requests.
const (
	kindLog int8 = iota // to the leader: an append if it has records, and otherwise a read
	kindIDs             // to any broker: the highest schema ids that it knows of; see encodeIDs
)

// request holds the arguments of a SchemaLog request.
type request struct {
	kind int8
	// at.Topic and leaderEpoch say what the sender's metadata knows of the partition.
	at          store.Position
	leaderEpoch int32
	// wait is how long a read may wait for the log to grow. The response is empty even if it has grown.
	wait    time.Duration
	records []byte // see appendRecord
}

func (r *request) encode() []byte {
	b := appendPosition(kbin.AppendInt8(nil, r.kind), r.at)
	b = kbin.AppendInt32(b, r.leaderEpoch)
	b = kbin.AppendInt32(b, int32(r.wait.Milliseconds()))
	return append(b, r.records...)
}

// decode leaves r.records aliasing src.
func (r *request) decode(src []byte) error {
	b := kbin.Reader{Src: src}
	if r.kind = b.Int8(); r.kind != kindLog && r.kind != kindIDs {
		return errors.New("unknown kind")
	}
	r.at, r.leaderEpoch, r.wait = readPosition(&b), b.Int32(), time.Duration(b.Int32())*time.Millisecond
	if r.records = b.Src; r.at.Offset < 0 || r.leaderEpoch < 0 {
		return errors.New("negative offset or leader epoch")
	}
	return b.Complete()
}

// page is the result of a read.
type page struct {
	next store.Position
	end  int64 // the last stable offset
	// compacted means that compaction has removed records before next that the reader has not seen.
	compacted bool
	// tombstoneLifeMs is the topic's delete.retention.ms.
	tombstoneLifeMs int64
	// batches are as the log has them, without transaction markers and aborted batches.
	batches []byte
}

func (p *page) encode() []byte {
	b := appendPosition(make([]byte, 0, 64+len(p.batches)), p.next)
	b = kbin.AppendBool(kbin.AppendInt64(b, p.end), p.compacted)
	return append(kbin.AppendInt64(b, p.tombstoneLifeMs), p.batches...)
}

// decode leaves p.batches aliasing src.
func (p *page) decode(src []byte) error {
	b := kbin.Reader{Src: src}
	p.next, p.end, p.compacted, p.tombstoneLifeMs = readPosition(&b), b.Int64(), b.Bool(), b.Int64()
	p.batches = b.Src
	return b.Complete()
}

// maxRecordBytes limits a compressed record when it is decompressed.
const maxRecordBytes = 16 << 20

// records decompresses the batches as it goes, and yields the records from an offset on.
func (p *page) records(from int64) store.Records {
	return func(yield func(catalog.Record, error) bool) {
		for rest := p.batches; len(rest) > 0; {
			b, after, err := recordbatch.Next(rest)
			if err != nil {
				yield(catalog.Record{}, err)
				return
			}
			skipped := b.Count()
			for r, err := range b.RecordsUpTo(maxRecordBytes) {
				if err != nil {
					yield(catalog.Record{}, fmt.Errorf("cannot read %s at offset %d: %w", protocol.SchemasTopic, b.BaseOffset(), err))
					return
				}
				record := catalog.Record{Key: r.Key, Value: r.Value, Offset: b.BaseOffset() + int64(r.OffsetDelta)}
				if skipped--; record.Offset >= from && !yield(record, nil) {
					return
				}
			}
			for range skipped {
				if !yield(catalog.Record{}, store.ErrSkipped) {
					return
				}
			}
			rest = after
		}
	}
}

func appendPosition(b []byte, p store.Position) []byte {
	return kbin.AppendInt32(kbin.AppendInt64(kbin.AppendUuid(b, p.Topic), p.Offset), p.Epoch)
}

func readPosition(b *kbin.Reader) store.Position {
	return store.Position{Topic: b.Uuid(), Offset: b.Int64(), Epoch: b.Int32()}
}

// appendRecord appends a key and a value, each as compact nullable bytes.
func appendRecord(b, key, value []byte) []byte {
	return kbin.AppendCompactNullableBytes(kbin.AppendCompactNullableBytes(b, key), value)
}

// eachRecord calls f with the records that appendRecord has encoded, until f returns false. They alias src.
func eachRecord(src []byte, f func(catalog.Record) bool) error {
	b := kbin.Reader{Src: src}
	for len(b.Src) > 0 {
		r := catalog.Record{Key: b.CompactNullableBytes(), Value: b.CompactNullableBytes()}
		if !b.Ok() || !f(r) {
			break
		}
	}
	return b.Complete()
}
