package remote

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// link is one direction of a network. When it is down, it loses what is written, and does not end.
type link struct {
	*io.PipeWriter
	down atomic.Bool
}

func (l *link) Write(b []byte) (int, error) {
	if l.down.Load() {
		return len(b), nil
	}
	return l.PipeWriter.Write(b)
}

func TestSilentWorkerIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 15 * time.Second
		fromWorker, workerOut := io.Pipe()
		fromCrew, crewOut := io.Pipe()
		toCrew := &link{PipeWriter: workerOut}
		crew, worker := NewConn[string](fromWorker, crewOut, timeout), NewConn[string](fromCrew, toCrew, timeout)
		defer func() {
			workerOut.Close()
			crewOut.Close()
			toCrew.down.Store(false)
			time.Sleep(2 * heartbeat) // the next heartbeat fails, which ends its goroutine
		}()

		time.Sleep(10 * timeout)
		worker.Send("result")
		if m, err := crew.Receive(t.Context()); m != "result" || err != nil || crew.Ended().Err() != nil {
			t.Fatalf("after a long time with only heartbeats: %q, %v", m, err)
		}

		toCrew.down.Store(true)
		time.Sleep(timeout - 2*heartbeat)
		if crew.Ended().Err() != nil {
			t.Fatal("the worker is lost before the timeout")
		}
		time.Sleep(3 * heartbeat)
		if crew.Ended().Err() == nil {
			t.Fatal("the worker is not lost after the timeout")
		}
		if _, err := crew.Receive(t.Context()); err == nil || !strings.Contains(err.Error(), "silent for 15s") {
			t.Errorf("the reason is %v", err)
		}
	})
}
