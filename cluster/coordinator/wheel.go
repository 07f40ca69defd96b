package coordinator

import (
	"math/bits"
	"sync"
	"time"

	"kserver/internal/clock"
)

// The wheel has levels of 64 slots, and each slot spans the whole level below it. Five levels of 5
// ms ticks cover 62 days. A timer with a longer delay waits in the top level and is reinserted when
// the wheel reaches its slot.
const (
	wheelTick   = 5 * time.Millisecond
	wheelBits   = 6
	wheelSlots  = 1 << wheelBits
	wheelLevels = 5
)

// Wheel is a hierarchical timing wheel (Varghese and Lauck, 1987): After and Stop take constant
// time, however many timers are pending. The wheel uses one clock timer, set for the next occupied
// slot, and none while it is empty. Functions run sequentially, so they must be short. Precision is
// one tick of 5 ms, and a timer never fires early.
type Wheel struct {
	clock clock.Clock
	start time.Time // tick 0

	mu       sync.Mutex
	now      uint64                               // all earlier ticks have been processed
	slots    [wheelLevels][wheelSlots]*wheelTimer // doubly linked lists
	occupied [wheelLevels]uint64                  // bit per slot
	nextTick uint64                               // when the clock timer fires; the constant never if no timer is set
	stop     func()                               // cancels the clock timer
	serving  sync.Mutex                           // held while functions run; taken before mu
	closed   bool
}

// never is the value of nextTick while no clock timer is set.
const never = ^uint64(0)

// wheelTimer is one pending function, linked into its slot.
type wheelTimer struct {
	wheel       *Wheel
	due         uint64 // tick
	f           func() // nil once run or stopped; guarded by wheel.mu
	next, prev  *wheelTimer
	level, slot uint8
}

// NewWheel returns a wheel without timers.
func NewWheel(c clock.Clock) *Wheel { return &Wheel{clock: c, start: c.Now(), nextTick: never} }

// Close drops all pending timers. It waits for running timer functions, and must not be called from one.
func (w *Wheel) Close() {
	w.serving.Lock()
	defer w.serving.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.setTimer(never)
}

// After implements Timer.
func (w *Wheel) After(d time.Duration, f func()) Handle {
	// Round up and add a tick, so that the timer never fires early.
	due := uint64((w.clock.Now().Sub(w.start)+max(d, 0)+wheelTick-1)/wheelTick) + 1
	t := &wheelTimer{wheel: w, due: due, f: f}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		t.f = nil
		return t
	}
	w.place(t)
	if due < w.nextTick {
		w.setTimer(due)
	}
	return t
}

// Stop implements Handle.
func (t *wheelTimer) Stop() bool {
	w := t.wheel
	w.mu.Lock()
	defer w.mu.Unlock()
	if t.f == nil {
		return false
	}
	t.f = nil
	w.unlink(t)
	return true
}

// place links t into the slot for its remaining time; called with mu held.
func (w *Wheel) place(t *wheelTimer) {
	due := max(t.due, w.now)
	level := 0
	for level < wheelLevels-1 && (due>>(wheelBits*level))-(w.now>>(wheelBits*level)) >= wheelSlots {
		level++
	}
	at := due >> (wheelBits * level)
	if top := w.now>>(wheelBits*level) + wheelSlots - 1; at > top {
		at = top // beyond the wheel's range: reinserted when this slot is reached
	}
	t.level, t.slot = uint8(level), uint8(at%wheelSlots)
	head := &w.slots[t.level][t.slot]
	t.prev, t.next = nil, *head
	if t.next != nil {
		t.next.prev = t
	}
	*head = t
	w.occupied[t.level] |= 1 << t.slot
}

// unlink takes t out of its slot; called with mu held.
func (w *Wheel) unlink(t *wheelTimer) {
	if t.prev != nil {
		t.prev.next = t.next
	} else {
		w.slots[t.level][t.slot] = t.next
		if t.next == nil {
			w.occupied[t.level] &^= 1 << t.slot
		}
	}
	if t.next != nil {
		t.next.prev = t.prev
	}
	t.next, t.prev = nil, nil
}

// next returns the first tick at which a slot must be expired or cascaded, or never if the wheel is
// empty; called with mu held.
func (w *Wheel) next() uint64 {
	first := never
	for level := range wheelLevels {
		if w.occupied[level] == 0 {
			continue
		}
		shift := wheelBits * level
		cur := w.now >> shift
		// Distance from the current slot to the next occupied slot, with wraparound.
		rotated := bits.RotateLeft64(w.occupied[level], -int(cur%wheelSlots))
		at := (cur + uint64(bits.TrailingZeros64(rotated))) << shift
		first = min(first, max(at, w.now))
	}
	return first
}

// advance processes every tick up to and including to, and returns the functions that are due, in
// tick order; called with mu held.
func (w *Wheel) advance(to uint64) (due []func()) {
	for {
		tick := w.next()
		if tick > to {
			break
		}
		w.now = tick
		for level := wheelLevels - 1; level > 0; level-- {
			w.cascade(level)
		}
		due = w.expire(due)
		w.now = tick + 1
	}
	w.now = max(w.now, to+1)
	return due
}

// cascade moves the timers in the level's current slot to lower levels. That slot is empty unless
// the wheel has just reached it.
func (w *Wheel) cascade(level int) {
	slot := (w.now >> (wheelBits * level)) % wheelSlots
	t := w.slots[level][slot]
	w.slots[level][slot] = nil
	w.occupied[level] &^= 1 << slot
	for t != nil {
		next := t.next
		w.place(t)
		t = next
	}
}

// expire takes the timers of the current tick out of the lowest level.
func (w *Wheel) expire(due []func()) []func() {
	first := len(due)
	for {
		t := w.slots[0][w.now%wheelSlots]
		if t == nil {
			break
		}
		w.unlink(t)
		due = append(due, t.f)
		t.f = nil
	}
	// A slot is a stack: reverse it to run the timers in insertion order.
	for i, j := first, len(due)-1; i < j; i, j = i+1, j-1 {
		due[i], due[j] = due[j], due[i]
	}
	return due
}

// setTimer schedules serve for the given tick and cancels the previous clock timer; called with mu held.
func (w *Wheel) setTimer(tick uint64) {
	if w.stop != nil {
		w.stop()
		w.stop = nil
	}
	if w.nextTick = tick; tick != never {
		w.stop = w.clock.AfterFunc(w.start.Add(time.Duration(tick)*wheelTick).Sub(w.clock.Now()), w.serve)
	}
}

// serve runs the functions that are due.
func (w *Wheel) serve() {
	w.serving.Lock()
	defer w.serving.Unlock()
	for {
		w.mu.Lock()
		if w.closed {
			w.mu.Unlock()
			return
		}
		due := w.advance(uint64(w.clock.Now().Sub(w.start) / wheelTick))
		if len(due) == 0 {
			w.setTimer(w.next())
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
		for _, f := range due {
			f()
		}
	}
}
