package main

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/observe"
)

const (
	// maxLocalSegments is how far the producer may be ahead of the uploads.
	maxLocalSegments = 200
	// maxGrowth allows for the garbage collector.
	maxGrowth = 1.1
)

// measureMemory uploads segments of one record each, and compares the broker's largest resident memory
// in the second and the last tenth of them. The store is a directory, which takes small objects faster
// than MinIO does.
func (o *options) measureMemory(ctx context.Context) error {
	single := o.Options
	single.Command = launch.DefaultCommand + promptly
	return single.InPlace(name, func(place *launch.Place) error {
		dir, err := filepath.Abs(filepath.Join(place.Dir, "..", "store"))
		if err == nil {
			err = os.Mkdir(dir, 0o755)
		}
		if err != nil {
			return err
		}
		place.Command += " --override remote.log.storage.url=file://" + dir
		return withBrokers(ctx, []*launch.Place{place}, func(b broker) error {
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			err := b.create(ctx, topic, "remote.storage.enable", true, "segment.ms", 1, "local.retention.ms", 1, "retention.ms", -1)
			if err != nil {
				return err
			}
			memory, tenth := observe.WatchMemory(ctx, b.process.PID()), o.segments/10
			var largest [10]float64 // MiB
			for i := range largest {
				if err := b.addSegments(ctx, i*tenth, (i+1)*tenth); err != nil {
					return err
				}
				largest[i] = float64(max(memory.Now(), memory.Next())) / mib
			}
			o.report("memory", largest[9] <= maxGrowth*largest[1],
				"%.0f MiB with %d remote segments, and %.0f MiB with %d (target: at most 10 %% more)",
				largest[1], 2*tenth, largest[9], 10*tenth)
			return nil
		})
	})
}

// addSegments writes the offsets [from, to), each into its own segment, and waits until they are remote.
// It also reads an old offset now and then, so that the broker loads what describes its segment.
func (b broker) addSegments(ctx context.Context, from, to int) error {
	for offset := from; offset < to; offset++ {
		batch, err := newBatch(1, time.UnixMilli(int64(10*(offset+1)))) // more than segment.ms after the previous one
		if err != nil {
			return err
		}
		if err := b.write(topic, batch, 1); err != nil {
			return err
		}
		if next := int64(offset + 1); next%maxLocalSegments == 0 || offset+1 == to {
			if err := b.awaitOffload(ctx, topic, next); err != nil {
				return err
			}
			if _, err := b.read(topic, next/2, next/2+1, fetchBytes); err != nil {
				return err
			}
		}
	}
	return nil
}
