package control

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
)

// answers is a node that responds to each request with the next of these errors.
type answers []error

func (a *answers) Send(_ peer.Node, _ string, _ kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	err := (*a)[0]
	if len(*a) > 1 {
		*a = (*a)[1:]
	}
	done(nil, err)
}

func (*answers) Close() {}

// TestProbe: a node is considered gone when its port refuses connections, which happens shortly after
// its process is killed.
func TestProbe(t *testing.T) {
	t.Parallel()
	refused := fmt.Errorf("%w: %w", peer.ErrUnreachable, syscall.ECONNREFUSED)
	reset := fmt.Errorf("%w: %w", peer.ErrDisconnected, syscall.ECONNRESET)
	for name, test := range map[string]struct {
		answers     answers
		alive, gone int
	}{
		"alive":          {answers{nil}, 1, 0},
		"gone":           {answers{refused}, 0, 1},
		"being killed":   {answers{reset, reset, refused}, 0, 1},
		"restarted":      {answers{reset, nil}, 1, 0},
		"no way to it":   {answers{peer.ErrTimeout}, 0, 0},
		"resets forever": {answers{reset}, 0, 0},
	} {
		now, alive, gone := clock.NewManual(time.Unix(1_000_000, 0)), 0, 0
		probe(&test.answers, now, peer.Node{ID: 2}, func() { alive++ }, func() { gone++ })
		for range 2 * probeTimeout / probeBackoff {
			now.Advance(probeBackoff)
		}
		if alive != test.alive || gone != test.gone {
			t.Errorf("%s: alive %d times, gone %d times, want %d and %d", name, alive, gone, test.alive, test.gone)
		}
	}
}
