package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// rack is the node's broker.rack, or "".
func (m *machine) rack() string {
	if m.w.shape.Racks == 0 || m.rackless {
		return ""
	}
	return fmt.Sprint("rack", m.id%int32(m.w.shape.Racks))
}

// loseRack cuts the power of all brokers in a rack. They return together.
func (w *world) loseRack(m *machine) bool {
	if m.rack() == "" {
		return false
	}
	outage := w.upTo(maxOutage)
	for _, other := range w.withRole(brokerRole) {
		if other.rack() == m.rack() && other.up() {
			other.die(true)
			other.startIn(outage + w.upTo(time.Second))
		}
	}
	return true
}

// introduceRacks gives the brokers their racks in a rolling restart. The operator is slower than the balancer, which
// must not take the brokers that have no rack yet for one rack.
func (w *world) introduceRacks(*machine) bool {
	if !w.shape.LateRacks || w.racksIntroduced || w.procedure != "" {
		return false
	}
	w.racksIntroduced = true
	left, due := w.withRole(brokerRole), w.Now()
	return w.operate("introduce racks", func() bool {
		m := left[0]
		switch {
		case m.rackless && m.up() && !w.healing && w.Now().Before(due):
			w.operator.send(m.id, &protocol.DescribeStatusRequest{}, func(r kmsg.Response) { w.expectNoRackMoves(m, r) })
		case m.up():
			m.leave()
			m.afterStop = func() { m.rackless = false }
		default:
			m.rackless = false
		}
		if m.afterStop != nil || !m.rackless {
			left, due = left[1:], w.Now().Add(maxDown+w.upTo(2*untilMove))
		}
		return len(left) == 0
	})
}

// expectNoRackMoves checks a status from the time in which the broker m has no rack.
func (w *world) expectNoRackMoves(m *machine, status kmsg.Response) {
	for _, move := range w.statusIn(status).Moves.Items {
		if move.Reason == "spread over racks" && m.rackless && w.holdsReplicas(m) && w.checks.activeFor(m.id, untilHeal) {
			w.failf("the balancer spreads replicas over racks, although broker %d has no rack yet: %+v", m.id, move)
		}
	}
}

// crowded says why a partition is not spread over the racks of the active brokers, or returns "". It may be as
// crowded as the operator has pinned it, and racks mean nothing until all brokers have one.
func (w *world) crowded(known *committedLog) string {
	var active []int32
	for _, b := range w.checks.newest.Brokers() {
		if b.Rack == nil {
			return ""
		}
		if b.Active() {
			active = append(active, b.ID)
		}
	}
	want := min(len(known.state.Replicas), len(w.racksOf(active)))
	for _, target := range known.pinned {
		want = min(want, len(w.racksOf(target)))
	}
	if got := w.racksOf(known.state.Replicas); len(got) < want {
		return fmt.Sprintf("is only in %v of %v (the operator has pinned it to %v)", got, w.racksOf(active), known.pinned)
	}
	return ""
}

// racksOf lists the racks of brokers, each once.
func (w *world) racksOf(ids []int32) (racks []string) {
	for _, id := range ids {
		racks = append(racks, w.machine(id).rack())
	}
	slices.Sort(racks)
	return slices.Compact(racks)
}
