package cluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"kserver/cluster/configs"
	"kserver/internal/slowtest"
)

// logText collects log output so that a test can search it.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logText) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

// votersOf returns the controller.quorum.voters value for running nodes.
func votersOf(nodes []*Broker) string {
	var list []string
	for _, b := range nodes {
		list = append(list, fmt.Sprintf("%d@%s", b.cfg.Broker.NodeID, b.controllerAddress()))
	}
	return strings.Join(list, ",")
}

// startWrong starts a node in the background that will never serve, and returns its log.
func startWrong(t *testing.T, settings ...string) *logText {
	t.Helper()
	slowtest.SkipIfShort(t)
	log := &logText{}
	list := []configs.Setting{configs.FlagSetting("num.network.threads", "1"), configs.FlagSetting("initial.broker.registration.timeout.ms", "3000")}
	for i := 0; i < len(settings); i += 2 {
		list = append(list, configs.FlagSetting(settings[i], settings[i+1]))
	}
	cfg, err := configs.ParseBroker(list...)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := newBroker(Config{Broker: cfg, Logger: slog.New(slog.NewTextHandler(io.MultiWriter(log, t.Output()), nil)).With("on", "wrong")})
		ended <- err
	}()
	t.Cleanup(func() {
		if err := <-ended; err == nil {
			t.Error("a node that is wrong serves")
		}
	})
	return log
}

// epochOf returns the leader epoch of the metadata quorum.
func epochOf(b *Broker) int32 { return b.control.Quorum.Status().Epoch }

// TestDuplicateNodeID: a node with the id of another node gets an error, and the other nodes keep their leader.
func TestDuplicateNodeID(t *testing.T) {
	nodes := startNodes(t, 3)
	before := epochOf(nodes[0])
	for id := range 3 {
		log := startWrong(t, "node.id", fmt.Sprint(id+1), "controller.quorum.voters", votersOf(nodes),
			"listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+freeAddresses(t, 1)[0], "log.dirs", t.TempDir())
		waitFor(t, "the reason in the log of the node that is wrong", func() bool { return log.has("another running node has the same node.id") })
	}
	createTopic(t, client(t, nodes[0]), "t", 1, nil)
	if after := epochOf(nodes[0]); after != before {
		t.Errorf("the controllers went from epoch %d to %d", before, after)
	}
}

// TestClientsAtTheControllerPort: a client that connects to the controller listener by mistake is refused and does no harm.
func TestClientsAtTheControllerPort(t *testing.T) {
	nodes := startNodes(t, 3)
	before := epochOf(nodes[0])
	for _, b := range nodes {
		address := b.controllerAddress()
		web := http.Client{Timeout: 10 * time.Second}
		if resp, err := web.Get("http://" + address + "/"); err == nil {
			resp.Body.Close()
			t.Errorf("HTTP has the answer %s", resp.Status)
		}
		if conn, err := tls.DialWithDialer(&net.Dialer{Timeout: 10 * time.Second}, "tcp", address, &tls.Config{InsecureSkipVerify: true}); err == nil {
			conn.Close()
			t.Error("TLS is taken")
		}
	}
	createTopic(t, client(t, nodes[0]), "t", 1, nil)
	if after := epochOf(nodes[0]); after != before {
		t.Errorf("the controllers went from epoch %d to %d", before, after)
	}
}

// TestWrongAddresses: a broker logs a problem if its advertised address is unreachable or reaches
// another broker, or if the other brokers lack its inter-broker listener.
func TestWrongAddresses(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	nobody := freeAddresses(t, 1)[0]
	for name, test := range map[string]struct{ settings, want string }{
		"nobody's":         {"advertised.listeners=PLAINTEXT://" + nobody, "this broker cannot connect to its own advertised address"},
		"another broker's": {"advertised.listeners=PLAINTEXT://" + nodes[0].address(), "another broker responds at this broker's advertised address"},
		"another listener": {"inter.broker.listener.name=INSIDE", "another broker lacks this broker's inter-broker listener"},
	} {
		t.Run(name, func(t *testing.T) {
			key, value, _ := strings.Cut(test.settings, "=")
			log := &logText{}
			list := []configs.Setting{
				configs.FlagSetting("node.id", "4"), configs.FlagSetting("process.roles", "broker"), configs.FlagSetting("num.network.threads", "1"),
				configs.FlagSetting("controller.quorum.voters", votersOf(nodes)), configs.FlagSetting("log.dirs", t.TempDir()),
				configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0,INSIDE://127.0.0.1:0"),
				configs.FlagSetting("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT"),
				configs.FlagSetting(key, value),
			}
			if key != "inter.broker.listener.name" {
				list = append(list, configs.FlagSetting("inter.broker.listener.name", "PLAINTEXT"))
			}
			cfg, err := configs.ParseBroker(list...)
			if err != nil {
				t.Fatal(err)
			}
			b, err := newBroker(Config{Broker: cfg, Logger: slog.New(slog.NewTextHandler(io.MultiWriter(log, t.Output()), nil)).With("on", 4)})
			if err != nil {
				t.Fatal(err)
			}
			defer stopBroker(t, b)
			if err := b.Start(); err != nil {
				t.Fatal(err)
			}
			waitFor(t, "the reason in the log", func() bool { return log.has(test.want) })
		})
	}
}

// TestOtherVoters: a new node whose voter list differs from the cluster's logs the mismatch and takes
// no part in elections. So does a node that was already a member of the cluster.
func TestOtherVoters(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	dir := t.TempDir()
	two, own := strings.Join(strings.Split(votersOf(nodes), ",")[:2], ","), freeAddresses(t, 1)[0]
	for _, voters := range []string{two + ",4@" + own, two + ",4@" + own + ",5@" + freeAddresses(t, 1)[0]} {
		log := &logText{}
		cfg, err := configs.ParseBroker(configs.FlagSetting("node.id", "4"), configs.FlagSetting("num.network.threads", "1"),
			configs.FlagSetting("controller.quorum.voters", voters), configs.FlagSetting("log.dirs", dir), configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0"))
		if err != nil {
			t.Fatal(err)
		}
		b, err := newBroker(Config{Broker: cfg, Logger: slog.New(slog.NewTextHandler(io.MultiWriter(log, t.Output()), nil)).With("on", 4)})
		if err != nil {
			t.Fatal(err)
		}
		if !log.has("controller.quorum.voters differs from the cluster's voters") {
			t.Error("the log does not say that the lists differ")
		}
		if s := b.control.Quorum.Status(); len(s.Voters) != 3 || s.Voting {
			t.Errorf("the new node knows the voters %v, and votes: %t", s.Voters, s.Voting)
		}
		stopBroker(t, b)
	}
	createTopic(t, client(t, nodes[0]), "t", 1, nil)
}

// TestControllerWithDiskOfAnotherCluster: such a node is refused from its first message on, and its
// metadata stays unchanged.
func TestControllerWithDiskOfAnotherCluster(t *testing.T) {
	t.Parallel()
	roles := []string{"controller", "controller", "controller"}
	ours, theirs := newRestartable(t, "PLAINTEXT", roles), newRestartable(t, "PLAINTEXT", roles)
	theirs.start(1, 2, 3)
	theirs.stop(1, 2, 3)
	ours.start(1, 2, 3)
	ours.stop(1, 2, 3)
	ours.start(1, 2) // in a later epoch than theirs

	ours.set(3, "log.dirs", theirs.config(3).Broker.Storage.Dirs[0])
	cfg, log := ours.config(3), &logText{}
	until, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	cfg.Until, cfg.Logger = until, slog.New(slog.NewTextHandler(io.MultiWriter(log, t.Output()), nil))
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if b, err := New(cfg); err == nil {
			t.Error("the node has taken over the metadata of this cluster")
			stopBroker(t, b)
		}
	}()
	waitFor(t, "the reason in the log", func() bool {
		select {
		case <-ended:
			return true
		default:
		}
		return log.has("a controller belongs to a different cluster") && log.has("a different cluster treats this node as its member")
	})
	giveUp()
	<-ended
	theirs.start(1, 3)
}
