package sim

import (
	"slices"
	"testing"
	"time"
)

// TestCoordinatorReturns: a coordinator that is cut off expires its members, while its successor accepts
// their heartbeats. It is then elected from the ELR, which commits the removals. The partition of a member
// that has not heard of this yet goes to another member, and the check of the owners allows that.
func TestCoordinatorReturns(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		until := func(what string, done func() bool) {
			if !w.run(time.Minute, done) {
				w.failf("timed out waiting until %s", what)
			}
		}
		s := plainShape(3)
		s.Roles = layout(1, 0, 3)
		w.begin(s)
		w.consume(partition{topicName, 0}) // creates the topic
		w.healing = true                   // members do not leave
		w.join()
		w.join()
		stays, unaware := w.members[0], w.members[1]
		until("both members own a partition", func() bool { return len(stays.owns) == 1 && len(unaware.owns) == 1 })
		w.run(2*time.Second, nil)

		log := w.groupLog(consumerGroup)
		first := w.machine(log.state.Leader)
		others := slices.DeleteFunc(w.withRole(brokerRole), func(m *machine) bool { return m == first })
		second, spare := others[0], others[1]
		spare.die(false)
		until("the ISR shrinks", func() bool { return len(log.state.ISR) == 2 })
		w.net.Isolate(first.id)
		until("the second coordinator is elected", func() bool { return log.state.Leader == second.id })
		w.run(2*sessionTimeout, nil)
		until("it accepts a heartbeat", func() bool { return unaware.session.until > w.elapsed()+sessionTimeout-heartbeatPause })
		if !unaware.session.holds(w, consumerGroup, unaware.name) {
			w.failf("a removal counts before it is committed")
		}

		second.die(false)
		w.heal()
		w.net.Isolate(unaware.id)
		spare.start()
		until("one member owns all partitions", func() bool { return len(stays.owns) == partitions })
		if log.state.Leader != first.id || len(unaware.owns) == 0 || w.elapsed() >= unaware.session.until {
			w.failf("the first coordinator has not ended a session that the second one renewed")
		}
		if !stays.session.holds(w, consumerGroup, stays.name) {
			w.failf("a removal counts after the member has joined again")
		}
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
}
