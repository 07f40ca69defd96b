package membership

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/internal/loglimit"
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
	// TrackedEpoch is the broker epoch for which the losses in Report are complete.
	TrackedEpoch int64
	// SoleLeaders holds the notes that were on the disks at this start.
	SoleLeaders []metadata.SoleLeader
	// Report returns the state of the replicas and disks for a heartbeat, without Usage and LogEnds. Its losses are
	// known once the first image is published. It must not block. Optional.
	Report func() metadata.BrokerReport
	// LossesReported is called once per registration, when the controller has accepted the losses or there
	// are none. It must not block or call the Member.
	LossesReported func(epoch int64)
	// OfflineDirs returns the log directories that have failed since startup.
	OfflineDirs func() []metadata.UUID
	// CordonedDirs returns the log directories that get no new replicas (KIP-1066). Optional.
	CordonedDirs func() []metadata.UUID

	// Usage adds the broker's disk use to some heartbeats. Optional.
	Usage *UsageSampler
	// LogEnds answers the controller's questions before it compares logs. It must not block, and calls done once. Optional.
	LogEnds func(questions []metadata.LogEnd, done func([]metadata.LogEnd))
	// Slow takes the slow disks and links from each heartbeat response. It must not block or call the Member. Optional.
	Slow func(metadata.SlowSet)
	// Time takes protocol.TagTime from each heartbeat response, and whether it was sent. It is called like Slow. Optional.
	Time func(majorityMs int64, sent bool)

	// Leaders takes the leases. Optional. AssumedLease applies if the controller runs Kafka.
	Leaders      Leaders
	AssumedLease time.Duration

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
	stalled           bool      // the last heartbeat reported a hung disk
	phase             phase
	lease             leaseRenewal
	answering         bool              // Config.LogEnds is running
	logEnds           []metadata.LogEnd // its result, for the next heartbeat
	leaving           func()
	closed            bool
	sending           sending
	stop              func() // cancels the heartbeat timer
	ids               producerIDs
	ensured           map[string][]func(error)
	ensureWarnings    loglimit.Limiter[protocol.ErrorCode]
}

// phase is how far the startup has come. The image lags behind the responses, so each step waits for both.
type phase int8

const (
	awaitingFence   phase = iota // Config.StartFenced, until requests see this broker fenced
	awaitingUnfence              // until the controller has unfenced this broker
	joined                       // until requests see that
	serving                      // Config.Serving was called
)

// sending is the state of the heartbeats.
type sending int8

const (
	idle      sending = iota
	inFlight          // a heartbeat awaits its response
	sendAgain         // and Beat was called since it was sent
)

// New returns an unregistered Member; Start registers it.
func New(cfg Config) *Member {
	m := &Member{
		cfg: cfg, epoch: -1, previous: cfg.PreviousEpoch, tracked: cfg.TrackedEpoch, reported: -1, fenced: true,
		phase: awaitingUnfence, ensured: map[string][]func(error){},
	}
	if cfg.StartFenced {
		m.phase = awaitingFence
	}
	return m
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
	case m.fenced && m.phase < joined:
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
	if m.closed { // the caller has waited, or this is a retry
		m.mu.Unlock()
		return
	}
	req.PreviousBrokerEpoch = m.previous
	req.UnknownTags.Set(protocol.TagTrackedEpoch, binary.BigEndian.AppendUint64(nil, uint64(m.tracked)))
	m.mu.Unlock()
	metadata.EncodeSoleLeaders(&req.UnknownTags, m.cfg.SoleLeaders)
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
	if m.sending != idle {
		m.sending = sendAgain
	}
	if m.closed || m.sending != idle || m.epoch < 0 {
		return nil
	}
	if m.stop != nil {
		m.stop()
	}
	m.sending, m.lease.sent, m.lease.void = inFlight, m.cfg.Clock.Now(), false
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = 1
	if m.cfg.CordonedDirs != nil {
		req.Version, req.CordonedLogDirs = 2, [][16]byte{} // null would mean unknown
		for _, d := range m.cfg.CordonedDirs() {
			req.CordonedLogDirs = append(req.CordonedLogDirs, d)
		}
	}
	req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = m.cfg.NodeID, m.epoch, m.cfg.Published()
	// Take the report after Published. The controller unfences only a broker that has caught up, and by then the
	// losses are known. It also takes a missing report of such a broker to mean no damage.
	report := m.report()
	report.Encode(&req.UnknownTags)
	m.stalled = report.Stalled.Any()
	req.WantShutdown = m.leaving != nil
	req.WantFence = m.stalled || m.phase == awaitingFence // for a controller that cannot decide by partition, such as Kafka's
	// A single node has no failover, and its next start must still find the directories registered.
	if !m.cfg.Alone() {
		for _, d := range append(m.cfg.OfflineDirs(), m.cfg.MissingDirs...) {
			unread := d.IsZero() && len(m.cfg.MissingDirs) > 0 // it is among those under its id
			if !unread && !slices.Contains(req.OfflineLogDirs, [16]byte(d)) {
				req.OfflineLogDirs = append(req.OfflineLogDirs, d)
			}
		}
	}
	// With nothing to add to the registration, the evidence moves to the new epoch at once. The response may never come.
	if len(report.Losses)+len(m.cfg.MissingDirs)+len(req.OfflineLogDirs) == 0 && !req.WantFence {
		m.lossesReported(req)
	}
	return req
}

// lossesReported records that the controller knows the losses in a heartbeat. The caller holds mu.
func (m *Member) lossesReported(req *kmsg.BrokerHeartbeatRequest) {
	if req.CurrentMetadataOffset >= req.BrokerEpoch && m.reported != req.BrokerEpoch && m.cfg.LossesReported != nil {
		m.reported = req.BrokerEpoch
		m.cfg.LossesReported(m.reported)
	}
}

// report returns the report for the next heartbeat. The caller holds mu.
func (m *Member) report() (r metadata.BrokerReport) {
	if m.cfg.Report != nil {
		r = m.cfg.Report()
	}
	if m.reported >= 0 {
		r.Losses = nil
	}
	m.reportLease(&r)
	if m.phase < joined {
		r.Stalled = metadata.DirSet{}
	} else if m.cfg.Usage != nil {
		r.Usage = m.cfg.Usage.Take()
	}
	r.LogEnds, m.logEnds = m.logEnds, nil // the controller asks again if they are lost
	return r
}

// answer looks up the log ends that a response asks for, and sends them at once.
func (m *Member) answer(resp *kmsg.BrokerHeartbeatResponse) {
	questions := metadata.DecodeLogEnds(&resp.UnknownTags, protocol.TagLogEnds)
	m.mu.Lock()
	begin := len(questions) > 0 && m.cfg.LogEnds != nil && !m.answering && m.logEnds == nil
	m.answering = m.answering || begin
	m.mu.Unlock()
	if !begin {
		return
	}
	m.cfg.LogEnds(questions, func(ends []metadata.LogEnd) {
		m.mu.Lock()
		m.answering, m.logEnds = false, ends
		m.mu.Unlock()
		m.Beat()
	})
}

func (m *Member) onHeartbeatResponse(req *kmsg.BrokerHeartbeatRequest, resp kmsg.Response, err error) {
	var left func()
	m.mu.Lock()
	again := m.cfg.HeartbeatInterval
	if m.sending == sendAgain {
		again = 0
	}
	if err != nil || codeOf(resp) != protocol.None {
		again = min(again, maxBackoff)
	}
	m.sending = idle
	if err == nil {
		r := resp.(*kmsg.BrokerHeartbeatResponse)
		switch protocol.ErrorCode(r.ErrorCode) {
		case protocol.None:
			m.fenced, m.lastResponse = r.IsFenced, m.cfg.Clock.Now()
			again = min(again, m.renewLease(r))
			if m.cfg.Slow != nil {
				m.cfg.Slow(metadata.DecodeSlowSet(&r.UnknownTags))
			}
			if m.cfg.Time != nil {
				m.cfg.Time(metadata.DecodeTime(&r.UnknownTags))
			}
			m.lossesReported(req)
			if m.phase == awaitingFence && m.fenced && m.cfg.Fenced() || m.phase == awaitingUnfence && !m.fenced {
				m.phase++
			}
			if r.ShouldShutdown && m.leaving != nil {
				left, m.leaving, m.closed = m.leaving, nil, true
			}
			if m.phase < joined || r.IsFenced && !m.stalled || m.leaving != nil {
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
	if err == nil {
		m.answer(resp.(*kmsg.BrokerHeartbeatResponse))
	}
	if left != nil {
		left()
	}
}

// CheckServing calls Config.Serving if that is due. The owner must call it when an image with changed
// brokers has become visible.
func (m *Member) CheckServing() {
	m.mu.Lock()
	due := m.phase < serving && m.mayServe()
	if due {
		m.phase = serving
	}
	m.mu.Unlock()
	if due {
		m.cfg.Serving()
	}
}

// mayServe reports whether the startup is complete. The caller holds mu.
func (m *Member) mayServe() bool {
	// A broker with a hung disk may stay fenced for long, and must still accept requests.
	return m.phase == serving || m.phase == joined && (m.stalled || !m.cfg.Fenced())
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
