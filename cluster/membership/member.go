package membership

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol"
)

// Config is what a Member is made from.
type Config struct {
	// NodeID, Incarnation (of this start), Endpoints, Rack (nil for none) and LogDirs are what the
	// broker registers with. ClusterID is "" while this node does not know it.
	NodeID      int32
	Incarnation metadata.UUID
	Endpoints   []metadata.Endpoint
	Rack        *string
	LogDirs     []metadata.UUID
	ClusterID   func() string
	// Declared are further settings for the registration; see metadata.Declare.
	Declared []metadata.FeatureRange
	// MissingDirs are those of LogDirs that are not there. BeginAnew says that partitions begin without
	// their records, or may have lost some: they get another leader epoch, by a fence that is lifted again.
	MissingDirs []metadata.UUID
	BeginAnew   bool
	// PreviousEpoch is that of the registration before this start, -1 if records may have been lost since
	// (KIP-966).
	PreviousEpoch int64
	// Losses are the replicas that may have lost records, known once the first image is published. They are
	// complete if TrackedEpoch is that of the registration before this start. nil is none.
	Losses       func() []metadata.Loss
	TrackedEpoch int64
	// LossesReported tells, once for each registration, that the controller has taken the losses. It must not
	// block or call the Member.
	LossesReported func(epoch int64)
	// OfflineDirs are the log directories that failed since the start.
	OfflineDirs func() []metadata.UUID

	// WantFence reports whether others should take over for a while what this broker leads.
	WantFence func() bool
	// Stalled is WantFence because a disk hangs: our controller then leaves the broker what nobody else can lead. nil is never.
	Stalled func() bool

	// Controller reaches the active controller.
	Controller *ToController
	// Published is the offset of the image that requests see here.
	Published func() int64
	// AwaitTopic calls done when the image that requests see here has a topic, which was created.
	AwaitTopic func(name string, done func(error))
	// Registered tells the epoch under which the controller knows this broker; it is called again
	// after every registration. Once requests see the image of that offset, the node has caught up,
	// and Beat is to be called.
	Registered func(epoch int64)
	// Serving tells, once, that the controller has lifted this broker's fence.
	Serving func()

	// Alone says that this node is the only controller and the only broker: it needs no heartbeats.
	Alone func() bool
	// HeartbeatInterval is the time between two signs of life (broker.heartbeat.interval.ms).
	HeartbeatInterval time.Duration
	Clock             clock.Clock
	Logger            *slog.Logger
}

// Member is this broker as its controller knows it. Its methods may be called from any goroutine.
type Member struct {
	cfg Config

	mu       sync.Mutex
	epoch    int64  // -1 before the registration
	previous int64  // the epoch before
	tracked  int64  // Config.TrackedEpoch, or the epoch before
	reported int64  // the last epoch in which the losses were reported, -1 for none
	refusal  string // why the controller has not registered it, as it was logged last
	fenced   bool
	heard    time.Time // when the controller answered a heartbeat last
	yields   bool      // WantFence or Stalled said so last
	stalled  bool      // Stalled said so last
	serving  bool      // Serving was called
	begun    bool      // the first heartbeat was answered
	leaving  func()
	closed   bool
	asking   bool   // a heartbeat is under way
	urgent   bool   // Beat was called meanwhile
	stop     func() // ends the wait for the next heartbeat
	ids      producerIDs
	ensured  map[string][]func(error)
}

// New makes a member that Start registers.
func New(cfg Config) *Member {
	return &Member{
		cfg: cfg, epoch: -1, previous: cfg.PreviousEpoch, tracked: cfg.TrackedEpoch, reported: -1, fenced: true,
		ensured: map[string][]func(error){},
	}
}

// Epoch is the broker's epoch, -1 before its first registration.
func (m *Member) Epoch() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.epoch
}

// Unready says why clients are not to come to this broker, as far as its controller has a say in it; "" if they are.
// A controller fences a broker that it has not heard of for sessionTimeout.
func (m *Member) Unready(sessionTimeout time.Duration) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch silence := m.cfg.Clock.Now().Sub(m.heard); {
	case m.epoch < 0 && m.refusal != "":
		return "the controller has not registered this broker: " + m.refusal
	case m.epoch < 0:
		return "the controller has not registered this broker yet"
	case m.fenced && m.stalled:
		return "a disk is stalled, other brokers lead meanwhile"
	case m.fenced && m.yields:
		return "no disk has room, other brokers lead meanwhile"
	case m.fenced && !m.serving:
		return "this broker catches up with the cluster's metadata"
	case m.fenced:
		return "the controller has fenced this broker"
	case silence > sessionTimeout && !m.cfg.Alone():
		return fmt.Sprintf("no controller has answered for %v", silence.Round(100*time.Millisecond))
	}
	return ""
}

// requestTimeout bounds a request to the controller; it is sent anew after that.
const requestTimeout = 10 * time.Second

// longestPause bounds the wait after a registration or a heartbeat that failed, however rare heartbeats are.
const longestPause = time.Second

// Start registers the broker, however long that takes.
func (m *Member) Start() {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = 4
	req.BrokerID, req.ClusterID, req.IncarnationID, req.Rack = m.cfg.NodeID, m.cfg.ClusterID(), m.cfg.Incarnation, m.cfg.Rack
	m.mu.Lock()
	req.PreviousBrokerEpoch = m.previous
	req.UnknownTags.Set(protocol.TagTrackedEpoch, binary.BigEndian.AppendUint64(nil, uint64(m.tracked)))
	m.mu.Unlock()
	for _, e := range m.cfg.Endpoints {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Name, e.Host, e.Port, e.SecurityProtocol
		req.Listeners = append(req.Listeners, l)
	}
	features := append(metadata.BrokerFeatures(), metadata.DeclareHeartbeat(m.cfg.HeartbeatInterval))
	for _, f := range append(features, m.cfg.Declared...) {
		one := kmsg.NewBrokerRegistrationRequestFeature()
		one.Name, one.MinSupportedVersion, one.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, one)
	}
	for _, d := range m.cfg.LogDirs {
		req.LogDirs = append(req.LogDirs, d)
	}
	m.cfg.Controller.Send("control", req, requestTimeout, m.registered)
}

func (m *Member) registered(resp kmsg.Response, err error) {
	if err == nil {
		if code := protocol.ErrorCode(resp.(*kmsg.BrokerRegistrationResponse).ErrorCode); code != protocol.None {
			err = fmt.Errorf("%s: %s", code, code.Message())
			if code == protocol.UnsupportedVersion {
				err = fmt.Errorf("%w (the cluster has features that this release does not know: install the release of the other nodes here)", err)
			}
		}
	}
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return
	}
	if err != nil {
		again := err.Error() == m.refusal
		m.refusal = err.Error()
		m.mu.Unlock()
		if !again {
			m.cfg.Logger.Warn("the controller has not registered this broker yet: trying again", "err", err)
		}
		m.cfg.Clock.AfterFunc(min(m.cfg.HeartbeatInterval, longestPause), m.Start)
		return
	}
	epoch := resp.(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	m.epoch = epoch
	m.mu.Unlock()
	m.cfg.Registered(epoch)
}

// Beat sends a heartbeat now instead of at the next interval: something has changed that the
// controller waits for.
func (m *Member) Beat() {
	if req := m.heartbeat(); req != nil {
		m.cfg.Controller.Send("control", req, requestTimeout, func(resp kmsg.Response, err error) { m.beaten(req, resp, err) })
	}
}

// heartbeat is the next one to send, nil when none is due.
func (m *Member) heartbeat() *kmsg.BrokerHeartbeatRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.asking || m.epoch < 0 {
		m.urgent = m.asking
		return nil
	}
	if m.stop != nil {
		m.stop()
	}
	m.asking = true
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = 1
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = m.cfg.NodeID, m.epoch, m.cfg.Published()
	// After Published: the controller unfences only a broker that has caught up, and then the losses are known.
	if m.reported < 0 && m.cfg.Losses != nil {
		if losses := m.cfg.Losses(); len(losses) > 0 {
			req.UnknownTags.Set(protocol.TagLosses, metadata.EncodeLosses(losses))
		}
	}
	req.WantShutdown = m.leaving != nil
	if m.stalled = m.serving && m.cfg.Stalled != nil && m.cfg.Stalled(); m.stalled {
		req.UnknownTags.Set(protocol.TagStalled, []byte{})
	}
	m.yields = m.stalled || m.serving && m.cfg.WantFence()
	req.WantFence = m.yields || m.cfg.BeginAnew && !m.begun
	if !m.cfg.Alone() { // else nobody could take over what is in them, and the next start is to know of them
		for _, d := range append(m.cfg.OfflineDirs(), m.cfg.MissingDirs...) {
			req.OfflineLogDirs = append(req.OfflineLogDirs, d)
		}
	}
	return req
}

func (m *Member) beaten(req *kmsg.BrokerHeartbeatRequest, resp kmsg.Response, err error) {
	var serving, left func()
	m.mu.Lock()
	again := clock.InStep(m.cfg.Clock, m.cfg.HeartbeatInterval)
	if m.urgent {
		again = 0
	}
	if err != nil || codeOf(resp) != protocol.None {
		again = min(again, longestPause)
	}
	m.asking, m.urgent = false, false
	if err == nil {
		r := resp.(*kmsg.BrokerHeartbeatResponse)
		switch protocol.ErrorCode(r.ErrorCode) {
		case protocol.None:
			m.begun, m.fenced, m.heard = true, r.IsFenced, m.cfg.Clock.Now()
			if req.CurrentMetadataOffset >= req.BrokerEpoch && m.reported != req.BrokerEpoch && m.cfg.LossesReported != nil {
				m.reported = req.BrokerEpoch
				m.cfg.LossesReported(m.reported)
			}
			if !r.IsFenced && !m.serving {
				m.serving, serving = true, m.cfg.Serving
			}
			if r.ShouldShutdown && m.leaving != nil {
				left, m.leaving, m.closed = m.leaving, nil, true
			}
			if r.IsFenced && !m.yields || m.leaving != nil {
				again = min(again, 20*time.Millisecond) // the next step is near
			}
		case protocol.StaleBrokerEpoch, protocol.BrokerIDNotRegistered:
			m.cfg.Logger.Warn("the controller took this broker for gone: it registers anew", "epoch", m.epoch)
			m.previous, m.tracked, m.epoch = m.epoch, m.epoch, -1
			m.mu.Unlock()
			m.Start()
			return
		default:
			m.cfg.Logger.Warn("the controller refused the heartbeat of this broker: trying again", "err", protocol.ErrorCode(r.ErrorCode))
		}
	}
	if steady := m.serving && err == nil && m.leaving == nil; !m.closed && !(steady && m.cfg.Alone()) {
		m.stop = m.cfg.Clock.AfterFunc(again, m.Beat)
	}
	m.mu.Unlock()
	if serving != nil {
		serving()
	}
	if left != nil {
		left()
	}
}

// Leave has others take over what this broker leads. done is called once when they have; it must not block.
func (m *Member) Leave(done func()) {
	m.mu.Lock()
	if m.closed || m.epoch < 0 || m.leaving != nil {
		m.mu.Unlock()
		done()
		return
	}
	m.leaving = done
	m.mu.Unlock()
	m.Beat()
}

// Left reports whether the controller let this broker go, or it is closed.
func (m *Member) Left() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// Close ends the heartbeats.
func (m *Member) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	if m.stop != nil {
		m.stop()
	}
}
