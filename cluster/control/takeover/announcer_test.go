package takeover

import (
	"log/slog"
	"strings"
	"testing"

	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/internal/clock"
)

// TestAdviceOfAnEmptyController: Kafka's quorum may be running, and would lose its majority if another voter stopped.
func TestAdviceOfAnEmptyController(t *testing.T) {
	for end, want := range map[int64]string{0: "do not stop it", 5: "stop it, and start kserver"} {
		var log strings.Builder
		NewAnnouncer(AnnouncerConfig{
			NodeID: 1, Status: func() quorum.Status { return quorum.Status{Leader: quorum.NoLeader, LogEnd: end} },
			Clock: clock.System, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		}).RunsKafka(peer.Node{ID: 2})
		if !strings.Contains(log.String(), want) {
			t.Errorf("log end offset %d: %s", end, &log)
		}
	}
}
