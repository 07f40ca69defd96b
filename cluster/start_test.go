package cluster

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/cluster/peer"
	"kserver/cluster/transport"
	"kserver/internal/lifetime"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
)

func TestMain(m *testing.M) {
	slowtest.Overlap()
	m.Run()
}

// waitFor polls the state of nodes in this process.
var waitFor = testkit.Quick.WaitFor

func parseSettings(t *testing.T, settings ...string) *configs.Broker {
	t.Helper()
	cfg, err := configs.ParseBroker(testkit.Pairs(configs.FlagSetting, settings)...)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// logger writes the log of a node to the test's output, and to also.
func logger(t *testing.T, id int32, also ...io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(io.MultiWriter(append(also, t.Output())...), nil)).With("on", id)
}

// configure completes cfg with a logger, and with settings on top of testkit.Alone.
func configure(t *testing.T, cfg Config, settings ...string) Config {
	t.Helper()
	slowtest.SkipIfShort(t)
	if cfg.Broker = parseSettings(t, testkit.Alone(t, settings...)...); cfg.Logger == nil {
		cfg.Logger = logger(t, cfg.Broker.NodeID)
	}
	return cfg
}

// startTimeout lets a node that never serves fail its test, which prints its log.
const startTimeout = 2 * time.Minute

// newBroker is New with startTimeout.
func newBroker(cfg Config) (*Broker, error) {
	if testing.Short() {
		panic("a test starts a broker without slowtest.SkipIfShort")
	}
	until, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	cfg.Until = until
	return New(cfg)
}

// newNode is NewNode in a scope of its own. It completes env for a node without sockets, whose peers come from connect.
func newNode(cfg Config, connect func() peer.Pool, env Environment) (n *Node, err error) {
	scope := lifetime.New()
	env.Do = func(_ int64, f func()) { scope.Go(f) }
	env.Peers = func(transport.Hooks) peer.Pool { return connect() }
	env.Connections, env.Configure = quota.NewConnections(), func(*configs.Network) {}
	scope.Run(func() { n, err = NewNode(cfg, env.in(scope)) })
	return n, err
}

// serve creates a node and starts it. Any goroutine may call it.
func serve(t *testing.T, cfg Config) (*Broker, error) {
	b, err := newBroker(cfg)
	if err != nil {
		return nil, err
	}
	if err := b.Start(); err != nil {
		stopBroker(t, b)
		return nil, err
	}
	return b, nil
}

// start starts the node that configure describes. The caller must stop it.
func start(t *testing.T, cfg Config, settings ...string) *Broker {
	t.Helper()
	cfg = configure(t, cfg, settings...)
	b, err := serve(t, cfg)
	if err != nil {
		if slices.Contains(settings, "io_uring") && strings.Contains(err.Error(), "io_uring") {
			t.Skipf("io_uring is not available here: %v", err)
		}
		t.Fatalf("node %d: %v", cfg.Broker.NodeID, err)
	}
	return b
}

func stopBroker(t *testing.T, b *Broker) {
	t.Helper()
	testkit.Stop(t, b)
}

// startBroker is start with a backend and log directories.
func startBroker(t *testing.T, backend, dirs string, settings ...string) *Broker {
	t.Helper()
	return start(t, Config{}, append([]string{"io.backend", backend, "log.dirs", dirs, "num.network.threads", "2"}, settings...)...)
}
