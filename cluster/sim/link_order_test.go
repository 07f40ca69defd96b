package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

// pipeline is an idempotent producer at the target, whose requests a test sends one by one.
type pipeline struct {
	*secondSite
	id int64
	// connection names the one that it uses.
	connection string
}

func forwardingSite() *secondSite {
	s := &secondSite{}
	s.prepare = func(_, _ *shape) { s.settings.Forward = []string{topicName} }
	return s
}

func (s *secondSite) newPipeline() *pipeline {
	p := &pipeline{secondSite: s, connection: "first"}
	s.target.expect("the producer gets no id", func() string {
		req := &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}
		r, _ := s.target.call(2, clientPort, req).(*kmsg.InitProducerIDResponse)
		if r != nil && r.ErrorCode == 0 {
			p.id = r.ProducerID
		}
		return unless(p.id != 0)
	})
	s.target.history.producerID(p.id)
	s.target.run(promptly, nil)
	return p
}

// expect sends a batch to the leader, and checks the response.
func (p *pipeline) expect(sequence int32, want protocol.ErrorCode) {
	w := p.target
	cfg := recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: p.id, BaseSequence: sequence}}
	req := produceRequest(p.read, w.batch(cfg, nil, fmt.Append(nil, "sequence ", sequence)), nil)
	req.TimeoutMillis = 20_000
	code, done := protocol.NetworkException, false
	w.operator.peers.Send(peer.Node{ID: w.leaderMachine(p.read).id, Port: clientPort}, p.connection, req, time.Minute,
		func(r kmsg.Response, _ error) {
			done = true
			if resp, ok := r.(*kmsg.ProduceResponse); ok {
				code = protocol.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode)
			}
		})
	w.run(2*time.Minute, func() bool { return done })
	if code != want {
		w.failf("sequence %d gets %s, expected %s", sequence, code, want)
	}
}

func TestFirstBatchStaysFirstAtAFailover(t *testing.T) {
	t.Parallel()
	for name, between := range map[string]func(*pipeline){
		"same connection": func(*pipeline) {},
		"new connection":  func(p *pipeline) { p.connection = "second" },
		"new leader":      func(p *pipeline) { p.restart(p.target.leaderMachine(p.read), 0) },
	} {
		t.Run(name, func(t *testing.T) {
			s := forwardingSite()
			s.run(t, func() {
				p := s.newPipeline()
				s.severAll()
				p.expect(0, protocol.RequestTimedOut)
				s.failOver()
				between(p)
				s.target.run(promptly, nil)
				p.expect(1, protocol.NotEnoughReplicas)
				p.expect(2, protocol.NotEnoughReplicas)
				for sequence := range int32(3) {
					p.expect(sequence, protocol.None)
				}
			})
		})
	}
}

// The second batch arrives while the mirror stops, so the link appends it.
func TestHeldBatchDoesNotOvertakeTheFirst(t *testing.T) {
	t.Parallel()
	s := forwardingSite()
	s.run(t, func() {
		p := s.newPipeline()
		s.severAll()
		p.expect(0, protocol.RequestTimedOut)
		p.connection = "second"
		s.alter(operations.AlterLink{Action: operations.LinkFailover})
		if state := s.stateOf(topicName); state != operations.MirrorStopping {
			s.target.failf("the mirror is %s", state)
		}
		p.expect(1, protocol.NotEnoughReplicas)
		p.expect(0, protocol.None)
		p.expect(1, protocol.None)
	})
}

// The source has accepted the first batch, which the cut loses. The second has failed on the same connection before.
func TestFirstBatchStaysFirstAfterAFailureOfTheSecond(t *testing.T) {
	t.Parallel()
	s := forwardingSite()
	s.run(t, func() {
		p := s.newPipeline()
		s.severAll()
		p.expect(1, protocol.RequestTimedOut)
		s.failOver()
		s.target.run(promptly, nil)
		p.expect(1, protocol.NotEnoughReplicas)
		p.expect(0, protocol.None)
		p.expect(1, protocol.None)
	})
}

// The retry of the first batch fails for a reason that has nothing to do with the link.
func TestFirstBatchStaysFirstIfItFailsAgain(t *testing.T) {
	t.Parallel()
	s := forwardingSite()
	s.run(t, func() {
		p := s.newPipeline()
		s.failOver()
		s.place(s.read, 2, 3)
		s.target.call(2, clientPort, alterTopic(topicName, "min.insync.replicas", "2"))
		p.expect(1, protocol.NotEnoughReplicas)
		follower := s.target.machine(2 + 3 - s.target.leaderMachine(s.read).id)
		follower.die(false)
		s.target.run(time.Minute, nil)
		p.expect(0, protocol.NotEnoughReplicas)
		follower.start()
		s.target.run(time.Minute, nil)
		p.expect(1, protocol.NotEnoughReplicas)
		p.expect(0, protocol.None)
		p.expect(1, protocol.None)
	})
}

// A log forgets idle producers. Such a producer has no earlier batch to send.
func TestForgottenProducerGoesOnAfterAFailover(t *testing.T) {
	t.Parallel()
	s := forwardingSite()
	s.run(t, func() {
		p := s.newPipeline()
		s.failOver()
		s.target.run(promptly, nil)
		p.expect(7, protocol.NotEnoughReplicas)
		p.expect(7, protocol.None)
		p.expect(8, protocol.None)
	})
}
