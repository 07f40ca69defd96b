package bucket

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/internal/clock"
)

const timeout = 30 * time.Second

// world is a store and the nodes that use it, in virtual time on the goroutine of the test.
type world struct {
	*testing.T
	clock *clock.Manual
	store *objstoretest.Store
	log   bytes.Buffer
	nodes int32
	// image is the metadata of the nodes that are opened next.
	image **metadata.MetadataImage
}

func newWorld(t *testing.T) *world {
	c := clock.NewManual(time.Unix(1_700_000_000, 0))
	return &world{T: t, clock: c, store: objstoretest.New(c.Now), image: new(metadata.NewImage("id"))}
}

// Post implements serial.Executor.
func (w *world) Post(f func()) { w.clock.AfterFunc(0, f) }

func (w *world) open(store objstore.Store) *Bucket {
	w.nodes++
	image := w.image
	b := New(Config{
		Image: func() *metadata.MetadataImage { return *image }, Registered: func() bool { return true }, Current: func() bool { return true },
		Report: func() {}, Random: rand.Reader,
		Store: store, NodeID: w.nodes, Timeout: timeout, Clock: w.clock, Executor: w, Logger: slog.New(slog.NewTextHandler(&w.log, nil)),
	})
	w.Cleanup(b.Close)
	return b
}

func (w *world) start(cluster string) *Bucket {
	b := w.open(w.store)
	b.Start(cluster)
	w.clock.Advance(0)
	return b
}

// expectWrites checks that a write and a deletion succeed or, if reason is not nil, are refused without being sent.
func (w *world) expectWrites(b *Bucket, reason error) {
	w.Helper()
	sent := func() int { return w.store.Calls(objstoretest.Put) + w.store.Calls(objstoretest.Delete) }
	before := sent()
	_, putErr := b.Put(w.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{})
	for _, err := range []error{putErr, b.Delete(w.Context(), "k")} {
		if !errors.Is(err, reason) || reason != nil && (!errors.Is(err, ErrNotWritable) || sent() != before) {
			w.Errorf("got %v after %d requests, want %v", err, sent()-before, reason)
		}
	}
}

// expectCause checks that only one cause was counted, and that the log has its advice once.
func (w *world) expectCause(b *Bucket, name string) {
	w.Helper()
	for i, count := range b.Stats().Errors {
		cause := Causes[i]
		if (count > 0) != (cause.Name == name) || count > 0 && strings.Count(w.log.String(), cause.Advice) != 1 {
			w.Errorf("%d errors of cause %s, want only %s; the log:\n%s", count, cause.Name, name, &w.log)
		}
	}
}

func TestContract(t *testing.T) {
	objstoretest.TestContract(t, func(t *testing.T) objstore.Store {
		w := newWorld(t)
		w.store = objstoretest.New(nil)
		b := w.start("A")
		w.store.Remove(ownerKey)
		w.store.Remove(idKey)
		return b
	})
}

func TestNoWritesBeforeTheCheck(t *testing.T) {
	w := newWorld(t)
	b := w.open(w.store)
	w.expectWrites(b, errUnchecked)
	b.Start("A")
	w.clock.Advance(0)
	w.expectWrites(b, nil)
	w.expectCause(b, "")
	if keys := strings.Join(w.store.Keys(""), " "); b.Generation() != 1 || keys != idKey+" "+ownerKey {
		t.Errorf("generation %d, objects: %s", b.Generation(), keys)
	}
}

func TestStoreFailsAtStart(t *testing.T) {
	for cause, err := range map[string]error{
		"denied": objstore.ErrDenied, "no_bucket": objstore.ErrNoBucket, "unavailable": objstoretest.ErrInjected,
	} {
		w := newWorld(t)
		w.store.SetOutage(err)
		b := w.start("A")
		w.clock.Advance(logInterval / 2)
		w.expectWrites(b, err)
		w.expectCause(b, cause)
		w.store.SetOutage(nil)
		w.clock.Advance(retryInterval)
		w.expectWrites(b, nil)
	}
}

// ignoring is a store that drops a part of each condition.
type ignoring struct {
	objstore.Store
	drop func(*objstore.Condition)
}

func (s ignoring) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	s.drop(&only)
	return s.Store.Put(ctx, key, body, size, only)
}

func TestIgnoredConditions(t *testing.T) {
	for header, drop := range map[string]func(*objstore.Condition){
		"If-None-Match": func(c *objstore.Condition) { c.Absent = false },
		"If-Match":      func(c *objstore.Condition) { c.Version = "" },
	} {
		w := newWorld(t)
		b := w.open(ignoring{w.store, drop})
		b.Start("A")
		w.clock.Advance(HeartbeatInterval)
		w.expectWrites(b, ErrIgnoresConditions)
		w.expectCause(b, "conditions_ignored")
		if keys := w.store.Keys(""); len(keys) > 0 || !strings.Contains(w.log.String(), "it ignored "+header) {
			t.Errorf("%s: objects %v, log:\n%s", header, keys, &w.log)
		}
	}
}

func TestTwoClustersOnOnePrefix(t *testing.T) {
	w := newWorld(t)
	first, second := w.start("A"), w.start("B")
	w.clock.Advance(3 * HeartbeatInterval)
	w.expectWrites(first, nil)
	w.expectWrites(second, ErrOtherOwner)
	w.expectCause(second, "other_owner")
	if _, _, err := ReadOwner(t.Context(), second); err != nil {
		t.Errorf("reading: %v", err)
	}
}

// The other cluster claims the empty store between this node's read and its write.
func TestClaimIsLost(t *testing.T) {
	w := newWorld(t)
	w.store.SetFaults(func(op objstoretest.Op, key string) objstoretest.Fault {
		if op == objstoretest.Put && key == ownerKey {
			w.store.SetFaults(nil)
			if _, err := WriteOwner(t.Context(), w.store, Owner{Cluster: "B", Generation: 1}, ""); err != nil {
				t.Error(err)
			}
		}
		return objstoretest.None
	})
	w.expectWrites(w.start("A"), ErrOtherOwner)
}

func (w *world) claimBucket(cluster string) {
	old, version, err := ReadOwner(w.Context(), w.store)
	if err == nil {
		_, err = WriteOwner(w.Context(), w.store, Owner{Cluster: cluster, Generation: old.Generation + 1}, version)
	}
	if err != nil {
		w.Fatal(err)
	}
}

func TestRestoreStopsTheOldCluster(t *testing.T) {
	for _, successor := range []string{"B", "A"} {
		w := newWorld(t)
		old := w.start("A")
		w.claimBucket(successor)
		restored := w.start(successor)
		w.clock.Advance(HeartbeatInterval)
		w.expectWrites(old, ErrOtherOwner)
		w.expectWrites(restored, nil)
		if old.Generation() != 1 || restored.Generation() != 2 {
			t.Errorf("generations %d and %d", old.Generation(), restored.Generation())
		}
	}
}

// A node that was cut off from the store, or frozen, may have been replaced meanwhile.
func TestLeaseEnds(t *testing.T) {
	w := newWorld(t)
	b := w.start("A")
	w.store.SetOutage(objstoretest.ErrInjected)
	w.clock.Advance(Lease - time.Second)
	if err := b.Writable(); err != nil {
		t.Errorf("within the lease: %v", err)
	}
	w.clock.Advance(time.Hour)
	w.store.SetOutage(nil)
	w.expectWrites(b, objstoretest.ErrInjected)
	w.clock.Advance(retryInterval)
	w.expectWrites(b, nil)
	w.clock.Pause(Lease)
	w.expectWrites(b, errUnchecked)
}

func TestDamagedOwner(t *testing.T) {
	w := newWorld(t)
	b := w.start("A")
	w.store.Truncate(ownerKey, 5)
	w.clock.Advance(HeartbeatInterval)
	w.expectWrites(b, ErrOtherOwner)
	w.store.Remove(ownerKey)
	w.clock.Advance(HeartbeatInterval)
	w.expectWrites(b, nil)
}

// The object keeps changing while any node runs, but not once for every node.
func TestHeartbeats(t *testing.T) {
	w := newWorld(t)
	var nodes []*Bucket
	for range 5 {
		nodes = append(nodes, w.start("A"))
		w.clock.Advance(time.Second)
	}
	for _, b := range nodes {
		puts := w.store.Calls(objstoretest.Put)
		for range 5 {
			before := w.store.Bytes(ownerKey)
			if w.clock.Advance(2 * HeartbeatInterval); bytes.Equal(before, w.store.Bytes(ownerKey)) {
				t.Fatal("no heartbeat in two intervals")
			}
		}
		if puts = w.store.Calls(objstoretest.Put) - puts; puts > 10 {
			t.Errorf("%d heartbeats in 10 intervals", puts)
		}
		b.Close()
	}
	if _, pending := w.clock.Due(); pending {
		t.Error("a timer is left after Close")
	}
}

// slow is a store whose uploads move step bytes in each second of virtual time.
type slow struct {
	objstore.Store
	clock *clock.Manual
	step  int64
}

func (s slow) Put(ctx context.Context, _ string, body io.ReaderAt, size int64, _ objstore.Condition) (string, error) {
	for offset := int64(0); offset < size && ctx.Err() == nil; offset += s.step {
		_, _ = body.ReadAt(make([]byte, s.step), offset)
		s.clock.Advance(time.Second)
	}
	return "v", ctx.Err()
}

func TestDeadlineFollowsProgress(t *testing.T) {
	data := make([]byte, 10*minProgress)
	for step, want := range map[int64]error{minProgress / 20: nil, minProgress / 40: ErrTimeout} {
		w := newWorld(t)
		b, began := w.open(slow{w.store, w.clock, step}), w.clock.Now()
		_, err := timed{b}.Put(t.Context(), "k", bytes.NewReader(data), int64(len(data)), objstore.Condition{})
		if took := w.clock.Now().Sub(began); !errors.Is(err, want) || (took == timeout) != (want != nil) {
			t.Errorf("at %d bytes per second: %v after %v", step, err, took)
		}
		if want != nil {
			w.expectCause(b, "timeout")
		}
	}
}

func TestCloseCancelsCalls(t *testing.T) {
	w := newWorld(t)
	b := w.start("A")
	w.store.SetFaults(func(objstoretest.Op, string) objstoretest.Fault {
		b.Close()
		return objstoretest.None
	})
	if _, err := b.List(t.Context(), "", "", 1); !errors.Is(err, context.Canceled) || len(b.calls) > 0 {
		t.Errorf("%v, %d calls in flight", err, len(b.calls))
	}
	w.expectCause(b, "")
}

func TestBrokenDownloadIsCounted(t *testing.T) {
	w := newWorld(t)
	b := w.start("A")
	w.store.SetFaults(func(objstoretest.Op, string) objstoretest.Fault { return objstoretest.FailAfter })
	if _, _, err := ReadOwner(t.Context(), b); !errors.Is(err, objstoretest.ErrInjected) || len(b.calls) > 0 {
		t.Errorf("%v, %d calls in flight", err, len(b.calls))
	}
	w.expectCause(b, "unavailable")
}
