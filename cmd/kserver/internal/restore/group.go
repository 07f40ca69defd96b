package restore

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"

	"kserver/cluster/tier/backup"
	"kserver/protocol/operations"
)

// PrintOffsets prints the offsets that a group had at the recovery point, as the CSV that kserver group reset-offsets reads.
func (r *Restorer) PrintOffsets(ctx context.Context, out io.Writer, group string) error {
	m, err := r.loadMetadata(ctx)
	if err != nil {
		return err
	}
	stored := &storedOffsets{}
	if err := stored.loadPoint(ctx, r); err != nil || stored.damage != nil {
		return cmp.Or(err, stored.damage)
	}
	point := stored.points.Safe
	if point == nil {
		return errors.New("the bucket has no recovery point")
	}
	commits := slices.DeleteFunc(stored.safe, func(c backup.Commit) bool { return c.Group != group || c.Offset < 0 })
	slices.SortFunc(commits, func(a, b backup.Commit) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	var rows [][]string
	for _, c := range commits {
		t, exists := m.Image.Topic(c.Topic)
		if exists {
			_, exists = point.Topics[t.ID]
		}
		if exists {
			rows = append(rows, []string{c.Topic, fmt.Sprint(c.Partition), fmt.Sprint(c.Offset)})
		} else {
			r.Progress(fmt.Sprintf("Leaving out %s-%d: that topic has been deleted since.", c.Topic, c.Partition))
		}
	}
	if len(rows) == 0 {
		return fmt.Errorf("the recovery point of %s has no offsets of the group %s", operations.PointTime(point.Taken), group)
	}
	r.Progress(fmt.Sprintf("These are the offsets of %s.", operations.PointTime(point.Taken)))
	return csv.NewWriter(out).WriteAll(rows)
}
