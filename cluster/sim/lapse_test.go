package sim

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// killOthers kills the other brokers under writes with acks=1, and waits until the survivor has noticed.
func killOthers(w *world, survivor *machine) {
	w.produce(watched, false)
	w.run(time.Second, nil)
	for _, m := range w.brokersExcept(survivor) {
		m.die(false)
	}
	w.run(3*time.Second, nil)
}

func TestLastNodeRefusesBeforeAppending(t *testing.T) {
	t.Parallel()
	runStory(t, threeCombined, func(w *world, leader *machine) {
		killOthers(w, leader)
		log := leader.replicaOf(watched).Log()
		end := log.LogEndOffset()
		req := produceRequest(watched, w.batch(recordbatch.BuilderConfig{}, nil, []byte("refused")), nil)
		req.Acks = 1
		code := protocol.ErrorCode(w.call(leader.id, clientPort, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		if w.run(30*time.Second, nil); code != protocol.NotEnoughReplicas || log.LogEndOffset() != end {
			w.failf("a producer gets %s, and the log grows from %d to %d", code, end, log.LogEndOffset())
		}
		if code := w.fetchAtEnd(leader); code != protocol.None {
			w.failf("a consumer gets %s", code)
		}
		if !leader.Requests().Replicas.Lease().Lapsed() {
			w.failf("the metric shows no lapse")
		}
		p := w.produce(watched, false)
		w.brokersExcept(leader)[0].start()
		w.runUntil("writes continue", func() bool { return len(p.acked) > 0 && !leader.Requests().Replicas.Lease().Lapsed() })
	})
}

func TestLastNodeStopsPromptly(t *testing.T) {
	t.Parallel()
	runStory(t, threeCombined, func(w *world, leader *machine) {
		killOthers(w, leader)
		if w.stopInTurn(leader); leader.up() {
			w.failf("the shutdown waits for followers that are down")
		}
	})
}

func TestOnlyALongLapseIsLogged(t *testing.T) {
	t.Parallel()
	for want, story := range []func(*world, *machine){func(w *world, _ *machine) { w.controller().die(false) }, killOthers} {
		var log bytes.Buffer
		r := simulate(Config{Log: &log}, withLeader(threeCombined, func(w *world, leader *machine) {
			story(w, leader)
			w.run(10*time.Second, nil)
		}))
		if n := strings.Count(log.String(), "lease has lapsed"); r.Err != nil || n != want {
			t.Errorf("%d warnings, want %d: %v", n, want, r.Err)
		}
	}
}
