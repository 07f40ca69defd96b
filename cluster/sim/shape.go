package sim

import (
	"math"
	"slices"
	"time"

	"kserver/cluster"
)

// role is process.roles of a node.
type role uint8

const (
	brokerRole role = 1 << iota
	controllerRole
	combined = brokerRole | controllerRole
)

func (r role) broker() bool     { return r&brokerRole != 0 }
func (r role) controller() bool { return r&controllerRole != 0 }

func (r role) String() string {
	return [...]string{brokerRole: "broker", controllerRole: "controller", combined: "broker,controller"}[r]
}

// shape describes a cluster at its first start.
type shape struct {
	// Roles holds the roles of nodes 1, 2 and so on. Controllers come first.
	Roles []role
	// Grows says that node 1 starts as the only voter, and that the operator adds the others.
	Grows bool
	// Racks is the number of racks; with 0, brokers have none.
	Racks int
	// Replicas and MinISR are the defaults of all topics. If Replicas is 0, neither is set.
	Replicas, MinISR int
	// Unsynced is the probability that a broker acknowledges records before it syncs them, like Kafka
	// by default. It never applies to a dedicated controller.
	Unsynced float64
	// Timeouts lists the timeout settings from which each node picks at random.
	Timeouts []timeouts
	// Latency is the longest one-way delay between two controllers.
	Latency time.Duration
	// Skews are the clock errors of the first nodes.
	Skews []time.Duration
	// Authorizer enables ACLs, and AllowEveryone is allow.everyone.if.no.acl.found.
	Authorizer, AllowEveryone bool
	// Compacts adds a compacted topic. Segments roll and tombstones expire within seconds, in
	// the internal topics too.
	Compacts bool
	// Snapshots makes nodes keep as little of the metadata log as they can.
	Snapshots bool
	// NearLimits starts producer epochs and sequence numbers just below their largest values.
	NearLimits bool
	Limits     cluster.Limits
	// TwoDirs gives each broker two log directories. They fail together.
	TwoDirs bool
	// JournalBytes is the size of the commit journal; 0 is none.
	JournalBytes int
	// JournalAway puts its frames in a directory of their own, on the same disk.
	JournalAway bool
	// Overlaps makes commit rounds overlap, as on a cloud volume (frames.go).
	Overlaps bool
	// TxnCheckMs is how often coordinators look for transactions that timed out or hang.
	TxnCheckMs int
	// Balances switches the balancer on, with delays of seconds. MaxMoves is its limit for each broker.
	Balances bool
	MaxMoves int
	// Fetchers is num.replica.fetchers. It is always set, because its default depends on the machine.
	Fetchers int
	// Tiered gives the cluster an object store, and makes the topics of the clients tiered.
	Tiered bool
	// Incidents gives each broker up to three disks of different sizes, and makes copies slow (incidents.go).
	// Tight makes the disks so small that producers can fill them.
	Incidents, Tight bool
	// LateRacks starts the brokers without broker.rack. They get it in a rolling restart.
	LateRacks bool
}

// founders is the number of voters at the first start.
func (sh *shape) founders() int {
	if sh.Grows {
		return 1
	}
	return len(slices.DeleteFunc(slices.Clone(sh.Roles), func(r role) bool { return !r.controller() }))
}

// timeouts are the settings, in ms, by which a node decides that another one has failed.
type timeouts struct{ Session, Heartbeat, Election, ReplicaLag int }

var (
	defaultTimeouts = timeouts{Session: 1200, Heartbeat: 400, Election: 600, ReplicaLag: 10_000}
	plainTimeouts   = timeouts{Session: 3000, Heartbeat: 500, Election: 600, ReplicaLag: 3000}
	kafkaTimeouts   = timeouts{Session: 9000, Heartbeat: 2000, Election: 1000, ReplicaLag: 30_000}
)

// maxVoters is the maximum number of controllers that a cluster starts with.
const maxVoters = 5

// plainShape returns a cluster for focused tests: three replicas, and the same settings on all nodes.
func plainShape(nodes int) shape {
	voters := min(nodes, maxVoters)
	return shape{
		Roles:    layout(0, voters, nodes-voters),
		Replicas: 3, MinISR: 2, Timeouts: []timeouts{plainTimeouts}, TxnCheckMs: 10_000, MaxMoves: 10, Fetchers: 1,
	}
}

// layout lists the roles for the given number of nodes of each kind.
func layout(controllers, both, brokers int) []role {
	return slices.Concat(slices.Repeat([]role{controllerRole}, controllers), slices.Repeat([]role{combined}, both),
		slices.Repeat([]role{brokerRole}, brokers))
}

// drawShape draws a cluster from the seed.
func (w *world) drawShape() shape {
	voters, brokers := pick(w, 1, 3, 3, 3, 5), pick(w, 1, 2, 3, 3, 3, 4, 4, 5, 5)
	most := min(voters, brokers)
	both := pick(w, 0, most, most, w.rand.IntN(most+1))
	s := shape{
		Roles:    layout(voters-both, both, brokers-both),
		Grows:    w.chance(0.2),
		Racks:    pick(w, 0, 0, 2, 3),
		Replicas: min(brokers, pick(w, 1, 2, 2, 3, 3, 3, 3, 4, 5)),
		Unsynced: pick(w, 0, 0, 0, 0.5, 1),
		Timeouts: pick(w, []timeouts{plainTimeouts}, []timeouts{defaultTimeouts}, []timeouts{kafkaTimeouts},
			[]timeouts{defaultTimeouts, plainTimeouts, kafkaTimeouts}),
		Latency:    pick[time.Duration](w, 0, 0, 0, 0, 20, 50, 200) * time.Millisecond,
		Authorizer: w.chance(0.3), AllowEveryone: w.chance(0.3),
		Compacts: w.chance(0.3), Snapshots: w.chance(0.3), NearLimits: w.chance(0.25),
		JournalBytes: pick(w, 0, 1<<20), // so small that its files are reused many times
		TxnCheckMs:   pick(w, 1000, 1000, 10_000),
		Balances:     w.chance(0.4), MaxMoves: pick(w, 1, 2, 10),
	}
	s.TwoDirs, s.JournalAway = w.chance(0.4), w.cfg.Seed%3 == 1
	s.Overlaps = s.JournalBytes > 0 && w.cfg.Seed%5 < 3
	if s.Balances && brokers > 2 { // leave the balancer a broker to move replicas to
		s.Replicas = min(s.Replicas, brokers-1)
	}
	s.MinISR = min(s.Replicas, pick(w, 1, 2, 2, 2, s.Replicas/2+1))
	if w.chance(0.2) {
		s.Skews = []time.Duration{30*time.Minute + w.upTo(time.Second), -30*time.Minute - w.upTo(time.Second)}
	}
	if w.chance(0.2) {
		s.Limits.CoordinatorQueue, s.Limits.ControllerQueue = 1+w.rand.IntN(3), 1+w.rand.IntN(3)
	}
	if s.NearLimits {
		// A leader epoch does not wrap, here or in Kafka, so a history must stay below the limit.
		s.Limits.FirstLeaderEpoch = pick[int32](w, math.MaxInt16-3, math.MaxUint16-3, math.MaxInt32-1000)
	}
	s.Fetchers = pick(w, 1, 1, 2, 4)
	s.Tiered = w.cfg.Tiered || w.cfg.Seed%4 == 1
	return s
}
