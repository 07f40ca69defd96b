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
		w.beginWithoutMembers()
		w.join()
		w.join()
		stays, unaware := w.members[0], w.members[1]
		w.runUntil("both members own a partition", func() bool { return len(stays.owns) == 1 && len(unaware.owns) == 1 })
		w.run(2*time.Second, nil)

		log := w.groupLog(consumerGroup)
		first := w.machine(log.state.Leader)
		others := w.brokersExcept(first)
		second, spare := others[0], others[1]
		spare.die(false)
		w.runUntil("the ISR shrinks", func() bool { return len(log.state.ISR) == 2 })
		w.net.Isolate(first.id)
		w.runUntil("the second coordinator is elected", func() bool { return log.state.Leader == second.id })
		w.run(2*sessionTimeout, nil)
		w.runUntil("it accepts a heartbeat", func() bool { return unaware.session.until > w.elapsed()+sessionTimeout-heartbeatPause })
		if !unaware.session.holds(w, consumerGroup, unaware.name) {
			w.failf("a removal counts before it is committed")
		}

		second.die(false)
		w.heal()
		w.net.Isolate(unaware.id)
		spare.start()
		w.runUntil("one member owns all partitions", func() bool { return len(stays.owns) == partitions })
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

// TestLateRevocation: the rebalance timeout runs while the coordinator cannot commit the revocation. The
// member is removed right after it has heard of it, although its session is fresh.
func TestLateRevocation(t *testing.T) {
	t.Parallel()
	r := simulate(Config{}, func(w *world) {
		w.beginWithoutMembers()
		w.join()
		late := w.members[0]
		w.runUntil("the member owns all partitions", func() bool { return len(late.owns) == partitions })
		w.run(2*time.Second, nil)

		for _, m := range w.brokersExcept(w.machine(w.groupLog(consumerGroup).state.Leader)) {
			w.net.Isolate(m.id)
		}
		w.join()
		w.run(rebalanceTimeout+time.Second, nil)
		w.heal()
		w.runUntil("the member hears of the revocation", func() bool { return len(late.owns) < partitions })
		w.net.Isolate(late.id)
		heard := late.session.sent
		w.runUntil("the other member owns all partitions", func() bool { return len(w.members[1].owns) == partitions })
		if len(late.owns) == 0 || w.elapsed() >= heard+sessionTimeout {
			w.failf("the rebalance timeout has not ended a fresh session")
		}
	})
	if r.Err != nil {
		t.Error(r.Err)
	}
}

// beginWithoutMembers starts a controller and three brokers, and creates the topic of the consumer group.
// Members that join will not leave.
func (w *world) beginWithoutMembers() {
	s := plainShape(3)
	s.Roles = layout(1, 0, 3)
	w.begin(s)
	w.createTopic(newTopic(topicName, partitions, 3))
	w.healing = true
}

func (w *world) brokersExcept(one *machine) []*machine {
	return slices.DeleteFunc(w.withRole(brokerRole), func(m *machine) bool { return m == one })
}

// runUntil stops at the first event after which done is true. It fails if there is none for a minute.
func (w *world) runUntil(what string, done func() bool) {
	if !w.run(time.Minute, done) {
		w.failf("timed out waiting until %s", what)
	}
}
