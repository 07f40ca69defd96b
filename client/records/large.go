package records

import (
	"context"

	"kserver/client/records/payload"
	"kserver/protocol/recordbatch"
)

// decodeLarge reads the truncated records of a list again if they may need a schema, which cannot decode a part of a value. When a read
// fails or ctx is done, the rest is left to be shown as bytes.
func (t topic) decodeLarge(ctx context.Context, list []Record, schemas payload.Schemas) {
	type address struct {
		partition int32
		offset    int64
	}
	pending := make(map[address]*Record)
	for i := range list {
		if r := &list[i]; needsWhole(r.Key, r.KeySize, r.keyHeader) || needsWhole(r.Value, r.ValueSize, r.valueHeader) {
			pending[address{r.Partition, r.Offset}] = r
		}
	}
	t.pieceBytes = minPiece
	for _, r := range list {
		if pending[address{r.Partition, r.Offset}] == nil || r.decoded != nil {
			continue
		}
		_, err := t.read(ctx, r.Partition, r.Offset, func(_ recordbatch.Batch, whole *recordbatch.Record, offset int64) bool {
			if listed := pending[address{r.Partition, offset}]; listed != nil && listed.decoded == nil {
				listed.decodeWhole(whole, t.detail.Topic, schemas)
			}
			return ctx.Err() == nil
		})
		if err != nil || ctx.Err() != nil {
			return
		}
	}
}

// needsWhole reports whether a key or value is truncated, and may need a schema. Each such format has a header, or begins with
// binary bytes.
func needsWhole(start []byte, size int, header []byte) bool {
	return size > len(start) && (header != nil || !payload.IsText(start[:4]))
}

// decodeWhole decodes the original of a truncated record, and keeps the start of each text.
func (r *Record) decodeWhole(whole *recordbatch.Record, topic string, schemas payload.Schemas) {
	key, value := payload.Record(topic, payload.Input{Bytes: whole.Key, SchemaHeader: r.keyHeader},
		payload.Input{Bytes: whole.Value, SchemaHeader: r.valueHeader}, schemas)
	for _, s := range []payload.Shown{key, value} {
		s.Truncate(listedRecord.bytes)
		s.Protobuf = nil // it points into the batch
		r.decoded = append(r.decoded, s)
	}
}
