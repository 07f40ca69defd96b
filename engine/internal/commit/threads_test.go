package commit

import (
	"io"
	"syscall"
	"testing"
	"time"

	"kserver/diskpolicy"
	"kserver/engine/internal/commit/schedule"
	"kserver/internal/clock"
)

// testLoop is an event loop whose turns and completions the test runs.
type testLoop struct {
	skips    bool
	users    []func()
	inFlight []operation
}

type operation struct {
	run  func() error
	done func(ran bool, err error)
}

func (l *testLoop) UseFiles(work, skipped func(), _ bool) {
	if l.skips {
		work = skipped
	}
	l.users = append(l.users, work)
}

func (l *testLoop) Submit(file interface{ Fd() int }, data []byte, position int64, done func(bool, error)) {
	run := file.(interface{ Sync() error }).Sync
	if data != nil {
		run = func() error { _, err := file.(io.WriterAt).WriteAt(data, position); return err }
	}
	l.inFlight = append(l.inFlight, operation{run, done})
}

func (l *testLoop) turn() {
	for ; len(l.users) > 0; l.users = l.users[1:] {
		l.users[0]()
	}
}

// end ends the operations in flight, and does the turn that follows.
func (l *testLoop) end(how func(operation)) {
	ended := l.inFlight
	l.inFlight = nil
	for _, op := range ended {
		how(op)
	}
	l.turn()
}

func succeed(op operation) { op.done(true, op.run()) }

// appendOn appends to logs as a request on the loop does.
func (b *bench) appendOn(loop *testLoop, bytes int64, logs ...*testLog) {
	for _, l := range logs {
		b.write(bytes, l)
		b.Enqueue(&l.State)
	}
	b.request(loop)
	loop.turn()
}

func (b *bench) wantDurable(when string, want bool, logs ...*testLog) {
	b.t.Helper()
	for _, l := range logs {
		if got := l.End() == l.appends; got != want {
			b.t.Errorf("%s: %s is durable up to %d of %d", when, l.tp, l.End(), l.appends)
		}
	}
}

// eachKindOfRound runs a test with a round that writes a frame, and with one that syncs two segments.
func eachKindOfRound(t *testing.T, test func(b *bench, loop *testLoop, bytes int64)) {
	for name, bytes := range map[string]int64{"frame": 80, "syncs": 3 * diskpolicy.MinSyncBytes} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 2, 1<<20)
			b.must(b.Flush()) // the names of the segments are synced
			test(b, new(testLoop), bytes)
		})
	}
}

// No other thread has a part in the round. Appends on another loop wait for the next, which that loop does.
func TestLoopsCommitByThemselves(t *testing.T) {
	eachKindOfRound(t, func(b *bench, first *testLoop, bytes int64) {
		second := new(testLoop)
		b.appendOn(first, bytes, b.logs...)
		b.appendOn(second, bytes, b.logs[1])
		b.wantDurable("in flight", false, b.logs...)
		first.end(succeed)
		b.wantDurable("after the first round", true, b.logs[0])
		b.wantDurable("after the first round", false, b.logs[1])
		second.turn()
		first.end(succeed)
		second.end(succeed)
		b.wantDurable("after the second round", true, b.logs...)
	})
}

func TestCommitterDoesWhatALoopCannot(t *testing.T) {
	for name, hinder := range map[string]func(*bench, *testLoop){
		"busy log": func(b *bench, _ *testLoop) { b.logs[1].busy = true },
		"skips":    func(_ *bench, l *testLoop) { l.skips = true },
		"divided":  func(b *bench, _ *testLoop) { b.cfg.Threads = func(int) int { return 2 } },
	} {
		t.Run(name, func(t *testing.T) {
			eachKindOfRound(t, func(b *bench, loop *testLoop, bytes int64) {
				hinder(b, loop)
				b.appendOn(loop, bytes, b.logs...)
				b.wantDurable("before its step", false, b.logs...)
				b.Step()
				b.wantDurable("after its step", true, b.logs...)
			})
		})
	}
}

// What the kernel refuses is done in another way, and is not taken for durable.
func TestRefusedOperations(t *testing.T) {
	eachKindOfRound(t, func(b *bench, loop *testLoop, bytes int64) {
		b.appendOn(loop, bytes, b.logs...)
		loop.end(func(op operation) { op.done(false, nil) })
		b.wantDurable("refused", false, b.logs...)
		b.Step()
		b.wantDurable("done again", true, b.logs...)
		for _, backsOff := range []bool{true, false} {
			if b.appendOn(loop, bytes, b.logs...); (len(loop.inFlight) == 0) != backsOff {
				b.t.Errorf("%d operations in flight", len(loop.inFlight))
			}
			b.Step()
			b.dir.Clock.(*clock.Manual).Advance(schedule.RefusalBackoff + time.Millisecond)
		}
	})
}

func TestFailedOperationTakesTheDirectoryOffline(t *testing.T) {
	eachKindOfRound(t, func(b *bench, loop *testLoop, bytes int64) {
		b.appendOn(loop, bytes, b.logs...)
		loop.inFlight[0].run = func() error { return syscall.EIO }
		loop.end(succeed)
		if b.Step(); b.dir.Offline() == nil {
			b.t.Error("it is online")
		}
		b.wantDurable("failed", false, b.logs...)
	})
}

// A loop may end, or hang, between a completion and its next turn.
func TestExcludeFinishesALoopsRound(t *testing.T) {
	eachKindOfRound(t, func(b *bench, loop *testLoop, bytes int64) {
		b.appendOn(loop, bytes, b.logs...)
		for _, op := range loop.inFlight {
			succeed(op)
		}
		b.Exclude()()
		b.wantDurable("excluded", true, b.logs...)
	})
}
