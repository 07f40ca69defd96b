package takeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
	"kserver/internal/serial"
	"kserver/protocol"
)

// Setting is the key with which the operator allows the takeover.
const Setting = "controller.takeover.enable"

// State is a standby's view of Kafka's quorum.
type State struct {
	// Voters is sorted by id.
	Voters []quorum.Member
	// SnapshotEpoch is as in Stored.
	SnapshotEpoch int32
	// Complete means that Voters are Kafka's, and that the log has every record that this voter has acknowledged.
	Complete bool
}

// Config configures a Watcher. All callbacks run on Executor.
type Config struct {
	Self     quorum.Member
	Cluster  string
	Consents bool
	// Bootstrap lists the addresses of further controllers, for the case that the voters in State are out of date.
	Bootstrap []quorum.Member

	// State is called before each round of requests.
	State func() State
	// Act is called once, with Vote or Rejoin and the state that it was decided on.
	Act func(Action, State)
	// KafkaIsBack is called after Act if Kafka runs on a majority of the voters again.
	KafkaIsBack func()

	Node     func(quorum.Member) peer.Node
	Timeout  time.Duration // of a request
	Peers    peer.Client
	Clock    clock.Clock
	Executor serial.Executor
	Logger   *slog.Logger
}

// Watcher asks the other voters for their reports on behalf of a standby, and acts on them.
type Watcher struct {
	cfg     Config
	report  atomic.Pointer[Report]
	stopped atomic.Bool

	// The fields below are owned by the executor.
	state   State
	acted   bool
	answers map[string]answer // by address
	asking  map[string]bool   // the addresses with a request in flight
	advice  loglimit.Limiter[Action]
}

// answer is the outcome of a request. Both fields are zero if it failed.
type answer struct {
	report *Report
	kafka  bool
	asked  time.Time
}

const (
	// askInterval is the time between two requests to a controller.
	askInterval = 200 * time.Millisecond
	// class is the peer connection class of this package.
	class = "takeover"
)

// NewWatcher returns a Watcher that is idle until Start.
func NewWatcher(cfg Config) *Watcher {
	w := &Watcher{cfg: cfg, answers: map[string]answer{}, asking: map[string]bool{}}
	w.advice.Interval = 10 * time.Second
	w.refresh()
	return w
}

// Start begins to ask the other voters.
func (w *Watcher) Start() { w.cfg.Executor.Post(w.round) }

// Stop ends the requests and callbacks. It may be called from any goroutine.
func (w *Watcher) Stop() { w.stopped.Store(true) }

// Report returns the standby's report. It may be called from any goroutine.
func (w *Watcher) Report() Report { return *w.report.Load() }

func (w *Watcher) refresh() {
	w.state = w.cfg.State()
	r := &Report{Node: w.cfg.Self.ID, Cluster: w.cfg.Cluster, Phase: Standby, Consents: w.cfg.Consents}
	for _, v := range w.state.Voters {
		r.Voters = append(r.Voters, v.ID)
		if v.ID == r.Node && (v.Directory.IsZero() || v.Directory == w.cfg.Self.Directory) {
			r.CanVote = w.state.Complete
		}
	}
	w.report.Store(r)
}

// round sends a request to every other controller that has none in flight.
func (w *Watcher) round() {
	if w.stopped.Load() {
		return
	}
	if !w.acted {
		w.refresh()
	}
	for _, m := range slices.Concat(w.state.Voters, w.cfg.Bootstrap) {
		if m.ID != w.cfg.Self.ID && !w.asking[m.Address()] {
			w.ask(m)
		}
	}
	w.decide()
	w.cfg.Clock.AfterFunc(askInterval, func() { w.cfg.Executor.Post(w.round) })
}

func (w *Watcher) ask(m quorum.Member) {
	a := answer{asked: w.cfg.Clock.Now()}
	w.asking[m.Address()] = true
	w.cfg.Peers.Send(w.cfg.Node(m), class, &protocol.DescribeTakeoverRequest{}, w.cfg.Timeout, func(resp kmsg.Response, err error) {
		if a.kafka = errors.Is(err, peer.ErrUnsupported); err == nil {
			a.report, err = decodeReport(resp.(*protocol.DescribeTakeoverResponse))
			if err != nil && w.advice.Allow(Wait, a.asked) {
				w.cfg.Logger.Error("another controller does not tell its state, so no takeover is possible", "address", m.Address(), "err", err)
			}
		}
		w.cfg.Executor.Post(func() {
			w.answers[m.Address()], w.asking[m.Address()] = a, false
			w.decide()
		})
	})
}

func decodeReport(resp *protocol.DescribeTakeoverResponse) (*Report, error) {
	if code := protocol.ErrorCode(resp.ErrorCode); code != protocol.None {
		return nil, fmt.Errorf("DescribeTakeover failed with %s", code)
	}
	var r Report
	if err := json.Unmarshal(resp.Result, &r); err != nil {
		return nil, err
	}
	return &r, nil
}

// recent returns the latest report of each controller. It leaves out those that may have stopped since.
func (w *Watcher) recent() (reports []Report) {
	for _, address := range slices.Sorted(maps.Keys(w.answers)) {
		a := w.answers[address]
		if a.report != nil && w.cfg.Clock.Now().Sub(a.asked) < w.cfg.Timeout+askInterval &&
			!slices.ContainsFunc(reports, func(r Report) bool { return r.Node == a.report.Node }) {
			reports = append(reports, *a.report)
		}
	}
	return reports
}

// triedAll reports whether a request to each other voter has ended, with a response or without.
func (w *Watcher) triedAll() bool {
	return !slices.ContainsFunc(w.state.Voters, func(v quorum.Member) bool {
		_, tried := w.answers[v.Address()]
		return !tried && v.ID != w.cfg.Self.ID
	})
}

// kafkaHasMajority reports whether Kafka has responded at the addresses of a majority of the voters.
func (w *Watcher) kafkaHasMajority() bool {
	n := 0
	for _, v := range w.state.Voters {
		if w.answers[v.Address()].kafka {
			n++
		}
	}
	return n > len(w.state.Voters)/2
}

// explainDeadlock logs the way on if neither Kafka nor the standbys can elect a leader.
func (w *Watcher) explainDeadlock() {
	self := w.Report()
	reports := slices.DeleteFunc(append(w.recent(), self), func(r Report) bool {
		return r.Cluster != self.Cluster || !slices.Contains(self.Voters, r.Node)
	})
	slices.SortFunc(reports, func(a, b Report) int { return int(a.Node) - int(b.Node) })
	reports = slices.CompactFunc(reports, func(a, b Report) bool { return a.Node == b.Node })
	if slices.Contains(self.Voters, self.Node) && len(reports) > len(self.Voters)/2 && w.advice.Allow(Wait, w.cfg.Clock.Now()) {
		w.cfg.Logger.Error("a majority of the voters runs kserver, but too few of them can vote and agree on who the voters are. Stop the "+
			"standbys, start Kafka on them, and wait until all voters have caught up", "controllers", fmt.Sprintf("%+v", reports))
	}
}

func (w *Watcher) decide() {
	if w.stopped.Load() {
		return
	}
	if w.acted {
		if w.kafkaHasMajority() {
			w.Stop()
			w.cfg.KafkaIsBack()
		}
		return
	}
	if !w.triedAll() { // the last voter to answer may know that the takeover is done
		return
	}
	switch action := Decide(w.Report(), w.state.SnapshotEpoch, w.recent()); action {
	case Wait:
		w.explainDeadlock()
	case AskConsent:
		if w.advice.Allow(AskConsent, w.cfg.Clock.Now()) {
			w.cfg.Logger.Error("a majority of the voters runs kserver, so Kafka's quorum has no leader. To take the quorum over, with no way " +
				"back, restart one of these nodes with " + Setting + "=true. To go back, stop one of them and start Kafka on it")
		}
	case Vote, Rejoin:
		w.acted = true
		w.cfg.Act(action, w.state)
	}
}
