package sim

import (
	"strings"
	"testing"
	"time"
)

// TestClocksApart: nodes whose clocks are an hour apart report the skew, and all guarantees still hold.
func TestClocksApart(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	w := newWorld(Config{Log: &log})
	s := plainShape(3)
	s.Skews = []time.Duration{30 * time.Minute, -30 * time.Minute}
	w.begin(s)
	if !strings.Contains(log.String(), "large clock skew between this node and the active controller") {
		t.Error("no node says that its clock is wrong")
	}
	w.produce(partition{topicName, 0}, true)
	w.commit()
	w.run(5*time.Second, nil)
	if n := len(w.history.of(partition{topicName, 0}).acked); n < 50 {
		t.Errorf("%d records are acknowledged", n)
	}
}
