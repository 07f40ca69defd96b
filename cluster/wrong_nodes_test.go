//go:build e2e

package cluster

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"kserver/internal/testkit"
)

// votersOf returns the controller.quorum.voters value for running nodes.
func votersOf(nodes []*Broker) string {
	var list []string
	for _, b := range nodes {
		list = append(list, fmt.Sprintf("%d@%s", b.cfg.Broker.NodeID, b.controllerAddress()))
	}
	return strings.Join(list, ",")
}

// epochOf returns the leader epoch of the metadata quorum.
func epochOf(b *Broker) int32 { return b.control.Quorum.Status().Epoch }

// TestDuplicateNodeID: a node with the id of another node gets an error, and the other nodes keep their leader.
func TestDuplicateNodeID(t *testing.T) {
	nodes := startNodes(t, 3)
	before := epochOf(nodes[0])
	for id := range 3 {
		log := attemptStart(t, configure(t, Config{}, "node.id", fmt.Sprint(id+1), "controller.quorum.voters", votersOf(nodes),
			"listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://"+freeAddresses(t, 1)[0], "num.network.threads", "1",
			"initial.broker.registration.timeout.ms", "3000"))
		defer func() {
			if log.wait() == nil {
				t.Error("a node that is wrong serves")
			}
		}()
		waitFor(t, "the reason in the log", func() bool { return log.Has("another running node has the same node.id") })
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
			log := &testkit.Log{}
			b := start(t, Config{Logger: logger(t, 4, log)}, "node.id", "4", "process.roles", "broker", "num.network.threads", "1",
				"controller.quorum.voters", votersOf(nodes), "listeners", "PLAINTEXT://127.0.0.1:0,INSIDE://127.0.0.1:0",
				"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT",
				"inter.broker.listener.name", "PLAINTEXT", key, value)
			defer stopBroker(t, b)
			waitFor(t, "the reason in the log", func() bool { return log.Has(test.want) })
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
		log := &testkit.Log{}
		b, err := newBroker(configure(t, Config{Logger: logger(t, 4, log)},
			"node.id", "4", "num.network.threads", "1", "controller.quorum.voters", voters, "log.dirs", dir))
		if err != nil {
			t.Fatal(err)
		}
		if !log.Has("controller.quorum.voters differs from the cluster's voters") {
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
	log := attemptStart(t, ours.config(3))
	waitFor(t, "the reason in the log", func() bool {
		select {
		case <-log.ended:
			return true
		default:
		}
		return log.Has("a controller belongs to a different cluster") && log.Has("a different cluster treats this node as its member")
	})
	if log.giveUp() == nil {
		t.Error("the node has taken over the metadata of this cluster")
	}
	theirs.start(1, 3)
}
