package records

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/protocol/recordbatch"
)

// Outcome is the state of a record's transaction, unless that is known to be committed.
type Outcome string

const (
	// Aborted means that the transaction was aborted.
	Aborted Outcome = "aborted"
	// Pending means that the record is past the last stable offset: its own transaction, or an earlier one, is still open.
	Pending Outcome = "pending"
	// Unknown means that the broker has not said in time how the transaction ended.
	Unknown Outcome = "unknown"
)

// findOutcomes sets the Outcome of the transactional records in a list. It reads them again, because a broker names the aborted
// transactions only in a fetch with read_committed. After an error, the remaining outcomes are Unknown.
func findOutcomes(ctx context.Context, cl *kgo.Client, topic string, list []Record) error {
	asked := make(map[int32]map[int64]*Record)
	for i := range list {
		if r := &list[i]; r.Transactional {
			if asked[r.Partition] == nil {
				asked[r.Partition] = make(map[int64]*Record)
			}
			asked[r.Partition][r.Offset], r.Outcome = r, Unknown
		}
	}
	if len(asked) == 0 {
		return nil
	}
	t, err := openTopic(ctx, cl, topic, true)
	if err != nil {
		return err
	}
	t.pieceBytes = minPiece
	stable, err := client.Locate(ctx, kadm.NewClient(cl), topic, slices.Collect(maps.Keys(asked)), client.Position{Kind: client.AtEnd}, true)
	if err != nil {
		return err
	}
	for _, p := range stable {
		var read piece
		for _, offset := range slices.Sorted(maps.Keys(asked[p.Partition])) {
			r := asked[p.Partition][offset]
			if offset >= p.End {
				r.Outcome = Pending
				continue
			}
			if offset >= read.next {
				read, err = t.read(ctx, p.Partition, offset, func(recordbatch.Batch, *recordbatch.Record, int64) bool { return true })
				if err != nil {
					return err
				}
			}
			r.Outcome = ""
			if slices.ContainsFunc(read.aborted, func(g Gap) bool { return g.From <= offset && offset < g.To }) {
				r.Outcome = Aborted
			}
		}
	}
	return nil
}
