package main

import (
	"context"
	"slices"
	"time"

	"kserver/bench/internal/launch"
)

// maxSlowdown allows for the noise of a quiet machine.
const maxSlowdown = 1.05

// workloads names the parts of a round.
var workloads = [...]string{"produce large batches", "fetch large batches", "produce single records", "fetch single records"}

// timings holds the times of all rounds, for each workload.
type timings [len(workloads)][]time.Duration

// measureNoStore runs the same workloads on the broker and on the baseline, in turns, and compares the medians.
func (o *options) measureNoStore(ctx context.Context) error {
	var times [2]timings
	binaries := [2]string{o.Binary, o.baseline}
	for i := range 2 * o.rounds {
		which := (i + i/2) % 2 // each goes first in every other round
		single := o.Options
		single.Command, single.Binary = launch.DefaultCommand, binaries[which]
		err := single.InPlace(name, func(place *launch.Place) error {
			return withBrokers(ctx, []*launch.Place{place}, func(b broker) error { return o.round(ctx, b, &times[which]) })
		})
		if err != nil {
			return err
		}
	}
	for i, workload := range workloads {
		now, before := slices.Sorted(slices.Values(times[0][i])), slices.Sorted(slices.Values(times[1][i]))
		median, last := o.rounds/2, o.rounds-1
		ratio := now[median].Seconds() / before[median].Seconds()
		o.report("no-store", ratio <= maxSlowdown, "%s: %.3f s, and the baseline %.3f s (%.3f to %.3f): %+.1f %% (target: at most 5)",
			workload, now[median].Seconds(), before[median].Seconds(), before[0].Seconds(), before[last].Seconds(), 100*(ratio-1))
	}
	return nil
}

// round runs each workload once.
func (o *options) round(ctx context.Context, b broker, times *timings) error {
	for i, load := range []struct {
		topic            string
		records, batches int
	}{{"large", largeRecords, o.roundMiB}, {"single", 1, o.records}} {
		if err := b.create(ctx, load.topic); err != nil {
			return err
		}
		batch, err := newBatch(load.records, time.Now())
		if err != nil {
			return err
		}
		began := time.Now()
		if err := b.write(load.topic, batch, load.batches); err != nil {
			return err
		}
		written := time.Now()
		if _, err := b.read(load.topic, 0, int64(load.records*load.batches), int32(len(batch.Bytes()))); err != nil {
			return err
		}
		times[2*i], times[2*i+1] = append(times[2*i], written.Sub(began)), append(times[2*i+1], time.Since(written))
	}
	return nil
}
