package balancer

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/metadata"
)

const (
	// catchUpLimit is how long after its start a broker that is not in sync pauses the balancer.
	catchUpLimit = 15 * time.Minute
	// sizesLimit is how long after its start a broker that has not reported sizes pauses the balancer.
	sizesLimit = 15 * time.Second
)

// presence is what the balancer knows about a broker that is registered or has replicas.
type presence struct {
	condition
	// since is when the condition began, or when this controller became active.
	since time.Time
	// gone is set when the broker has been down for balancer.heal.delay.ms, until it is up again.
	gone bool
}

// condition is the state of a broker. Each change starts the balancer's delays again.
type condition struct {
	registered bool
	up         bool  // it may lead, and its disks work
	epoch      int64 // 0 unless it is up, so that a broker that fails at every start counts as down
	dirs       int   // its log directories that are online; 0 unless it is up
	state      metadata.NodeState
}

// situation is the input of a plan, apart from the partitions and their sizes. It is immutable.
type situation struct {
	settings configs.Balancer
	// enabled is true if the balancer may move replicas for any reason. once is true if it is enabled until
	// the cluster is balanced. Otherwise it only empties draining brokers.
	enabled, once bool
	// spread is true if the balancer copies replicas to spread each topic.
	spread  bool
	brokers []planner.Broker // by id, without disks
	down    []int32
	// dirs counts the online log directories of each of brokers, so that the failure of one outdates the plan.
	dirs []int
	// disksLost lists the brokers whose offline log directories have had their time to return.
	disksLost []int32
	closed    []dirID // the sorted keys of Balancer.closed
	sized     bool    // all active brokers have reported their sizes
	// unmeasured lists the brokers whose first report of sizes is due. A move might fill a disk until then.
	unmeasured []int32
}

func (s *situation) equal(other *situation) bool { return reflect.DeepEqual(s, other) }

// stateOf returns the state of a broker for the planner.
func (s *situation) stateOf(id int32) planner.State {
	at, found := slices.BinarySearchFunc(s.brokers, id, func(b planner.Broker, id int32) int { return int(b.ID) - int(id) })
	if !found {
		return planner.Closed
	}
	return s.brokers[at].State
}

// lost reports whether a broker is down and is not waited for.
func (s *situation) lost(id int32) bool {
	state := s.stateOf(id)
	return state == planner.Gone && s.enabled || state == planner.Draining && slices.Contains(s.down, id)
}

// lostReplica reports whether a broker's replica of a partition is offline and is not waited for.
func (s *situation) lostReplica(image *metadata.MetadataImage, p *metadata.Partition, id int32) bool {
	return s.lost(id) || s.enabled && slices.Contains(s.disksLost, id) && onFailedDisk(image, p, slices.Index(p.Replicas, id))
}

// urgent reports whether a move starts at once, without waiting for the cluster to be calm.
func (s *situation) urgent(reason planner.Reason) bool {
	return reason == planner.BrokerDraining || s.enabled && evacuates(reason)
}

// observeBrokers updates Balancer.brokers, Balancer.situation and Balancer.pause. Its cost depends only
// on the number of brokers.
func (b *Balancer) observeBrokers() {
	image, now := b.cfg.Draft(), b.cfg.Now()
	notes := image.BalancerNotes()
	s := situation{settings: b.cfg.Settings(), once: notes.Has(noteOnce), sized: true}
	s.spread = s.once || notes.Has(noteSpread)
	s.enabled = image.HasOwnFeatures() &&
		(s.once || s.settings.Enable == "true" || s.settings.Enable == "auto" && notes.Has(noteOnByDefault))

	ids := b.updatePresence()
	outage, affected := b.outage(image)
	s.closed = slices.SortedFunc(maps.Keys(b.closed), func(a, b dirID) int {
		return cmp.Or(cmp.Compare(a.broker, b.broker), bytes.Compare(a.id[:], b.id[:]))
	})
	for _, id := range ids {
		p, broker := b.brokers[id], planner.Broker{ID: id, Rack: rackOf(image, id)}
		if affected[id] {
			p.since = now // the brokers get the full delay after the outage, too
		}
		if !p.up && !p.gone && b.holdsReplicas(id) && p.overdue(now, &s.settings) {
			b.cfg.Logger.Warn("broker is gone: its replicas are due to be created again on other brokers",
				"broker", id, "balancer.enable", s.enabled)
			p.gone = true
		}
		if p.up && b.plan != nil && b.plan.failedDisks[id] && p.overdue(now, &s.settings) {
			s.disksLost = append(s.disksLost, id)
		}
		if p.up && b.cfg.Evidence.Usage()[id] == nil && now.Sub(p.since) < sizesLimit && len(ids) > 1 {
			s.unmeasured = append(s.unmeasured, id)
		}
		registration, _ := image.Broker(id)
		switch {
		case p.state == metadata.NodeDraining:
			broker.State = planner.Draining
		case p.state != metadata.NodeInService:
		case p.gone && s.settings.HealDelay >= 0:
			broker.State = planner.Gone
		case p.up && b.cfg.TakesReplicas(registration):
			broker.State = planner.Active
			s.sized = s.sized && (b.cfg.Evidence.Usage()[id] != nil || len(ids) == 1)
		}
		if s.brokers, s.dirs = append(s.brokers, broker), append(s.dirs, p.dirs); !p.up {
			s.down = append(s.down, id)
		}
	}
	b.situation = s
	b.pause = b.pauseReason(outage)
}

// updatePresence updates Balancer.brokers, and returns its sorted ids.
func (b *Balancer) updatePresence() []int32 {
	image, now := b.cfg.Draft(), b.cfg.Now()
	conditions := map[int32]condition{}
	if b.plan != nil {
		for id := range b.plan.holders {
			conditions[id] = condition{state: image.NodeState(id)}
		}
	}
	for _, broker := range image.Brokers() {
		stalled := b.cfg.Evidence.Broker(broker.ID).Dirs().Stalled.Any()
		is := condition{registered: true, up: broker.Active() && !stalled, state: image.NodeState(broker.ID)}
		if is.up {
			is.epoch, is.dirs = broker.Epoch, len(broker.LogDirs)
		}
		conditions[broker.ID] = is
	}
	maps.DeleteFunc(b.brokers, func(id int32, _ *presence) bool { _, ok := conditions[id]; return !ok })
	for id, is := range conditions {
		p := b.brokers[id]
		if p == nil {
			p = &presence{gone: image.BalancerNotes().Has(metadata.GoneNote(id))}
			b.brokers[id] = p
		}
		if p.since.IsZero() || p.condition != is {
			p.condition, p.since, b.calmSince = is, now, now
		}
		p.gone = p.gone && !is.up && is.state != metadata.NodeInMaintenance
	}
	return slices.Sorted(maps.Keys(b.brokers))
}

// overdue reports whether a broker that is down, or its failed disk, has had its time to return. An operator who
// has unregistered a broker does not expect it back.
func (p *presence) overdue(now time.Time, settings *configs.Balancer) bool {
	delay := settings.HealDelay
	if !p.registered {
		delay = min(delay, settings.Delay)
	}
	return p.state == metadata.NodeInService && delay >= 0 && now.Sub(p.since) >= delay
}

// holdsReplicas reports whether a broker had replicas when the last plan was made.
func (b *Balancer) holdsReplicas(id int32) bool { return b.plan != nil && b.plan.holders[id] }

func rackOf(image *metadata.MetadataImage, id int32) string {
	if b, ok := image.Broker(id); ok && b.Rack != nil {
		return *b.Rack
	}
	return ""
}

// outage finds the brokers that are more likely down for a common cause than for lost disks: at least two, which
// are at least half of the cluster or all of a rack. The remaining brokers could hardly take their replicas
// anyway. what describes the outage, or is "" if there is none.
func (b *Balancer) outage(image *metadata.MetadataImage) (what string, affected map[int32]bool) {
	type tally struct{ up, down int }
	var all tally
	racks := map[string]tally{}
	for id, p := range b.brokers {
		rack := racks[rackOf(image, id)]
		switch {
		case p.up:
			all.up, rack.up = all.up+1, rack.up+1
		case !p.registered || p.gone || !b.holdsReplicas(id):
		case p.state == metadata.NodeInService:
			all.down, rack.down = all.down+1, rack.down+1
		case p.state == metadata.NodeInMaintenance:
			rack.down++
		}
		racks[rackOf(image, id)] = rack
	}
	affected = map[int32]bool{}
	for _, id := range slices.Sorted(maps.Keys(b.brokers)) {
		switch rack := rackOf(image, id); {
		case b.brokers[id].up:
		case all.down >= 2 && all.down >= all.up:
			what, affected[id] = "At least half of the brokers are down.", true
		case rack != "" && racks[rack].down >= 2 && racks[rack].up == 0:
			what, affected[id] = fmt.Sprintf("All brokers of rack %s are down.", rack), true
		}
	}
	return what, affected
}

// pauseReason says why the cluster must not be evened out now, or returns "". Urgent moves do not wait for
// these reasons.
func (b *Balancer) pauseReason(outage string) string {
	now := b.cfg.Now()
	if outage != "" {
		return outage + " That looks like an outage, so their replicas stay where they are."
	}
	for _, broker := range b.situation.brokers {
		id, p := broker.ID, b.brokers[broker.ID]
		switch age := now.Sub(p.since); {
		case broker.State == planner.Gone || broker.State == planner.Draining:
		case slices.Contains(b.situation.unmeasured, id):
			return fmt.Sprintf("Broker %d has not reported the sizes of its replicas yet.", id)
		case !b.holdsReplicas(id):
		case p.state == metadata.NodeInMaintenance:
			return fmt.Sprintf("Broker %d is in maintenance.", id)
		case !p.up && b.cfg.Evidence.Broker(id).Dirs().PartlyStalled():
			return fmt.Sprintf("Broker %d has a stalled disk. It counts as down, because it could not delete the replicas there.", id)
		case !p.up && p.registered && b.situation.settings.HealDelay >= 0:
			return fmt.Sprintf("Broker %d is down. Its replicas are created again on other brokers if it stays down for %v.",
				id, b.situation.settings.HealDelay)
		case !p.up:
			return fmt.Sprintf("Broker %d is down.", id)
		case b.plan.failedDisks[id] && b.situation.settings.HealDelay < 0:
			return fmt.Sprintf("Broker %d has replicas in an offline log directory.", id)
		case b.plan.failedDisks[id] && !slices.Contains(b.situation.disksLost, id):
			return fmt.Sprintf("Broker %d has replicas in an offline log directory. They are created again if it stays offline for %v.",
				id, b.situation.settings.HealDelay)
		case b.plan.lagging[id] && age < catchUpLimit && b.cfg.Evidence.Slow().Has(id):
			return fmt.Sprintf("Broker %d is far slower than the others.", id)
		case b.plan.lagging[id] && age < catchUpLimit:
			return fmt.Sprintf("Broker %d is catching up.", id)
		}
	}
	if b.plan != nil && len(b.plan.manual) > 0 {
		return "Reassignments that the balancer did not start are in progress."
	}
	return ""
}

// delayLeft returns how much longer the cluster must be calm before the balancer evens it out.
func (b *Balancer) delayLeft() time.Duration {
	if !b.situation.once {
		return max(0, b.situation.settings.Delay-b.cfg.Now().Sub(b.calmSince))
	}
	return 0
}
