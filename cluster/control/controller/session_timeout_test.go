package controller

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
)

// TestSessionFitsHeartbeat: a controller that has just taken over knows each broker's session from its registration.
func TestSessionFitsHeartbeat(t *testing.T) {
	const ms = time.Millisecond
	kafka := []metadata.FeatureRange{{Name: metadata.MetadataVersionFeature, Min: 7, Max: 30}, {Name: "kraft.version", Max: 1}}
	ours := func(d time.Duration) []metadata.FeatureRange {
		return append(metadata.BrokerFeatures(), metadata.DeclareHeartbeat(d))
	}
	for name, test := range map[string]struct {
		features          []metadata.FeatureRange
		explicit          bool
		interval, session time.Duration
		fencings          int // in five intervals
	}{
		"Kafka":                      {kafka, false, 2000 * ms, 9000 * ms, 0},
		"default":                    {ours(400 * ms), false, 400 * ms, 1200 * ms, 0},
		"slow":                       {ours(20_000 * ms), false, 20_000 * ms, 90_000 * ms, 0},
		"Kafka, with an own timeout": {kafka, true, 2000 * ms, 1200 * ms, 5},
	} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			now := clock.NewManual(time.Unix(1_000_000, 0))
			cfg := testConfig()
			cfg.Clock, cfg.SessionTimeout, cfg.ExtendSessions = now, 1200*ms, !test.explicit
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			s := newStepped(t, cfg, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2, Features: test.features}})
			for range 5 {
				now.Advance(test.interval)
				s.Serve(&kmsg.BrokerHeartbeatRequest{BrokerID: 2}, func(kmsg.Response) {})
				s.decide(nil)
			}
			if n := strings.Count(log.String(), "its session has expired"); n != test.fencings {
				t.Errorf("fenced %d times, want %d", n, test.fencings)
			}
			if n := strings.Count(log.String(), "broker.heartbeat.interval.ms"); n != min(test.fencings, 1) {
				t.Errorf("%d warnings name the setting", n)
			}
			now.Advance(test.session - 10*ms)
			s.expectFenced(t, false, "before the end of the session")
			now.Advance(20 * ms)
			s.expectFenced(t, true, "after the end of the session")
		})
	}
}
