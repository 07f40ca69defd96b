package partlog

import (
	"cmp"
	"fmt"
	"math"
	"sync/atomic"

	"kserver/engine/internal/place"
	"kserver/internal/planted"
)

// fence restricts the changes of a replicated log to one role (leader or follower) in the current leader
// epoch. A change prepared before a leadership change is rejected, so no race in the caller can add a
// record that the partition's leader does not have, or remove one that it has acknowledged.
//
// The value is the epoch plus 1, negated for a follower; 0 is unfenced. A single integer saves memory
// when there are thousands of logs.
type fence struct{ value atomic.Int32 }

// rejectAll is the value of a fence that admits no change: a follower in an epoch that no leader reaches.
const rejectAll = -math.MaxInt32

type fenceRole int8

const (
	unfenced  fenceRole = iota // not replicated: the metadata log, or a log opened by a tool
	leading                    // accepts AppendAsLeader
	following                  // accepts AppendAsFollower
)

func (r fenceRole) String() string {
	return [...]string{"not replicated", "the leader", "a follower"}[r]
}

func (f *fence) get() (role fenceRole, epoch int32) {
	switch v := f.value.Load(); {
	case v > 0:
		return leading, v - 1
	case v < 0:
		return following, -v - 1
	}
	return unfenced, -1
}

// Lead makes the log accept only the changes of the leader of the given epoch. Any change of an earlier role or epoch
// has finished when Lead returns, unless FencePending is true. It does not load the log.
func (l *Log) Lead(epoch int32) { l.setFence(epoch + 1) }

// Follow is Lead for a follower. Call AwaitChanges before fetching.
func (l *Log) Follow(epoch int32) { l.setFence(-epoch - 1) }

func (l *Log) setFence(value int32) {
	if l.fence.value.Swap(value) == value || !l.isLoaded() || l.appendMu.wasFree() {
		return
	}
	d := l.dir()
	if deferred, _ := d.ChangeOrDefer(func() error { l.AwaitChanges(); return nil }); deferred {
		l.pendingFences.Add(1)
		_, _ = d.ChangeOrDefer(func() error { l.pendingFences.Add(-1); return nil })
	}
}

// FencePending reports whether a change of an earlier role or epoch hangs on the disk, and may still move the log's offsets.
func (l *Log) FencePending() bool { return l.pendingFences.Load() > 0 }

// AwaitChanges waits for a change that may have seen an earlier fence.
func (l *Log) AwaitChanges() {
	if !l.isLoaded() { // no change is running, and a load could hold the lock for a long time
		return
	}
	l.appendMu.LockFast(place.OnWorker)
	defer l.appendMu.Unlock()
}

// A Writer changes a log in one role and leader epoch. A replicated log can be truncated, restarted or
// marked in no other way. Each method passes the log's fence under the log's lock, and fails with
// ErrFencedEpoch once the log has another role or epoch.
type Writer struct {
	log   *Log
	role  fenceRole
	epoch int32
}

// AsFollower returns the Writer for a follower of the leader of epoch.
func (l *Log) AsFollower(epoch int32) Writer { return Writer{l, following, epoch} }

// AsLeader returns the Writer for the leader of epoch.
func (l *Log) AsLeader(epoch int32) Writer { return Writer{l, leading, epoch} }

// Unreplicated returns the Writer for a log on which neither Lead nor Follow has been called.
func (l *Log) Unreplicated() Writer { return Writer{l, unfenced, -1} }

// Err returns ErrFencedEpoch if the writer's role or epoch has ended.
func (w Writer) Err() error {
	if w.role == following && planted.Is(planted.LateFollower) {
		return nil
	}
	return w.checkFence()
}

// checkFence rejects a change whose role or epoch is not the current one. The answer holds while appendMu is held.
func (w Writer) checkFence() error {
	l := w.log
	now, current := l.fence.get()
	if now == unfenced && w.role != unfenced {
		if latest := l.epochs.latest(); w.epoch < latest {
			return fmt.Errorf("%w: %s: change in leader epoch %d after records of epoch %d", ErrFencedEpoch, l.tp, w.epoch, latest)
		}
		return nil
	}
	if now != w.role || current != w.epoch {
		return fmt.Errorf("%w: %s: change as %s in leader epoch %d, but the log is %s in epoch %d",
			ErrFencedEpoch, l.tp, w.role, w.epoch, now, current)
	}
	return nil
}

// locked calls change with appendMu held, if the log is usable and its fence admits w.
func (w Writer) locked(change func() error) error {
	w.log.appendMu.Lock()
	defer w.log.appendMu.Unlock()
	if err := cmp.Or(w.log.usableLocked(), w.Err()); err != nil {
		return err
	}
	return change()
}
