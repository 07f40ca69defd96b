package controller

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"kserver/cluster/control/elect"
	"kserver/cluster/control/evidence"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// kafkaRule is what Kafka's controller would know after the same changes of the ISR (KIP-966).
type kafkaRule struct {
	elr        []int32 // a broker leaves it when it starts without a clean shutdown
	lastLeader int32
}

// candidates returns the replicas that Kafka elects when the ISR is empty.
func (k kafkaRule) candidates() []int32 {
	if len(k.elr) == 0 {
		return []int32{k.lastLeader}
	}
	return k.elr
}

// checkChange follows one change of the partition, and checks its safety.
func (o *orders) checkChange(change *metadata.PartitionChangeRecord) {
	next := *o.state
	if change.ISR != nil {
		o.kafka.elr, next.ISR = idset.Without(slices.Concat(next.ISR, o.kafka.elr), change.ISR...), change.ISR
		if len(next.ISR) >= o.minISR || o.noELR {
			o.kafka.elr = nil
		}
	}
	if change.Leader != nil {
		next.Leader = *change.Leader
	}
	if next.Leader != o.state.Leader && next.Leader != metadata.NoLeader {
		o.checkElection(next.Leader)
		if !slices.Contains(o.state.ISR, next.Leader) && change.ELR != nil && len(change.ELR) == 0 {
			o.kafka.elr = nil // the election is unclean, or the ELR is of no use
		}
		o.kafka.lastLeader, o.acked = next.Leader, min(o.acked, o.nodes[next.Leader].end)
		for _, id := range o.replicas {
			o.nodes[id].end = min(o.nodes[id].end, o.nodes[next.Leader].end)
		}
	}
	for _, id := range o.replicas {
		if o.runs(id) && slices.Contains(change.ISR, id) {
			o.nodes[id].unclean, o.nodes[id].undrained = false, false
		}
		// A change that follows the broker's own registration is no excuse: the note is there to prevent it.
		o.nodes[id].ledAlone = o.nodes[id].ledAlone && next.Leader == metadata.NoLeader &&
			(o.state.Leader == id || o.nodes[id].stop == isStarting || o.runs(id))
	}
	o.state = &next
}

// checkElection checks rules 1 to 3 for a new leader.
func (o *orders) checkElection(leader int32) {
	end, last := o.nodes[leader].end, o.nodes[o.kafka.lastLeader]
	lacksOnlyOwn := o.nodes[leader].ledAlone && end >= o.nodes[leader].notedEnd // what it has committed alone
	alive := last.stop == "" || last.stop == isCut
	switch {
	case o.state.Leader != metadata.NoLeader && alive && o.now.Before(last.leaseEnd) && last.handover == 0:
		o.fail("a leader is replaced during its lease")
	case end < min(o.acked, last.end) && (last.stop == "" || last.stop == stopsCleanly && !last.unclean) && end >= o.committed:
		o.fail("the leader lacks records with acks=1, although their leader runs or has shut down")
	case end < min(o.acked, last.end) && last.stop == isStarting && o.state.Leader == metadata.NoLeader:
		o.fail("the leader lacks records with acks=1, although their leader has registered")
	case end >= o.committed:
	case lacksOnlyOwn && o.nodes[leader].startedClean: // an old copy that has shut down before its comparison
	case end < o.longestOf(o.up()):
		o.fail("the leader lacks committed records that a running replica has")
	case lacksOnlyOwn:
	case end < o.longestOf(o.replicas) && o.oldCopies < 2: // two old copies after crashes look exactly like a power failure
		o.fail("the leader lacks committed records that a stopped replica has")
	}
	o.lost = o.lost || end < o.committed
}

// checkWait checks liveness: the partition has a reason to be without a leader, and an unclean election ends that.
func (o *orders) checkWait() {
	running := o.up()
	topic, _ := o.draft.Topic("t")
	runsOrIsBehind := func(id int32) bool { return o.runs(id) || o.provenBehind(id, running) }
	switch wait := o.newPlan().Why(topic, 0); {
	case len(running) == 0:
		return
	case len(running) == len(o.replicas) && o.emptied < o.minISR:
		o.fail("no leader, although all replicas run")
	case o.emptied == 0 && len(idset.Select(o.replicas, runsOrIsBehind)) == len(o.replicas):
		o.fail("no leader, although all replicas that are down are known to be behind")
	case len(running) == 2 && (o.blackout == atOnce || o.blackout == inTurn && o.minISR > 1):
		o.fail("no leader, although two complete replicas are back after a power failure")
	case wait.Reason == "" || slices.ContainsFunc(wait.Brokers, o.runs):
		o.fail("the reason for the wait is missing, or names a broker that has answered")
	}
	for _, id := range o.kafka.candidates() {
		if !o.runs(id) || o.lacksAcked(id) {
			continue
		}
		if exception := o.exception(id); exception != "" {
			o.exceptions[exception]++
		} else {
			o.fail("no leader, although Kafka would elect a complete replica")
		}
	}
	defer o.save()()
	longest := o.longestOf(running)
	o.committed, o.acked = 0, 0 // the operator gives them up
	o.ElectLeaders(time.Minute, ElectUnclean, nil, func(Outcomes) {})
	o.answerAll()
	if leader := o.state.Leader; leader == metadata.NoLeader || o.nodes[leader].end < longest {
		o.fail("an unclean election does not take the longest log")
	}
}

// exception returns the entry of cluster/LEADERSHIP.md that allows a wait although Kafka would elect a replica, or "".
func (o *orders) exception(id int32) string {
	switch n := o.nodes[id]; {
	case n.undrained:
		return "a missed drain"
	case !n.unclean || n.ledAlone || len(o.up()) == len(o.replicas):
		return ""
	case n.note == nil:
		return "no note"
	}
	return "an outdated note"
}

// checkPlanning checks that planning changes nothing, whatever the intent.
func (o *orders) checkPlanning() {
	topic, _ := o.draft.Topic("t")
	plan := func() []any {
		p := o.newPlan()
		preferred, _ := p.Preferred(topic, 0)
		unclean, _ := p.Unclean(topic, 0)
		return []any{
			preferred, unclean, p.ReconcileAll(), p.Restarted(2, elect.MaybeLost, nil), p.BeginReassignment(topic, 0, []int32{3}),
			p.Why(topic, 0), p.Drains, p.Questions, p.Heartbeats, p.Lost, p.Witnesses, p.Undecided,
		}
	}
	before, known := o.key(), o.evidence.Clone()
	if !reflect.DeepEqual(plan(), plan()) || o.key() != before || !sameEvidence(known, o.evidence) {
		o.fail("planning has an effect")
	}
}

// sameEvidence compares what two trackers know of the brokers, and would ask them.
func sameEvidence(a, b *evidence.Tracker) bool {
	return !slices.ContainsFunc(trio, func(id int32) bool {
		return !reflect.DeepEqual(a.Broker(id), b.Broker(id)) || !slices.Equal(a.QuestionsFor(id), b.QuestionsFor(id))
	})
}

// fail reports the first history with each problem.
func (o *orders) fail(problem string) {
	if !o.failed[problem] {
		o.failed[problem] = true
		o.t.Errorf("%s: %s\n%+v", problem, strings.Join(o.history, ", "), *o.state)
	}
}
