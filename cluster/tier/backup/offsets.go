package backup

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

// Commit is the committed offset of a group for one partition.
type Commit struct {
	kmsg.OffsetCommitKey
	kmsg.OffsetCommitValue
	position int64 // of its record in __consumer_offsets
}

// commits holds offsets by their key, without its version.
type commits map[string]Commit

// Commits returns the offsets that are in effect at the end of an archive of __consumer_offsets, in no
// order. It applies the records as the group coordinator does, and leaves out the open transactions of producers
// other than those in decided.
func (a *Archive) Commits(ctx context.Context, store objstore.Store, decided ...int64) ([]Commit, error) {
	committed, pending := commits{}, map[int64]commits{}
	err := a.Read(ctx, store, 0, func(b recordbatch.Batch) error {
		producer, into := b.ProducerID(), committed
		if b.IsControl() {
			if marker, ok := b.TxnMarker(); ok && marker.Commit {
				committed.merge(pending[producer])
			}
			delete(pending, producer)
			return nil
		}
		if b.IsTransactional() {
			if pending[producer] == nil {
				pending[producer] = commits{}
			}
			into = pending[producer]
		}
		for r, err := range b.Records(maxPartBytes) {
			if err != nil {
				return err
			}
			if len(r.Key) < 2 || binary.BigEndian.Uint16(r.Key) > 1 { // the other types describe groups
				continue
			}
			key, c := string(r.Key[2:]), Commit{position: b.BaseOffset() + int64(r.OffsetDelta)}
			if r.Value == nil {
				delete(committed, key)
				for _, open := range pending {
					delete(open, key)
				}
				continue
			}
			if c.OffsetCommitKey.ReadFrom(r.Key) != nil || c.OffsetCommitValue.ReadFrom(r.Value) != nil {
				return fmt.Errorf("the offset commit at offset %d is malformed", c.position)
			}
			into[key] = c
		}
		return nil
	})
	for _, producer := range decided {
		committed.merge(pending[producer])
	}
	all := make([]Commit, 0, len(committed))
	for _, c := range committed {
		all = append(all, c)
	}
	return all, err
}

// merge applies the offsets of a transaction, except where a later record has replaced them.
func (to commits) merge(from commits) {
	for key, c := range from {
		if old, ok := to[key]; !ok || old.position < c.position {
			to[key] = c
		}
	}
}
