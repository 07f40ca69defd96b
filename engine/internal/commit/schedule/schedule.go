package schedule

import (
	"cmp"
	"slices"
	"time"
)

// Thread identifies an event loop by a positive number, or is Worker.
type Thread int

// Worker stands for the goroutines that may wait for the disk. The one that is woken, and begins rounds, is the committer's.
const Worker Thread = 0

// Queue describes the work that waits for the next round. The zero value means that there is none.
type Queue struct {
	MaxRounds   int  // how many rounds may run at once, including the next
	NeedsWorker bool // the next round is too large for a loop, or has steps that a loop cannot do
	Now         time.Time
}

// Effect is what the thread that has reported an event must do.
type Effect struct {
	Do     Action
	Thread Thread // to wake
}

// Action is the kind of an Effect.
type Action uint8

// The actions, and the events that follow them.
const (
	Nothing Action = iota
	Wake           // wake Effect.Thread; it reports Next, or Skipped
	Begin          // move the queue into a new round, and pack its frame; then Packed or Blocked
	Write          // start the write of the newest round's frame, and do not wait for it; then Completed or Refused
	Finish         // do the remaining steps of the oldest round; then Ended, or on a loop also Completed, Refused or Blocked
)

// RefusalBackoff is how long the loops get no new round after the kernel has refused an operation. Some file systems refuse all frames.
const RefusalBackoff = time.Second

// State is the state of one directory's rounds. The zero value has none.
type State struct {
	rounds    []round   // that have begun and not ended, oldest first; events name a round by its index
	requester Thread    // has last requested a round
	woken     []Thread  // the loops that will report Next or Skipped without another Wake
	refusedAt time.Time // of the last Refused
	excluded  bool      // from Exclude until Resume
}

type round struct {
	phase phase
	// async is set if the thread that has begun the round should not wait for its frame, and overlapped once it does not.
	async, overlapped bool
}

type phase uint8

const (
	active  phase = iota // packing, writing or finishing: a thread works on the round, or an operation of it is in flight
	paused               // any thread may finish it, once it is the oldest
	blocked              // the same, but only a worker may
)

// Requested reports that t has queued work.
func (s *State) Requested(t Thread, q Queue) Effect {
	s.requester = t
	return s.offer(q)
}

// Next reports that t is free. It must report Next again after a Begin or a Finish.
func (s *State) Next(t Thread, q Queue) Effect {
	s.answered(t)
	starter := s.starter(cmp.Or(t, s.requester), q) // a loop that is at work already saves the requester's wake-up
	switch {
	case s.mayFinish(t):
		return s.finish()
	case s.mayBegin(q) && t == starter:
		s.rounds = append(s.rounds, round{async: t != Worker || q.MaxRounds > 1})
		return Effect{Do: Begin}
	case s.mayFinish(Worker):
		return s.wake(Worker)
	}
	return s.offer(q)
}

// Skipped reports that a loop was woken, but cannot work on files now.
func (s *State) Skipped(loop Thread) Effect {
	s.answered(loop)
	if s.requester == loop {
		s.requester = Worker
	}
	return s.wake(Worker)
}

// Assist is Next for any other goroutine that may wait, such as one that has written a frame. It begins no round.
func (s *State) Assist(q Queue) Effect {
	if s.mayFinish(Worker) {
		return s.finish()
	}
	return s.offer(q)
}

// Packed reports that t has packed the newest round. onlyFrame says that one frame holds all of it.
func (s *State) Packed(t Thread, onlyFrame bool) Effect {
	newest := len(s.rounds) - 1
	if r := &s.rounds[newest]; onlyFrame && r.async {
		r.overlapped = true
		return Effect{Do: Write}
	}
	return s.pause(t, newest, paused)
}

// Blocked reports that a step of a round has returned ErrWouldBlock to t.
func (s *State) Blocked(t Thread, round int) Effect { return s.pause(t, round, blocked) }

// Completed reports the end of a round's write or syncs. t is the loop that has submitted them. After a goroutine's write it is
// Worker, and that goroutine reports Assist.
func (s *State) Completed(t Thread, round int) Effect {
	s.rounds[round].phase = paused
	if t == Worker {
		return Effect{}
	}
	return s.wake(t)
}

// Refused is Completed if the kernel has not run one of a loop's operations.
func (s *State) Refused(round int, now time.Time) Effect {
	s.rounds[round].phase, s.refusedAt = blocked, now
	return s.wake(Worker)
}

// Ended reports the end of the oldest round.
func (s *State) Ended() { s.rounds = slices.Delete(s.rounds, 0, 1) }

// Exclude lets no round begin until Resume.
func (s *State) Exclude() { s.excluded = true }

// Resume undoes Exclude.
func (s *State) Resume(q Queue) Effect {
	s.excluded = false
	return s.offer(q)
}

// Busy reports whether the oldest round is active, so that Assist would have nothing to finish yet.
func (s *State) Busy() bool { return len(s.rounds) > 0 && s.rounds[0].phase == active }

// pause stops t's work on a round, unless that is the oldest and t can go on.
func (s *State) pause(t Thread, round int, p phase) Effect {
	s.rounds[round].phase = p
	if round == 0 && s.mayFinish(t) {
		return s.finish()
	}
	return Effect{}
}

func (s *State) mayFinish(t Thread) bool {
	return len(s.rounds) > 0 && (s.rounds[0].phase == paused || (s.rounds[0].phase == blocked && t == Worker))
}

func (s *State) finish() Effect {
	s.rounds[0].phase = active
	return Effect{Do: Finish}
}

func (s *State) mayBegin(q Queue) bool {
	n := len(s.rounds)
	return !s.excluded && n < q.MaxRounds && (n == 0 || s.rounds[n-1].overlapped)
}

// starter returns the thread that should begin the next round: the preferred one, unless no loop may.
func (s *State) starter(preferred Thread, q Queue) Thread {
	backingOff := !s.refusedAt.IsZero() && q.Now.Sub(s.refusedAt) < RefusalBackoff
	if q.NeedsWorker || backingOff {
		return Worker
	}
	return preferred
}

// offer wakes the starter of the next round if that may begin. Otherwise whoever ends a running round gets here again.
func (s *State) offer(q Queue) Effect {
	if !s.mayBegin(q) {
		return Effect{}
	}
	return s.wake(s.starter(s.requester, q))
}

func (s *State) wake(t Thread) Effect {
	if t != Worker {
		if slices.Contains(s.woken, t) {
			return Effect{}
		}
		s.woken = append(s.woken, t)
	}
	return Effect{Wake, t}
}

func (s *State) answered(t Thread) {
	s.woken = slices.DeleteFunc(s.woken, func(loop Thread) bool { return loop == t })
}
