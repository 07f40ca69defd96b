package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kserver/bench/internal/program"
)

// localDisk, as a row's file system, puts the data into the work directory.
const localDisk = ""

// row is a workload and the volumes that it runs on.
type row struct {
	name, about  string
	fileSystem   string
	nodes        int
	journal, tls bool
	run          workload
}

type workload func(ctx context.Context, c *cluster) ([]result, error)

const (
	smallBatches = "--driver raw --batch-records 16 --producers "
	keyed        = "--producers 8 --round-robin -r 20000"
	replicated   = "-r 5000" // the real client, which follows the leaders
)

var rows = []*row{
	{name: "a", about: "48 partitions, 8 producers, batches of 16 KiB, saturated", fileSystem: "xfs", nodes: 1,
		run: steady(48, smallBatches+"8")},
	{name: "a-many", about: "a, with 64 producers", fileSystem: "xfs", nodes: 1, run: steady(48, smallBatches+"64")},
	{name: "a-many-ext4", about: "a-many on ext4", fileSystem: "ext4", nodes: 1, run: steady(48, smallBatches+"64")},
	{name: "a-three", about: "a-many on three nodes with three replicas", fileSystem: "xfs", nodes: 3, run: steady(48, smallBatches+"64")},
	{name: "a-journal", about: "a, with the journal on a second volume", fileSystem: "xfs", nodes: 1, journal: true,
		run: steady(48, smallBatches+"8")},
	{name: "b", about: "a, with 6 partitions and 1 producer", fileSystem: "xfs", nodes: 1, run: steady(6, smallBatches+"1")},
	{name: "b-ext4", about: "b on ext4", fileSystem: "ext4", nodes: 1, run: steady(6, smallBatches+"1")},
	{name: "c", about: "20,000 records per second, spread over 1,000 partitions", fileSystem: "xfs", nodes: 1, run: steady(1000, keyed)},
	{name: "c-ext4", about: "c on ext4", fileSystem: "ext4", nodes: 1, run: steady(1000, keyed)},
	{name: "d", about: "c, with 100 partitions", fileSystem: "xfs", nodes: 1, run: steady(100, keyed)},
	{name: "d-ext4", about: "d on ext4", fileSystem: "ext4", nodes: 1, run: steady(100, keyed)},
	{name: "one-slow", about: "three nodes at 5 MB/s; then one volume takes 50 ms", fileSystem: "xfs", nodes: 3,
		run: oneDegrades(func(p *profile) { p.Latency = 50 * time.Millisecond })},
	{name: "one-narrow", about: "three nodes at 5 MB/s; then one volume carries 3 MiB/s", fileSystem: "xfs", nodes: 3,
		run: oneDegrades(func(p *profile) { p.MiB = 3 })},
	{name: "all-slow", about: "three nodes at 5 MB/s; all volumes take 10 ms", fileSystem: "xfs", nodes: 3, run: allSlow},
	{name: "mixed", about: "TLS and retention at 30% of the bandwidth; then also a consumer of a backlog", fileSystem: "xfs", nodes: 1,
		tls: true, run: mixed},
	{name: "local", about: "batches of 256 KiB on the disk of --work, beside fio", fileSystem: localDisk, nodes: 1, run: local},
}

// steady returns a workload with one constant load.
func steady(partitions int32, flags string) workload {
	return func(ctx context.Context, c *cluster) ([]result, error) {
		if err := c.createTopic(ctx, loadTopic, partitions, nil); err != nil {
			return nil, err
		}
		r, err := c.produce(ctx, flags, c.warmUp, c.duration, nil)
		return []result{r}, err
	}
}

const replicatedPartitions = 12

// oneDegrades measures a healthy cluster, and again from 15 seconds after the last node's volume has changed under load.
func oneDegrades(change func(*profile)) workload {
	const lead, reaction = 2 * time.Second, 15 * time.Second
	return func(ctx context.Context, c *cluster) ([]result, error) {
		results, err := steady(replicatedPartitions, replicated)(ctx, c)
		if err != nil {
			return nil, err
		}
		degraded, last := c.profile, c.volumes[len(c.volumes)-1]
		change(&degraded)
		after, err := c.produce(ctx, replicated, lead+reaction, c.duration, func(ctx context.Context) error {
			if err := errors.Join(program.Sleep(ctx, lead), last.set(degraded)); err != nil {
				return err
			}
			<-ctx.Done()
			return last.set(c.profile) // counting writes the page cache out
		})
		results[0].phase, after.phase = "before", "after 15 s"
		return append(results, after), err
	}
}

func allSlow(ctx context.Context, c *cluster) ([]result, error) {
	slow := c.profile
	slow.Latency = 10 * time.Millisecond
	for _, v := range c.volumes {
		if err := v.set(slow); err != nil {
			return nil, err
		}
	}
	return steady(replicatedPartitions, replicated)(ctx, c)
}

// mixed produces at 60% of what the journal alone can carry, which is half of the bandwidth, while retention deletes. In the
// second phase, a consumer reads a backlog from the volume, and starts again whenever it has finished.
func mixed(ctx context.Context, c *cluster) ([]result, error) {
	const partitions, backlog = 48, "backlog"
	bandwidth := c.profile.MiB * (1 << 20)
	retention := map[string]*string{"segment.bytes": new(fmt.Sprint(8 << 20)), "retention.bytes": new(fmt.Sprint(c.size() / 8 / partitions))}
	if err := errors.Join(c.createTopic(ctx, loadTopic, partitions, retention), c.createTopic(ctx, backlog, 4, nil)); err != nil {
		return nil, err
	}
	fill := time.Duration(float64(c.size()/4) / (0.8 * bandwidth) * float64(time.Second)) // a quarter of the volume
	if _, err := c.runKbench(ctx, "produce", backlog,
		fmt.Sprintf("--driver raw --batch-records 512 --warm-up 0s -r %.0f -d %s", 0.8*bandwidth/recordSize, fill)); err != nil {
		return nil, err
	}
	load := fmt.Sprintf("%s8 -r %.0f", smallBatches, 0.6*bandwidth/2/recordSize)
	alone, err := c.produce(ctx, load, c.warmUp, c.long/5, nil)
	if err != nil {
		return nil, err
	}
	var drains, rates float64
	with, err := c.produce(ctx, load, 0, c.long, func(ctx context.Context) error {
		for {
			if err := evict(c.dataDirs[0], backlog); err != nil {
				return err
			}
			read, err := c.runKbench(ctx, "consume", backlog, "--driver raw --at-end stop")
			if ctx.Err() != nil {
				return nil
			} else if err != nil {
				return err
			}
			drains, rates = drains+1, rates+read.BytesPerSecond
		}
	})
	alone.phase, with.phase, with.note = "alone", "backlog", "the backlog was never drained"
	if drains > 0 {
		with.note = fmt.Sprintf("drained %.0f times, at %.0f MB/s", drains, rates/drains/1e6)
	}
	return []result{alone, with}, err
}

// local is kept short, because it writes as fast as the disk allows.
func local(ctx context.Context, c *cluster) ([]result, error) {
	duration := min(c.duration, 10*time.Second)
	limit, err := syncedRate(ctx, c.dir, duration)
	if err != nil {
		return nil, err
	}
	if err := c.createTopic(ctx, loadTopic, 4, nil); err != nil {
		return nil, err
	}
	r, err := c.produce(ctx, "--driver raw --batch-records 256 --producers 4", min(c.warmUp, 3*time.Second), duration, nil)
	r.note = fmt.Sprintf("%.0f%% of fio's %.0f MB/s", 100*r.BytesPerSecond/limit, limit/1e6)
	return []result{r}, err
}
