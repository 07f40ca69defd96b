package membership

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/protocol"
)

// TestRefusedProducerIDsAreRetried: a client gets a retriable error, whatever error the controller
// returns to this broker.
func TestRefusedProducerIDsAreRetried(t *testing.T) {
	for _, code := range []protocol.ErrorCode{protocol.StaleBrokerEpoch, protocol.BrokerIDNotRegistered, protocol.ThrottlingQuotaExceeded} {
		m := New(Config{Logger: slog.New(slog.DiscardHandler), Controller: &ToController{
			Clock: clock.NewManual(time.Unix(1_000_000, 0)),
			Local: func(_ kmsg.Request, done func(kmsg.Response)) {
				done(&kmsg.AllocateProducerIDsResponse{ErrorCode: int16(code)})
			},
			Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true },
		}})
		var got error
		m.NewProducerID(func(_ int64, err error) { got = err })
		if protocol.CodeOf(got) != protocol.CoordinatorLoadInProgress {
			t.Errorf("the controller says %s, and the client is told %v", code, got)
		}
	}
}

// TestClosedMemberDoesNotRegister: it would never learn its new epoch.
func TestClosedMemberDoesNotRegister(t *testing.T) {
	m := New(Config{ClusterID: func() string { return "" }, Controller: &ToController{
		Clock:  clock.NewManual(time.Unix(1_000_000, 0)),
		Local:  func(kmsg.Request, func(kmsg.Response)) { t.Error("it has registered") },
		Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true },
	}})
	m.Close()
	m.Start()
}

// TestMemberTriesAgainSoon: a failed registration or heartbeat is retried before the next heartbeat is due.
func TestMemberTriesAgainSoon(t *testing.T) {
	for _, failing := range []kmsg.Key{kmsg.BrokerRegistration, kmsg.BrokerHeartbeat} {
		// With NOT_CONTROLLER the request times out.
		for _, code := range []protocol.ErrorCode{protocol.NotController, protocol.UnknownServerError} {
			now := clock.NewManual(time.Unix(1_000_000, 0))
			mended := now.Now().Add(requestTimeout + time.Second)
			answer := func(req kmsg.Request, done func(kmsg.Response)) {
				outcome := protocol.None
				if req.Key() == int16(failing) && now.Now().Before(mended) {
					outcome = code
				}
				if req.Key() == int16(kmsg.BrokerRegistration) {
					done(&kmsg.BrokerRegistrationResponse{ErrorCode: int16(outcome)})
					return
				}
				done(&kmsg.BrokerHeartbeatResponse{ErrorCode: int16(outcome)})
			}
			var m *Member
			serves := false
			m = New(Config{
				HeartbeatInterval: 24 * time.Hour, Clock: now, Logger: slog.New(slog.DiscardHandler),
				Controller: &ToController{
					Clock: now, RetryPause: 20 * time.Millisecond, Local: answer,
					Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true },
				},
				ClusterID: func() string { return "" }, Published: func() int64 { return 0 }, OfflineDirs: func() []metadata.UUID { return nil },
				Alone: func() bool { return false }, Fenced: func() bool { return false },
				Registered: func(int64) { m.Beat() }, Serving: func() { serves = true },
			})
			m.Start()
			now.Advance(requestTimeout + 2*time.Second)
			if !serves {
				t.Errorf("%s failed with %s: the broker does not serve a second after the controller is back", failing.Name(), code)
			}
		}
	}
}

// TestServingWaitsForTheImage: the image follows the controller a second later. Clients are accepted
// only when it shows the leaders that the broker got by being unfenced.
func TestServingWaitsForTheImage(t *testing.T) {
	const lag = time.Second
	for name, c := range map[string]struct {
		registersFenced, startFenced, stalled, controllerLost bool
		changes                                               int // to the image, before clients are accepted
	}{
		"one of several brokers":           {registersFenced: true, changes: 1},
		"one of several, after a loss":     {registersFenced: true, startFenced: true, changes: 1},
		"the controller is lost":           {registersFenced: true, controllerLost: true, changes: 1},
		"a sole broker":                    {},
		"a sole broker, after a loss":      {startFenced: true, changes: 2},
		"a broker that wants to be fenced": {registersFenced: true, stalled: true},
	} {
		now := clock.NewManual(time.Unix(1_000_000, 0))
		fenced, imageFenced, changes, servedAfter := c.registersFenced, c.registersFenced, 0, -1
		var m *Member
		controller := func(req kmsg.Request, done func(kmsg.Response)) {
			heartbeat, ok := req.(*kmsg.BrokerHeartbeatRequest)
			if !ok {
				done(&kmsg.BrokerRegistrationResponse{})
				return
			}
			if c.controllerLost && !fenced {
				return
			}
			if fenced != heartbeat.WantFence {
				fenced = heartbeat.WantFence
				now.AfterFunc(lag, func() {
					imageFenced, changes = heartbeat.WantFence, changes+1
					m.CheckServing()
				})
			}
			done(&kmsg.BrokerHeartbeatResponse{IsFenced: fenced})
		}
		m = New(Config{
			StartFenced: c.startFenced, HeartbeatInterval: lag / 2, Clock: now, Logger: slog.New(slog.DiscardHandler),
			Controller: &ToController{Clock: now, Local: controller, Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true }},
			ClusterID:  func() string { return "" }, Published: func() int64 { return 0 },
			OfflineDirs: func() []metadata.UUID { return nil },
			Alone:       func() bool { return false },
			Fenced:      func() bool { return imageFenced },
			Report:      func() metadata.BrokerReport { return metadata.BrokerReport{Stalled: metadata.DirSet{All: c.stalled}} },
			Registered:  func(int64) { m.Beat() }, Serving: func() { servedAfter = changes },
		})
		m.Start()
		now.Advance(3 * lag)
		if servedAfter != c.changes {
			t.Errorf("%s: serves after %d changes to the image (-1 is never), want %d", name, servedAfter, c.changes)
		}
	}
}

// TestEmptyLossReportNeedsNoResponse: the controller registers the broker, and then answers no heartbeat.
func TestEmptyLossReportNeedsNoResponse(t *testing.T) {
	const epoch = 7
	for name, c := range map[string]struct {
		cfg      Config
		lag      int64
		losses   []metadata.Loss
		reported bool
	}{
		"nothing to report":   {reported: true},
		"not caught up":       {lag: 1},
		"a loss":              {losses: []metadata.Loss{{}}},
		"a missing directory": {cfg: Config{MissingDirs: []metadata.UUID{{1}}}},
		"new leader epochs":   {cfg: Config{StartFenced: true}},
	} {
		now, reported := clock.NewManual(time.Unix(1_000_000, 0)), false
		controller := func(req kmsg.Request, done func(kmsg.Response)) {
			if req.Key() == int16(kmsg.BrokerRegistration) {
				done(&kmsg.BrokerRegistrationResponse{BrokerEpoch: epoch})
			}
		}
		var m *Member
		m = New(Config{
			StartFenced: c.cfg.StartFenced, MissingDirs: c.cfg.MissingDirs, Clock: now,
			Controller: &ToController{Clock: now, Local: controller, Active: func(int) (peer.Node, bool, bool) { return peer.Node{}, true, true }},
			ClusterID:  func() string { return "" }, Published: func() int64 { return epoch - c.lag },
			OfflineDirs: func() []metadata.UUID { return nil }, Alone: func() bool { return false },
			Report:     func() metadata.BrokerReport { return metadata.BrokerReport{Losses: c.losses} },
			Registered: func(int64) { m.Beat() }, LossesReported: func(e int64) { reported = e == epoch },
		})
		if m.Start(); reported != c.reported {
			t.Errorf("%s: reported is %t", name, reported)
		}
	}
}
