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

// Config configures a Member.
type Config struct {
	// NodeID, Incarnation (unique to this process start), Endpoints, Rack (nil for none) and LogDirs
	// go into the broker's registration. ClusterID returns "" while the cluster id is unknown.
	NodeID      int32
	Incarnation metadata.UUID
	Endpoints   []metadata.Endpoint
	Rack        *string
	LogDirs     []metadata.UUID
	ClusterID   func() string
	// Declared lists further configs for the registration; see metadata.Declare.
	Declared []metadata.FeatureRange
	// MissingDirs lists the LogDirs that are missing. StartFenced means that some partitions start empty
	// or may have lost records. The broker then asks to be fenced in its first heartbeats, so that these
	// partitions get a new leader epoch.
	MissingDirs []metadata.UUID
	StartFenced bool
	// PreviousEpoch is the broker epoch before this start, or -1 if records may have been lost since
	// then (KIP-966).
	PreviousEpoch int64
	// Losses returns the replicas that may have lost records. They are known once the first image is
	// published. The list is complete if TrackedEpoch is the broker epoch before this start. A nil
	// Losses means that no replica has lost records.
	Losses       func() []metadata.Loss
	TrackedEpoch int64
	// LossesReported is called once per registration, when the controller has accepted the losses. It
	// must not block or call the Member.
	LossesReported func(epoch int64)
	// Damage returns the replicas that are damaged or being repaired. It must not block. Optional.
	Damage func() []metadata.DamageReport
	// OfflineDirs returns the log directories that have failed since startup.
	OfflineDirs func() []metadata.UUID
	// CordonedDirs returns the log directories that get no new replicas (KIP-1066). Optional.
	CordonedDirs func() []metadata.UUID

	// WantFence reports whether the broker wants to be fenced temporarily, so that others lead its partitions.
	WantFence func() bool
	// DiskFull reports whether any log directory is full. It may be nil.
	DiskFull func() bool
	// Stalled is like WantFence, but reports a hung disk. A kserver controller then lets the broker
	// keep the partitions that no other broker can lead. Optional.
	Stalled func() bool
	// Usage adds the broker's disk use to some heartbeats. Optional.
	Usage *UsageSampler

	// Controller sends requests to the active controller.
	Controller *ToController
	// Published returns the offset of the image that is visible to requests on this node.
	Published func() int64
	// Fenced reports whether this broker is fenced in that image.
	Fenced func() bool
	// AwaitTopic calls done when a newly created topic is visible to requests on this node.
	AwaitTopic func(name string, done func(error))
	// Registered is called with the broker epoch after every registration. When the image at that
	// offset is visible to requests, the node has caught up, and the owner must call Beat.
	Registered func(epoch int64)
	// Serving is called once, when the controller has unfenced this broker and requests can see that.
	// Until then, clients would be told that its partitions have no leader.
	Serving func()

	// Alone reports whether this node is the only controller and the only broker, and so needs no heartbeats.
	Alone func() bool
	// HeartbeatInterval is the time between heartbeats (broker.heartbeat.interval.ms).
	HeartbeatInterval time.Duration
	Clock             clock.Clock
	Logger            *slog.Logger
}

// Member manages this broker's registration and heartbeats. Its methods may be called from any goroutine.
type Member struct {
	cfg Config

	mu                sync.Mutex
	epoch             int64  // -1 before the registration
	previous          int64  // the previous broker epoch
	tracked           int64  // Config.TrackedEpoch, or the previous broker epoch
	reported          int64  // the last epoch in which the losses were reported, -1 for none
	registrationError string // the last registration error that was logged
	fenced            bool
	lastResponse      time.Time // time of the last successful heartbeat response
	wantsFence        bool      // WantFence or Stalled returned true for the last heartbeat
	stalled           bool      // Stalled returned true for the last heartbeat
	startFenced       bool      // Config.StartFenced, until requests see this broker fenced
	joined            bool      // the controller has unfenced this broker at least once
	serving           bool      // Serving was called
	leaving           func()
	closed            bool
	inFlight          bool   // a heartbeat is in flight
	urgent            bool   // Beat was called while a heartbeat was in flight
	stop              func() // cancels the heartbeat timer
	ids               producerIDs
	ensured           map[string][]func(error)
}

// New returns an unregistered Member; Start registers it.
func New(cfg Config) *Member {
	return &Member{
		cfg: cfg, epoch: -1, previous: cfg.PreviousEpoch, tracked: cfg.TrackedEpoch, reported: -1, fenced: true,
		startFenced: cfg.StartFenced, ensured: map[string][]func(error){},
	}
}

// Epoch is the broker's epoch, -1 before its first registration.
func (m *Member) Epoch() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.epoch
}

// Unready returns the reason why this broker is not ready for clients, based on its state with the
// controller, or "" if it is ready. sessionTimeout is the time without heartbeats after which the
// controller fences a broker.
func (m *Member) Unready(sessionTimeout time.Duration) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch silence := m.cfg.Clock.Now().Sub(m.lastResponse); {
	case m.epoch < 0 && m.registrationError != "":
		return "the controller has not registered this broker: " + m.registrationError
	case m.epoch < 0:
		return "the controller has not registered this broker yet"
	case m.fenced && m.stalled:
		return "a disk is stalled, so other brokers lead this broker's partitions"
	case m.fenced && m.wantsFence:
		return "all disks are full, so other brokers lead this broker's partitions"
	case m.fenced && !m.joined:
		return "this broker is catching up with the cluster metadata"
	case m.fenced:
		return "the controller has fenced this broker"
	case silence > sessionTimeout && !m.cfg.Alone():
		return fmt.Sprintf("no controller has responded for %v", silence.Round(100*time.Millisecond))
	}
	return ""
}

// requestTimeout is the timeout of a request to the controller.
const requestTimeout = 10 * time.Second

// maxBackoff caps the backoff after a failed registration or heartbeat, even with a long heartbeat interval.
const maxBackoff = time.Second

// Start registers the broker in the background, and retries until it succeeds.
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
	features := append(metadata.BrokerFeatures(), metadata.DeclareHeartbeat(m.cfg.HeartbeatInterval), metadata.DeclareMoveRates())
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
				err = fmt.Errorf("%w (the cluster uses features that this release does not support: install the same release as on the other nodes)", err)
			}
		}
	}
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return
	}
	if err != nil {
		again := err.Error() == m.registrationError
		m.registrationError = err.Error()
		m.mu.Unlock()
		if !again {
			m.cfg.Logger.Warn("the controller has not registered this broker yet: retrying", "err", err)
		}
		m.cfg.Clock.AfterFunc(min(m.cfg.HeartbeatInterval, maxBackoff), m.Start)
		return
	}
	epoch := resp.(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	m.epoch = epoch
	m.mu.Unlock()
	m.cfg.Registered(epoch)
}

// Beat sends a heartbeat now instead of at the next interval. Call it after a change that the
// controller is waiting for.
func (m *Member) Beat() {
	if req := m.heartbeat(); req != nil {
		m.cfg.Controller.Send("control", req, requestTimeout, func(resp kmsg.Response, err error) { m.onHeartbeatResponse(req, resp, err) })
	}
}

// heartbeat builds the next heartbeat request, or returns nil if none may be sent now.
func (m *Member) heartbeat() *kmsg.BrokerHeartbeatRequest {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.inFlight || m.epoch < 0 {
		m.urgent = m.inFlight
		return nil
	}
	if m.stop != nil {
		m.stop()
	}
	m.inFlight = true
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = 1
	if m.cfg.CordonedDirs != nil {
		req.Version, req.CordonedLogDirs = 2, [][16]byte{} // null would mean unknown
		for _, d := range m.cfg.CordonedDirs() {
			req.CordonedLogDirs = append(req.CordonedLogDirs, d)
		}
	}
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = m.cfg.NodeID, m.epoch, m.cfg.Published()
	// Call Losses after Published: the controller unfences only a broker that has caught up, and by
	// then the losses are known.
	if m.reported < 0 && m.cfg.Losses != nil {
		if losses := m.cfg.Losses(); len(losses) > 0 {
			req.UnknownTags.Set(protocol.TagLosses, metadata.EncodeLosses(losses))
		}
	}
	if m.cfg.Usage != nil && m.joined {
		if report := m.cfg.Usage.Take(); report != nil {
			req.UnknownTags.Set(protocol.TagUsage, report)
		}
	}
	if m.cfg.DiskFull != nil && m.cfg.DiskFull() {
		req.UnknownTags.Set(protocol.TagDiskFull, []byte{})
	}
	if m.cfg.Damage != nil { // after Published too: the controller takes a missing report to mean no damage
		if reports := m.cfg.Damage(); len(reports) > 0 {
			req.UnknownTags.Set(protocol.TagDamage, metadata.EncodeDamageReports(reports))
		}
	}
	req.WantShutdown = m.leaving != nil
	if m.stalled = m.joined && m.cfg.Stalled != nil && m.cfg.Stalled(); m.stalled {
		req.UnknownTags.Set(protocol.TagStalled, []byte{})
	}
	m.wantsFence = m.stalled || m.joined && m.cfg.WantFence()
	req.WantFence = m.wantsFence || m.startFenced
	if !m.cfg.Alone() { // a single node has no failover, and its next start must still find the directories registered
		for _, d := range append(m.cfg.OfflineDirs(), m.cfg.MissingDirs...) {
			req.OfflineLogDirs = append(req.OfflineLogDirs, d)
		}
	}
	return req
}

func (m *Member) onHeartbeatResponse(req *kmsg.BrokerHeartbeatRequest, resp kmsg.Response, err error) {
	var left func()
	m.mu.Lock()
	again := m.cfg.HeartbeatInterval
	if m.urgent {
		again = 0
	}
	if err != nil || codeOf(resp) != protocol.None {
		again = min(again, maxBackoff)
	}
	m.inFlight, m.urgent = false, false
	if err == nil {
		r := resp.(*kmsg.BrokerHeartbeatResponse)
		switch protocol.ErrorCode(r.ErrorCode) {
		case protocol.None:
			m.fenced, m.lastResponse = r.IsFenced, m.cfg.Clock.Now()
			if req.CurrentMetadataOffset >= req.BrokerEpoch && m.reported != req.BrokerEpoch && m.cfg.LossesReported != nil {
				m.reported = req.BrokerEpoch
				m.cfg.LossesReported(m.reported)
			}
			// The image lags behind the responses, so each step of the startup waits for both.
			m.joined = m.joined || !m.fenced && !m.startFenced
			m.startFenced = m.startFenced && !(m.fenced && m.cfg.Fenced())
			if r.ShouldShutdown && m.leaving != nil {
				left, m.leaving, m.closed = m.leaving, nil, true
			}
			if !m.joined || r.IsFenced && !m.wantsFence || m.leaving != nil {
				again = min(again, 20*time.Millisecond) // a state change is expected soon
			}
		case protocol.StaleBrokerEpoch, protocol.BrokerIDNotRegistered:
			m.cfg.Logger.Warn("the controller no longer accepts this broker's registration: registering again", "epoch", m.epoch)
			m.previous, m.tracked, m.epoch = m.epoch, m.epoch, -1
			m.mu.Unlock()
			m.Start()
			return
		default:
			m.cfg.Logger.Warn("the controller rejected this broker's heartbeat: retrying", "err", protocol.ErrorCode(r.ErrorCode))
		}
	}
	if steady := m.mayServe() && err == nil && m.leaving == nil; !m.closed && !(steady && m.cfg.Alone()) {
		m.stop = m.cfg.Clock.AfterFunc(again, m.Beat)
	}
	m.mu.Unlock()
	m.CheckServing()
	if left != nil {
		left()
	}
}

// CheckServing calls Config.Serving if that is due. The owner must call it when an image with changed
// brokers has become visible.
func (m *Member) CheckServing() {
	m.mu.Lock()
	due := !m.serving && m.mayServe()
	m.serving = m.serving || due
	m.mu.Unlock()
	if due {
		m.cfg.Serving()
	}
}

// mayServe reports whether the startup is complete. The caller holds mu.
func (m *Member) mayServe() bool {
	// A broker with a full or hung disk may stay fenced for long, and must still accept requests.
	return m.serving || m.joined && (m.wantsFence || !m.cfg.Fenced())
}

// Leave starts a controlled shutdown. done is called once, when other brokers have taken over this
// broker's partitions. It must not block.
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

// Left reports whether the controlled shutdown is complete or the Member is closed.
func (m *Member) Left() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// Close stops the heartbeats.
func (m *Member) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	if m.stop != nil {
		m.stop()
	}
}
