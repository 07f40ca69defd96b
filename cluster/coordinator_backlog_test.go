//go:build e2e

package cluster

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"

	"kserver/cluster/coordinator"
	"kserver/cluster/coordinator/backend"
	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// backlogRig is the storage of a coordinator on a new topic. The first append to each partition creates its
// segment, and so waits for a worker, which runs when the test says so.
type backlogRig struct {
	t       *testing.T
	disk    *vfs.Fault
	storage *backend.Storage
	tasks   []func()
}

func newBacklogRig(t *testing.T) *backlogRig {
	r := &backlogRig{t: t, disk: vfs.NewFault(vfs.NewMem())}
	b := serveOn(t, r.disk, "/data")
	t.Cleanup(func() { stopBroker(t, b) })
	createTopic(t, client(t, b), "t", 1, nil)
	r.storage = &backend.Storage{Replicas: b.replicas, Topic: "t", Do: func(_ int64, run func()) { r.tasks = append(r.tasks, run) }}
	r.replay()
	return r
}

func (r *backlogRig) append(value string) (first int64, done chan error, err error) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(1, nil, []byte(value))
	b.Append(1, nil, nil)
	batch, err := b.Build()
	if err != nil {
		r.t.Fatal(err)
	}
	defer clear(batch) // Storage keeps no reference
	done = make(chan error, 1)
	first, err = r.storage.Append(0, 0, batch, func(err error) { done <- err })
	return first, done, err
}

func (r *backlogRig) mustAppend(value string, want int64) chan error {
	r.t.Helper()
	first, done, err := r.append(value)
	if err != nil || first != want {
		r.t.Fatalf("offset %d, want %d: %v", first, want, err)
	}
	return done
}

func (r *backlogRig) work() {
	for ; len(r.tasks) > 0; r.tasks = r.tasks[1:] {
		r.tasks[0]()
	}
}

// replay returns the offset and the first value of each batch.
func (r *backlogRig) replay() (got []string) {
	r.t.Helper()
	err := r.storage.Replay(0, func(b recordbatch.Batch) error {
		for record, err := range b.Records(0) {
			got = append(got, fmt.Sprintf("%d %s", b.BaseOffset(), record.Value))
			return err
		}
		return nil
	}, func(error) {})
	if err != nil {
		r.t.Fatal(err)
	}
	return got
}

func TestCoordinatorBacklogKeepsOffsetsAndOrder(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t)
	waits := []chan error{r.mustAppend("a", 0), r.mustAppend("b", 2)}
	if len(r.tasks) != 1 || len(waits[0]) > 0 {
		t.Fatalf("%d tasks, %d results", len(r.tasks), len(waits[0]))
	}
	r.work()
	for _, done := range append(waits, r.mustAppend("c", 4)) {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if got := r.replay(); !slices.Equal(got, []string{"0 a", "2 b", "4 c"}) || len(r.tasks) > 0 {
		t.Errorf("the log has %q, and %d tasks are left", got, len(r.tasks))
	}
}

// The state includes the lost batch, so nothing more is appended until it is loaded again. The error must cause that load.
func TestCoordinatorBacklogFailsAsAWhole(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t)
	waits := []chan error{r.mustAppend("a", 0), r.mustAppend("b", 2)}
	r.disk.AddRule(vfs.Rule{Glob: "/data/t-0/*.log", Err: syscall.EMFILE})
	r.work()
	r.disk.ClearRules()
	_, _, later := r.append("c")
	for _, err := range []error{<-waits[0], <-waits[1], later} {
		if coordinator.AppendError(err) != protocol.CoordinatorNotAvailable {
			t.Errorf("got %v", err)
		}
	}
	r.replay()
	r.mustAppend("d", 0)
	r.work()
	if got := r.replay(); !slices.Equal(got, []string{"0 d"}) {
		t.Errorf("the log has %q", got)
	}
}

func TestCoordinatorBacklogNamesAFencedMarker(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t)
	results := [2]chan error{make(chan error, 1), make(chan error, 1)}
	for i, epoch := range []int16{5, 4} {
		marker, err := recordbatch.NewTxnMarker(1, 7, epoch, recordbatch.TxnMarker{})
		if err == nil {
			_, err = r.storage.Append(0, 0, marker, func(err error) { results[i] <- err })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r.work()
	if err := <-results[0]; err != nil {
		t.Errorf("the first marker: %v", err)
	}
	if err := <-results[1]; !errors.Is(err, coordinator.ErrFencedLate) || coordinator.AppendError(err) != protocol.CoordinatorNotAvailable {
		t.Errorf("the fenced marker: %v, want ErrFencedLate and COORDINATOR_NOT_AVAILABLE", err)
	}
}

// A new state would not know of a batch that reached the log after its load.
func TestCoordinatorBacklogEndsWithItsState(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t)
	done := r.mustAppend("old", 0)
	r.replay()
	r.mustAppend("new", 0)
	r.work()
	if got, err := r.replay(), <-done; err == nil || !slices.Equal(got, []string{"0 new"}) {
		t.Errorf("the log has %q, and the old batch got %v", got, err)
	}
}

func TestCoordinatorBacklogIsBounded(t *testing.T) {
	t.Parallel()
	r := newBacklogRig(t)
	for n := 0; ; n++ {
		if _, _, err := r.append(string(make([]byte, 1_000_000))); coordinator.AppendError(err) == protocol.CoordinatorNotAvailable {
			break
		} else if err != nil || n > 40 {
			t.Fatalf("batch %d: %v", n, err)
		}
	}
	r.work()
	if _, _, err := r.append("x"); err != nil {
		t.Errorf("after the backlog: %v", err)
	}
}
