package cluster

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/metrics"
)

// A short wait logs nothing. A longer one is logged for each condition, repeated as a warning, and its end is logged too.
func TestReadinessLog(t *testing.T) {
	var out strings.Builder
	l, now := &readinessLog{logger: slog.New(slog.NewTextHandler(&out, nil))}, time.Unix(1e9, 0)
	for _, phase := range []struct {
		cluster, replicas string
		checks            int
	}{{"election", "later", 1}, {"", "", 1}, {"no quorum", "later", 15}, {"", "lagging", 2}, {"", "", 3}} {
		for range phase.checks {
			l.note([]metrics.Condition{{Name: "cluster", Problem: phase.cluster}, {Name: "replicas", Problem: phase.replicas}}, now)
			now = now.Add(readinessCheckInterval)
		}
	}
	got, want := regexp.MustCompile(`level=.*`).FindAllString(out.String(), -1), []string{
		`level=INFO msg="this node is not ready" check=cluster reason="no quorum" for=3s`,
		`level=WARN msg="this node is not ready" check=cluster reason="no quorum" for=33s`,
		`level=WARN msg="this node is not ready" check=replicas reason=lagging for=45s`,
		`level=INFO msg="this node is ready" after=51s`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("logged:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
