package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/integrity"
)

// consume reads a topic from offset 0 to its end with an ordinary consumer, and returns the number of
// records. It fails unless it gets each acknowledged record once and in order, and only records of the
// manifest's run. least holds an offset for each partition that its end must reach.
func consume(ctx context.Context, o *options, addrs []string, m *integrity.Manifest, least []int64) (int64, error) {
	client, err := kgo.NewClient(append(clientOptions(o, addrs), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	left := map[int32]int64{} // the end offsets of the partitions that are not read completely
	err = until(ctx, func() error {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, m.Topic)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		for p, want := range least {
			// A former leader may still answer, with an earlier offset.
			end, ok := ends.Lookup(m.Topic, int32(p))
			if !ok || end.Offset < want {
				return fmt.Errorf("partition %d ends at offset %d, but offset %d was acknowledged", p, end.Offset, want-1)
			}
			if end.Offset > 0 {
				left[int32(p)] = end.Offset
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	checker := integrity.NewChecker(m.Run)
	for client.AddConsumeTopics(m.Topic); err == nil && len(left) > 0; {
		fetches := client.PollFetches(ctx)
		err = fetches.Err()
		for r := range fetches.RecordsAll() {
			if err = errors.Join(err, checker.Observe(r.Partition, r.Offset, r.Value)); r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		}
	}
	if err != nil {
		return 0, fmt.Errorf("consume up to the offsets %v: %w", left, err)
	}
	r := checker.Report(m)
	if !r.OK() || r.Foreign > 0 || r.OffsetGaps > 0 {
		return 0, fmt.Errorf("a consumer finds %+v", r)
	}
	return r.Records, nil
}
