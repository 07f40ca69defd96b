package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	recordSize = 1024 // kbench's default
	loadTopic  = "load"
)

// flow is the part of kbench's result that the table shows.
type flow struct {
	BytesPerSecond float64 `json:"bytes_per_second"`
	TargetRate     float64 `json:"target_rate"`
	Failed, Unsent int64
	Latency        struct {
		P50 time.Duration `json:"p50_ns"`
		P99 time.Duration `json:"p99_ns"`
	}
}

// result is one line of the table.
type result struct {
	phase string
	flow
	// writtenPerByte and writesPerMB are what the devices did for the records of one replica; 0 if not measured.
	writtenPerByte, writesPerMB float64
	note                        string
}

// childCommand returns a command that does not outlive this program.
func childCommand(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// runKbench runs kbench produce or kbench consume on an existing topic. Failed records are a result, and not an error.
func (c *cluster) runKbench(ctx context.Context, command, topic, flags string) (flow, error) {
	file := filepath.Join(c.dir, command+".json")
	defer os.Remove(file)
	args := append([]string{command, "-t", topic, "-p", "0", "--json", file}, c.connect...)
	out, runErr := childCommand(ctx, c.kbench, append(args, strings.Fields(flags)...)...).CombinedOutput()
	var report struct{ Produce, Consume *flow }
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &report)
	}
	switch {
	case ctx.Err() != nil:
		return flow{}, ctx.Err()
	case report.Produce != nil && (runErr == nil || report.Produce.Failed+report.Produce.Unsent > 0):
		return *report.Produce, nil
	case report.Consume != nil && runErr == nil:
		return *report.Consume, nil
	}
	return flow{}, fmt.Errorf("kbench %s: %w\n%s", command, errors.Join(runErr, err), out)
}

// counters are the totals of the devices, and the records of loadTopic.
type counters struct{ writes, bytes, records int64 }

// count first writes the page cache out, so that postponed writes count too.
func (c *cluster) count(ctx context.Context) (sum counters, err error) {
	dirs := c.dataDirs
	if len(c.volumes) > len(dirs) {
		dirs = append(dirs[:len(dirs):len(dirs)], c.volumes[len(dirs)].dir)
	}
	for _, dir := range dirs {
		if _, err := output("sync", "--file-system", dir); err != nil {
			return sum, err
		}
		var stat unix.Stat_t
		if err := unix.Stat(dir, &stat); err != nil {
			return sum, err
		}
		text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
		if err != nil {
			return sum, fmt.Errorf("%s is not on a block device: %w", dir, err)
		}
		var other, writes, sectors int64 // see Documentation/block/stat.rst of Linux
		if _, err := fmt.Sscan(string(text), &other, &other, &other, &other, &writes, &other, &sectors); err != nil {
			return sum, err
		}
		sum.writes, sum.bytes = sum.writes+writes, sum.bytes+sectors*512
	}
	sum.records, err = c.records(ctx, loadTopic)
	return sum, err
}

// produce measures a load on loadTopic. beside, if not nil, runs next to it, with a context that ends with the load.
func (c *cluster) produce(ctx context.Context, flags string, warmUp, duration time.Duration, beside func(context.Context) error) (
	r result, err error,
) {
	before, err := c.count(ctx)
	if err != nil {
		return r, err
	}
	loading, stop := context.WithCancel(ctx)
	done := make(chan error, 1)
	if beside == nil {
		done <- nil
	} else {
		go func() { done <- beside(loading) }()
	}
	r.flow, err = c.runKbench(ctx, "produce", loadTopic, fmt.Sprint(flags, " --warm-up ", warmUp, " -d ", duration))
	stop()
	if err = errors.Join(err, <-done); err != nil {
		return r, err
	}
	after, err := c.count(ctx)
	if payload := float64((after.records - before.records) * recordSize * int64(len(c.dataDirs))); payload > 0 {
		r.writtenPerByte, r.writesPerMB = float64(after.bytes-before.bytes)/payload, float64(after.writes-before.writes)/payload*1e6
	}
	return r, err
}

// syncedRate returns what fio writes to a new file in dir, with as much in each sync as the local row has in flight.
func syncedRate(ctx context.Context, dir string, duration time.Duration) (bytesPerSecond float64, err error) {
	file := filepath.Join(dir, "fio")
	defer os.Remove(file)
	out, err := childCommand(ctx, "fio", "--name=synced", "--filename="+file, "--rw=write", "--bs=256k", "--fdatasync=20", "--size=1T",
		"--fallocate=none", "--thread", fmt.Sprintf("--runtime=%dms", duration.Milliseconds()), "--output-format=json").Output()
	if err != nil {
		return 0, fmt.Errorf("fio: %w", err)
	}
	var report struct {
		Jobs [1]struct {
			Write struct {
				Rate float64 `json:"bw_bytes"`
			}
		}
	}
	err = json.Unmarshal(out, &report)
	return report.Jobs[0].Write.Rate, err
}

// evict drops the segments of a topic from the page cache.
func evict(dataDir, topic string) error {
	segments, err := filepath.Glob(filepath.Join(dataDir, "data", topic+"-*", "*.log"))
	if len(segments) == 0 {
		return errors.Join(fmt.Errorf("topic %s has no segments", topic), err)
	}
	for _, name := range segments {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()); err != nil {
			return err
		}
	}
	return nil
}
