package schemalog

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
	"kserver/schema/catalog"
	"kserver/schema/store"
)

// maxIDsBytes is the size at which a list of ids takes no further context, so that it fits into a response.
const maxIDsBytes = 16 << 20

// leadership names one leader epoch of one topic.
type leadership struct {
	topic [16]byte
	epoch int32
}

// askForIDs returns a *store.NewLeaderError, once, before the first append in a leader epoch. After an unclean
// election, the brokers that kept running know ids that the log has lost, and may not have reserved them yet. A later
// append need not ask: the first has reserved them.
func (l *Log) askForIDs(ctx context.Context, t *metadata.Topic, at store.Position) error {
	now := leadership{t.ID, t.Partitions[0].LeaderEpoch}
	if last := l.asked.Load(); at.Offset > 0 && at.Epoch == now.epoch || last != nil && *last == now {
		return nil
	}
	brokers := l.Image().Brokers()
	answers := make(chan []byte, len(brokers))
	for _, b := range brokers { // a fenced broker may be running, too
		l.send(b.ID, classConfirms, &request{kind: kindIDs}, findTimeout, func(resp *protocol.SchemaLogResponse, err error) {
			if err != nil {
				answers <- nil
				return
			}
			answers <- resp.Result
		})
	}
	maxIDs := map[string]int32{}
	for range brokers {
		select {
		case answer := <-answers:
			mergeIDs(maxIDs, answer)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if l.asked.Store(&now); len(maxIDs) == 0 {
		return nil
	}
	return &store.NewLeaderError{MaxIDs: maxIDs}
}

// ReserveLostIDs returns the batch that reserves the ids which a log may have lost after its end. It blocks on the disk.
func (l *Leader) ReserveLostIDs(log *engine.Log) ([]byte, error) {
	schemas := catalog.New(l.Parser)
	for next := log.LogStartOffset(); next < log.LogEndOffset(); {
		batches, err := log.ReadBatches(next, pageBytes)
		if errors.Is(err, engine.ErrOffsetOutOfRange) { // compaction has left no batch
			break
		}
		p := page{next: store.Position{Offset: next}}
		if err == nil {
			err = p.addBatches(batches, nil)
		}
		if err != nil {
			return nil, err
		}
		for r, err := range p.records(next) {
			if err == nil {
				_ = schemas.Apply(r) // the registry skips such records too
			} else if !errors.Is(err, store.ErrSkipped) {
				return nil, err
			}
		}
		next, schemas = p.next.Offset, schemas.OnlyIDs() // the topic may be larger than the registry's memory limit
	}
	var records []byte
	for _, r := range schemas.ReserveLostIDs(l.Image().ReservedSchemaID()) {
		records = appendRecord(records, r.Key, r.Value)
	}
	batch, err := l.build(records, log.Config())
	if err != nil {
		return nil, err
	}
	return batch, nil
}

// encodeIDs returns pairs of a context and its highest id, the default context first.
func encodeIDs(maxIDs map[string]int32) (b []byte) {
	for _, name := range slices.Sorted(maps.Keys(maxIDs)) {
		if b = kbin.AppendInt32(kbin.AppendCompactString(b, name), maxIDs[name]); len(b) >= maxIDsBytes {
			break
		}
	}
	return b
}

// mergeIDs raises maxIDs to the ids that encodeIDs has encoded.
func mergeIDs(maxIDs map[string]int32, src []byte) {
	for b := (kbin.Reader{Src: src}); len(b.Src) > 0; {
		if name, id := b.CompactString(), b.Int32(); b.Ok() && id > maxIDs[name] {
			maxIDs[name] = id
		}
	}
}
