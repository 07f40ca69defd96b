package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"kserver/cmd/kbench/integrity"
	"kserver/cmd/kbench/wire"
)

const (
	dialTimeout     = 10 * time.Second
	readTimeout     = 5 * time.Minute
	fetchBytes      = 16 << 20
	partitionBytes  = 1 << 20
	fetchMaxWaitMs  = 500
	maxEmptyAnswers = 20 // in a row, before the end offset is reached
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// readBack reads every partition from offset 0 to its end from each node, and verifies the records.
// All nodes must hold the same bytes.
func readBack(ctx context.Context, nodes []string, partitions int, m *integrity.Manifest, r *result) error {
	ends, err := endOffsets(ctx, nodes[0], partitions)
	if err != nil {
		return fmt.Errorf("read back: %w", err)
	}
	checker := integrity.NewChecker(m.Run)
	sums := make([]uint32, partitions)
	for i, addr := range nodes {
		see := func(p int32, batch []byte) error { return nil }
		if i == 0 {
			see = func(p int32, batch []byte) error {
				r.LogBytes += int64(len(batch))
				return wire.VisitRecords(batch, func(offset int64, value []byte) error { return checker.Observe(p, offset, value) })
			}
		}
		for p, end := range ends {
			sum, err := readPartition(ctx, addr, int32(p), end, see)
			if err != nil {
				return fmt.Errorf("read back: partition %d at %s: %w", p, addr, err)
			}
			if i == 0 {
				r.EndOffsets += end
				sums[p] = sum
			} else if sum != sums[p] {
				return fmt.Errorf("read back: the replicas of partition %d at %s and %s differ", p, addr, nodes[0])
			}
		}
	}
	r.Integrity = checker.Report(m)
	if i := &r.Integrity; i.Records+i.Foreign+i.Duplicate+i.Corrupt != r.EndOffsets {
		return fmt.Errorf("read back: end offsets add up to %d, but %d records were read",
			r.EndOffsets, i.Records+i.Foreign+i.Duplicate+i.Corrupt)
	}
	return nil
}

// endOffsets asks the partition leaders for their end offsets. Every partition must start at offset 0.
func endOffsets(ctx context.Context, addr string, partitions int) ([]int64, error) {
	var leaders map[int32]string
	err := withConn(ctx, addr, func(conn *wire.Conn) (err error) {
		leaders, err = conn.Leaders(topic)
		return err
	})
	if err != nil {
		return nil, err
	}
	ends := make([]int64, partitions)
	for p := range ends {
		err := withConn(ctx, leaders[int32(p)], func(conn *wire.Conn) error {
			asked := []int32{int32(p)}
			from, err := conn.Offsets(topic, asked, wire.EarliestOffset)
			if err != nil {
				return err
			}
			if from[int32(p)] != 0 {
				return fmt.Errorf("partition %d begins at offset %d, not 0", p, from[int32(p)])
			}
			to, err := conn.Offsets(topic, asked, wire.LatestOffset)
			ends[p] = to[int32(p)]
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return ends, nil
}

// withConn calls f with a new connection to addr, and then closes the connection.
func withConn(ctx context.Context, addr string, f func(*wire.Conn) error) error {
	conn, err := wire.Dial(ctx, addr, "killloop", dialTimeout)
	if err != nil {
		return err
	}
	return errors.Join(f(conn), conn.Close())
}

// readPartition calls see for every batch in one node's replica, and returns the checksum of all
// batches.
func readPartition(ctx context.Context, addr string, partition int32, end int64, see func(int32, []byte) error) (sum uint32, err error) {
	err = withConn(ctx, addr, func(conn *wire.Conn) error {
		if err := conn.SetDeadline(time.Now().Add(readTimeout)); err != nil {
			return err
		}
		writer, err := conn.NewFetchWriter(topic, wire.FetchOptions{MinBytes: 1, MaxBytes: fetchBytes, PartitionMaxBytes: partitionBytes, MaxWaitMs: fetchMaxWaitMs})
		if err != nil {
			return err
		}
		reader := conn.NewFetchReader()
		reader.OnBatch = func(p int32, batch []byte) error {
			sum = crc32.Update(sum, castagnoli, batch)
			return see(p, batch)
		}
		return readTo(ctx, writer, reader, partition, end)
	})
	return sum, err
}

// readTo fetches from offset 0 to end.
func readTo(ctx context.Context, writer *wire.FetchWriter, reader *wire.FetchReader, partition int32, end int64) error {
	empty := 0
	for next := int64(0); next < end; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := writer.Send(partition, []wire.FetchPosition{{Partition: partition, Offset: next}}); err != nil {
			return err
		}
		_, parts, err := reader.Next()
		if err != nil {
			return err
		}
		if len(parts) != 1 || parts[0].Err != nil {
			return fmt.Errorf("fetch at offset %d failed: %+v", next, parts)
		}
		if parts[0].Batches == 0 {
			if empty++; empty > maxEmptyAnswers {
				return fmt.Errorf("fetch at offset %d returned no records, although the end offset is %d", next, end)
			}
			continue
		}
		if parts[0].NextOffset <= next {
			return fmt.Errorf("fetch at offset %d made no progress: the response ends at offset %d", next, parts[0].NextOffset)
		}
		next, empty = parts[0].NextOffset, 0
	}
	return nil
}
