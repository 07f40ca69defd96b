package sim

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer/peertest"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	promises "kserver/internal/testkit/history"
)

// Config selects the history to simulate.
type Config struct {
	// Seed determines all random choices.
	Seed uint64
	// Faults is the number of faults to inject.
	Faults int
	// Tiered gives the cluster tiered storage. Otherwise every fourth seed has it.
	Tiered bool
	// Incidents selects the other family of histories (incidents.go). It has no tiered storage.
	Incidents bool
	// Linked selects the histories of two clusters and a link (link.go).
	Linked bool
	// Log receives the nodes' logs and the simulation's events. It may be nil.
	Log io.Writer
}

// Report is the result of a simulation.
type Report struct {
	// Err describes the violated guarantee, or is nil if all checks passed.
	Err error
	// Trace is a hash of the event times. It is equal for two runs with the same events at the same times.
	Trace uint64
	// Time is the virtual time that has passed.
	Time time.Duration
	Counts
}

// Counts holds the statistics of a simulation.
type Counts struct {
	Events, Elections int
	// Faults counts the injected faults, by name.
	Faults map[string]int
	// Excuses counts the histories that needed each excuse, by name.
	Excuses map[string]int
	// Pauses counts the operations that stopped between two steps while other events ran.
	Pauses int
	// Acked counts the values acknowledged with acks=all. Read counts the values read, once per reader.
	Acked, Read int
	// Commits counts the successful offset commits.
	Commits int
	// Moves counts the accepted reassignment requests.
	Moves int
	// BalancerMoves counts the moves with data that the balancer has started.
	BalancerMoves int
	// Transactions counts the commits that were confirmed to the client.
	Transactions int
	// Taken counts the records accepted by share group members.
	Taken int
	// Uploads counts the segments that manifests have named. RemoteReads counts the fetches that returned
	// records which a replica had deleted locally.
	Uploads, RemoteReads int
	// Deletions counts the directories with committed records that brokers have deleted. Audits counts the
	// reports of a healthy and balanced cluster that were verified. Unclean counts the unclean elections.
	Deletions, Audits, Unclean int
	// Losses is 1 if the faults exceeded what the cluster guarantees to survive, and client records
	// were lost.
	Losses int
}

// world holds the cluster and its whole environment. Only one goroutine uses it.
type world struct {
	cfg      Config
	rand     *rand.Rand
	clock    *clock.Manual
	began    time.Time
	net      *peertest.Network
	store    *store // nil without tiered storage
	shape    shape
	machines []*machine // by id, from 1
	pauses   pauses
	trace    uint64
	checks   checks
	history  history
	clients  []*client
	// The history of the transactional clients, and the read_committed consumers.
	promises promises.History
	readers  []*committedReader
	members  []*member
	joined   int // number of member ids used so far
	// The members of a streams group, and the offsets of its tasks.
	streamers   []*streamer
	streamed    map[partition]stored
	shared      map[int32]*shared
	counts      Counts
	transactors int
	operator    *admin
	procedure   string // the operator's current procedure; "" if none
	// dynamicQuorum says that nodes start with controller.quorum.bootstrap.servers in place of the voters.
	dynamicQuorum bool
	pace          time.Duration // the longest time between two requests of a client
	slowTxns      float64       // the probability that a transaction pauses after a write
	moving        bool          // a reassignment request is in flight
	healing       bool          // the faults have ended, and clients are finishing
	settled       bool          // admins send no requests for a while
	hushed        bool          // all clients except admins have stopped permanently
	// flipped is set from the flip of a byte on a disk until its repair. Reads may fail meanwhile.
	flipped bool
	incidents
	site
	// A focused test may set these: overrides are settings of all nodes, and wrapDisk observes a node's file system.
	overrides settings
	wrapDisk  func(vfs.FS) vfs.FS
	noTail    bool // see engine.Config.NoTail
	wary      bool // a client asks another broker after a Metadata request has failed, as real ones do
}

// finding is the panic value that carries a violated guarantee up to Run.
type finding struct{ error }

// failf fails the simulation with a violated guarantee.
func (w *world) failf(format string, args ...any) {
	panic(finding{fmt.Errorf("%s%w", w.label, fmt.Errorf(format, args...))})
}

func newWorld(cfg Config) *world {
	w := &world{cfg: cfg, pace: 100 * time.Millisecond, rand: rand.New(rand.NewPCG(cfg.Seed, 1)), began: time.Unix(1_700_000_000, 0), trace: 14695981039346656037}
	w.clock = clock.NewManual(w.began)
	w.net = peertest.NewNetwork(w, cfg.Seed)
	w.shared, w.streamed = map[int32]*shared{}, map[partition]stored{}
	w.checks, w.counts.Faults, w.counts.Excuses = newChecks(w), map[string]int{}, map[string]int{}
	w.history = history{w, map[partition]*partitionHistory{}, map[int64]bool{}}
	return w
}

// Now implements clock.Clock.
func (w *world) Now() time.Time { return w.clock.Now() }

// AfterFunc implements clock.Clock.
func (w *world) AfterFunc(d time.Duration, f func()) (stop func()) { return w.clock.AfterFunc(d, f) }

// mark adds n to the trace, as FNV-1a does.
func (w *world) mark(n uint64) {
	for range 8 {
		w.trace = (w.trace ^ n&0xff) * 1099511628211
		n >>= 8
	}
}

// elapsed returns the virtual time since the simulation started.
func (w *world) elapsed() time.Duration { return w.clock.Now().Sub(w.began) }

// run advances virtual time by d, or stops early and returns true when until is met. All events of the
// simulation run here.
func (w *world) run(d time.Duration, until func() bool) bool {
	for end := w.Now().Add(d); until == nil || !until(); {
		if !w.clock.Step(end) {
			return false
		}
		w.counts.Events++
		w.mark(uint64(w.elapsed()))
		w.checks.afterEvent()
		w.checks.bucket()
		if w.other != nil {
			w.other.checks.afterEvent()
			w.link.afterEvent()
		}
	}
	return true
}

// upTo returns a random duration in [0, d).
func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rand.Int64N(int64(d))) }

// chance is true with probability p.
func (w *world) chance(p float64) bool { return w.rand.Float64() < p }

// pick returns one of the choices at random.
func pick[T any](w *world, choices ...T) T { return choices[w.rand.IntN(len(choices))] }

// machine finds a node by its id.
func (w *world) machine(id int32) *machine { return w.machines[id-1] }

// withRole lists the nodes that have any of the roles, except for one that was removed.
func (w *world) withRole(r role) []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.retired || m.role&r == 0 })
}

// controller is the node that leads the quorum in the latest epoch, or nil.
func (w *world) controller() (leader *machine) {
	latest := int32(-1)
	for _, m := range w.machines {
		if !m.up() {
			continue
		}
		if s := m.Requests().Quorum(); s.Leader == m.id && s.Epoch > latest {
			leader, latest = m, s.Epoch
		}
	}
	return leader
}

// voters returns the voters according to the quorum leader, or nil if there is no leader.
func (w *world) voters() []quorum.MemberStatus {
	if c := w.controller(); c != nil {
		return c.Requests().Quorum().Voters
	}
	return nil
}

// note writes a line to the simulation's log.
func (w *world) note(format string, args ...any) {
	if w.cfg.Log != nil {
		fmt.Fprintf(w.cfg.Log, "%12v %s        %s\n", w.elapsed(), w.label, fmt.Sprintf(format, args...))
	}
}

// logger is the log of a node.
func (w *world) logger(node int32) *slog.Logger {
	if w.cfg.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(nodeLog{w, node}, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && (a.Key == slog.TimeKey || a.Key == slog.LevelKey) {
				return slog.Attr{}
			}
			return a
		},
	}))
}

// nodeLog prefixes each log line with the time and the node id.
type nodeLog struct {
	w    *world
	node int32
}

func (l nodeLog) Write(p []byte) (int, error) {
	line := strings.TrimPrefix(string(p), "msg=")
	_, err := fmt.Fprintf(l.w.cfg.Log, "%12v %snode %d: %s", l.w.elapsed(), l.w.label, l.node, line)
	return len(p), err
}

// Run simulates one history.
func Run(cfg Config) Report {
	if cfg.Linked {
		return simulate(cfg, (*world).liveLinked)
	}
	if cfg.Incidents {
		return simulate(cfg, (*world).liveThroughIncidents)
	}
	return simulate(cfg, (*world).live)
}

// simulate runs a scenario until it ends or a check fails.
func simulate(cfg Config, story func(*world)) (r Report) {
	w := newWorld(cfg)
	defer w.pauses.stop()
	defer func() {
		if p := recover(); p != nil {
			f := asFinding(p)
			r.Err = fmt.Errorf("seed %d after %v: %w", cfg.Seed, w.elapsed(), f.error)
			w.note("FOUND %v", f.error)
		}
		for _, m := range w.machines {
			m.countBalancerMoves()
		}
		r.Trace, r.Time, r.Counts = w.trace, w.elapsed(), w.counts
	}()
	story(w)
	return r
}
