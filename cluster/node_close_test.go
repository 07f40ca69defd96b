package cluster

import (
	"context"
	"crypto/rand"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/cluster/transport"
	"kserver/internal/clock"
	"kserver/internal/serial"
)

// TestCloseIsLast: when Close returns, no goroutine of the node can still write to the log.
func TestCloseIsLast(t *testing.T) {
	cfg := parseSettings(t, "log.dirs", t.TempDir())
	log := &slowLog{Handler: slog.NewTextHandler(t.Output(), nil), closed: make(chan struct{}), late: make(chan string, 10)}
	n, err := NewNode(Config{Broker: cfg, Logger: slog.New(log)}, Environment{
		Endpoints: map[string]handlers.Endpoint{"PLAINTEXT": {Host: "node", Port: 9092}},
		Do:        func(_ int64, f func()) { go f() },
		Peers: func(transport.Hooks) peer.Pool {
			return peertest.NewNetwork(clock.System, 1).Join(1, func(kmsg.Request, func(kmsg.Response)) {})
		},
		Connections: quota.NewConnections(), Configure: func(*configs.Network) {},
		Clock: clock.System, Executor: serial.New, Random: rand.Reader,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Join(t.Context()); err != nil {
		t.Error(err)
	}
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	close(log.closed)
	select {
	case message := <-log.late:
		t.Errorf("written after Close: %s", message)
	case <-time.After(2 * slowLogDelay):
	}
}

// slowLogDelay is far longer than Close takes if it does not wait.
const slowLogDelay = 200 * time.Millisecond

// slowLog delays each log line, so that a Close that does not wait for the line returns first.
type slowLog struct {
	slog.Handler
	closed chan struct{}
	late   chan string
}

func (h *slowLog) Handle(ctx context.Context, r slog.Record) error {
	select {
	case <-h.closed:
		h.late <- r.Message
		return nil
	case <-time.After(slowLogDelay):
		return h.Handler.Handle(ctx, r)
	}
}
