package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore/objstoretest"
	"kserver/protocol/recordbatch"
)

func TestLocalRecordsStayUntilTheyAreUploaded(t *testing.T) {
	w := newWorld(t)
	w.store.SetOutage(objstoretest.ErrInjected)
	b := w.broker(1).lead(0)
	want := b.segments(3)
	w.run(10 * time.Minute)
	expect(w, "local start during the outage", b.log().LocalLogStartOffset(), 0)
	status, _ := b.Status(first)
	expect(w, "status", status,
		Status{TopicPartition: status.TopicPartition, LagBytes: 6 * batchBytes, Lag: 10 * time.Minute, Failing: true, Serves: true})
	if calls := w.calls(); calls > 30 {
		t.Errorf("%d calls in ten minutes: there is no backoff", calls)
	}

	w.store.SetOutage(nil)
	w.run(maxBackoff + 2*interval)
	w.expectRemote(want)
	expect(w, "local start", b.log().LocalLogStartOffset(), 6)
	expect(w, "log start", b.log().LogStartOffset(), 0)
	status, _ = b.Status(first)
	expect(w, "status", status, Status{
		TopicPartition: status.TopicPartition, Known: true, RemoteBytes: 6 * batchBytes, RemoteSegments: 3, RemoteOnly: true, Serves: true,
	})
}

// Each call of a history with uploads and retention fails in each way. A late write arrives at once, or at the end.
func TestEveryCallMayFail(t *testing.T) {
	history := func(fault objstoretest.Fault, failing int, deliverAfter int) (calls int) {
		w := newWorld(t)
		w.config.RetentionBytes = 4 * batchBytes
		w.store.SetFaults(func(objstoretest.Op, string) objstoretest.Fault {
			if calls++; calls == failing {
				return fault
			} else if calls == failing+deliverAfter {
				w.store.DeliverLate()
			}
			return objstoretest.None
		})
		defer func() {
			if t.Failed() {
				t.Logf("fault %d in call %d, delivered %d calls later", fault, failing, deliverAfter)
			}
		}()
		b := w.broker(1).lead(0)
		var want []byte
		for range 4 {
			want = append(want, b.segments(1)...)
			w.run(3 * interval)
		}
		w.store.SetFaults(nil)
		w.store.DeliverLate()
		b.lead(1)
		w.run(sweepTime)
		w.expectRemote(want[4*batchBytes:])
		expect(w, "log start", b.log().LogStartOffset(), 4)
		expect(w, "leftovers", w.leftovers(), 0)
		return calls
	}
	for failing := range history(objstoretest.None, 0, 0) {
		history(objstoretest.FailBefore, failing+1, 0)
		history(objstoretest.FailAfter, failing+1, 0)
		for _, after := range []int{1, 2, 3, 1000} {
			history(objstoretest.Late, failing+1, after)
		}
	}
}

func TestFailedManifestWriteDoesNotRepeatTheUpload(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	w.run(interval)
	w.store.SetFaults(func(op objstoretest.Op, key string) objstoretest.Fault {
		if op != objstoretest.Put || key != first.ManifestKey() {
			return objstoretest.None
		}
		w.store.SetFaults(nil)
		return objstoretest.FailBefore
	})
	want := b.segments(1)
	w.run(sweepTime)
	w.expectRemote(want)
	expect(w, "uploads", b.Stats().UploadedSegments, 1)
	expect(w, "errors", b.Stats().Errors[OpUpload], 1)
}

func TestLocalDamageIsNotUploaded(t *testing.T) {
	for name, position := range map[string]int64{"record": 100, "base offset": 6, "length": 10} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			b := w.broker(1).lead(0)
			want := b.segments(2)
			f, err := b.disk.OpenReadWrite("/data/t-0/00000000000000000002.log", false)
			w.must(err)
			_, err = f.WriteAt([]byte{0x7f}, batchBytes+position)
			w.must(errors.Join(err, f.Close()))
			w.run(time.Minute)
			w.expectRemote(want[:2*batchBytes])
			w.expectLogged("before offset 4, which deletes all earlier records from the store too")
			expect(w, "local start", b.log().LocalLogStartOffset(), 2)
			expect(w, "failing", b.Stats().Partitions[0].Failing, true)
		})
	}
}

func TestChunksAreWholeBatches(t *testing.T) {
	var file []byte
	for i, size := range []int{1 << 20, 2 << 20, 2 << 20, 5 << 20, 10} {
		batch := batchOf(int64(100-i), size)
		batch.SetBaseOffset(int64(10 + i))
		file = append(file, batch...)
	}
	r, err := verifyRecords(context.Background(), io.NewSectionReader(bytes.NewReader(file), 0, int64(len(file))), 10, 15)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range r.chunks {
		got = append(got, fmt.Sprint(c.Base, c.Size>>20, c.MaxTimestamp, recordbatch.Batch(file[c.Position:]).BaseOffset()))
	}
	if want := []string{"10 3 100 10", "12 2 98 12", "13 5 97 13", "14 0 96 14"}; !slices.Equal(got, want) {
		t.Errorf("chunks %q, expected %q", got, want)
	}
	if body, err := io.ReadAll(io.NewSectionReader(r, 0, math.MaxInt32)); err != nil || !bytes.Equal(body, file) {
		t.Errorf("the body has %d bytes of %d: %v", len(body), len(file), err)
	}
	file[1000]++
	if _, err := r.ReadAt(make([]byte, 10), 0); !errors.As(err, new(*damageError)) {
		t.Errorf("the second read of a file that has changed: %v", err)
	}
}

func TestTimeLimitUploadsTheActiveSegment(t *testing.T) {
	w := newWorld(t)
	w.config.LocalRetentionBytes, w.tune = -1, func(c *Config) { c.TimeLimit = time.Minute }
	b := w.broker(1).lead(0)
	want := b.produce(0, 1, w.clock.Now().Add(time.Minute))
	w.run(58 * time.Second)
	want = append(want, b.produce(0, 1, w.clock.Now())...)
	w.expectRemote(nil)
	w.run(4 * time.Second)
	w.expectRemote(want)
	w.run(5 * time.Minute)
	expect(w, "segments", len(b.log().Segments()), 2)
}

func TestSettingsHoldUploadsBack(t *testing.T) {
	for _, c := range []struct {
		name             string
		settings         Settings
		atOnce, inMinute int64 // records uploaded of 6
	}{
		{"copy disabled", Settings{CopyDisabled: true}, 0, 0},
		{"no time lag", Settings{CopyLagBytes: 1 << 30}, 6, 6},
		{"time lag", Settings{CopyLagMs: 30_000, CopyLagBytes: -1}, 0, 6},
		{"local retention time", Settings{CopyLagMs: -1, CopyLagBytes: -1}, 0, 6},
		{"size lag", Settings{CopyLagMs: 1 << 30, CopyLagBytes: 2 * batchBytes}, 4, 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			w.settings, w.config.LocalRetentionMs, w.config.LocalRetentionBytes = c.settings, 50_000, -1
			w.settings.Enabled = true
			b := w.broker(1).lead(0)
			want := b.segments(3)
			w.run(2 * interval)
			w.expectRemote(want[:c.atOnce*batchBytes])
			w.run(time.Minute)
			w.expectRemote(want[:c.inMinute*batchBytes])
			expect(w, "lag", b.Stats().Partitions[0].Lag, 0)
			w.settings = Settings{Enabled: true}
			b.configure()
			w.run(2 * interval)
			w.expectRemote(want)
		})
	}
}

func TestPartitionsShareTheQuota(t *testing.T) {
	w := newWorld(t)
	w.tune = func(c *Config) { c.BytesPerSecond = 2 * batchBytes } // a segment each second
	b := w.broker(1).assign(1, 0, 3)
	for i := range 3 * 10 {
		b.produce(i/10, 2, w.clock.Now())
		w.must(b.partition(i / 10).Log().Seal())
	}
	w.run(13*time.Second - time.Millisecond)
	for _, p := range b.Stats().Partitions {
		if p.RemoteSegments < 3 || p.RemoteSegments > 4 {
			t.Errorf("partition %d has uploaded %d segments in 12 seconds", p.Partition, p.RemoteSegments)
		}
	}
	b.SetRate(math.MaxInt64)
	w.run(2 * interval)
	expect(w, "uploads without a quota", b.Stats().UploadedSegments, 30)
}

func TestBacklogDoesNotStarveOtherPartitions(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).assign(1, 0, 2)
	w.run(0)
	b.segments(20)
	b.produce(1, 1, w.clock.Now())
	w.must(b.partition(1).Log().Seal())
	other := manifest.Partition{TopicID: topicID, Index: 1}
	var before int
	w.store.SetFaults(func(_ objstoretest.Op, key string) objstoretest.Fault {
		if strings.HasPrefix(key, other.Prefix()) {
			before = w.manifest().Segments()
		}
		return objstoretest.None
	})
	b.assign(1, 1, 2) // both partitions are due at the same time
	w.run(interval)
	if before > 2 || b.Manifest(other).Empty() {
		t.Errorf("the second partition waited for %d uploads of the first", before)
	}
}

func TestIdlePartitionsMakeNoCalls(t *testing.T) {
	w := newWorld(t)
	w.config.RetentionMs = time.Hour.Milliseconds()
	leader, follower := w.broker(1).assign(1, 0, 50), w.broker(2).assign(1, 0, 50)
	follower.copy(leader.segments(manifest.PageSegments+manifest.MinTail), 2)
	w.run(sweepTime)
	expect(w, "pages", len(w.manifest().Pages), 1)
	calls := w.calls()
	w.run(2 * time.Minute)
	expect(w, "calls", w.calls(), calls)
}

func TestCloseWaitsForTheRunningStep(t *testing.T) {
	w := newWorld(t)
	b := w.broker(1).lead(0)
	b.segments(2)
	closed := false
	w.store.SetFaults(func(op objstoretest.Op, key string) objstoretest.Fault {
		if strings.HasSuffix(key, manifest.LogSuffix) {
			b.Close(func() { closed = true })
			expect(w, "closed during a step", closed, false)
		}
		return objstoretest.None
	})
	w.run(time.Minute)
	expect(w, "closed", closed, true)
	w.expectRemote(nil)
	expect(w, "errors", b.Stats().Errors, [operationCount]int64{})
}

// A segment is complete but unnamed for as long as its page cannot be written.
func TestSweepSparesTheUploadInProgress(t *testing.T) {
	w := newWorld(t)
	w.store.SetFaults(func(op objstoretest.Op, key string) objstoretest.Fault {
		if op == objstoretest.Put && strings.HasSuffix(key, manifest.PageSuffix) {
			return objstoretest.FailAfter
		}
		return objstoretest.None
	})
	want := w.broker(1).lead(0).segments(manifest.PageSegments + manifest.MinTail)
	w.run(time.Minute)
	w.store.SetFaults(nil)
	w.run(time.Minute)
	w.expectRemote(want)
	expect(w, "leftovers", w.leftovers(), 0)
}
