//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/testkit"
	"kserver/protocol"
)

// withoutVoters returns a cluster of combined nodes that are not configured with each other's
// addresses, and their controller addresses.
func withoutVoters(t *testing.T, n int, shared ...string) (c *restartable, servers []string) {
	c = newRestartable(t, "PLAINTEXT", testkit.AllCombined(n), shared...)
	for _, v := range c.config(1).Broker.Quorum.Voters {
		servers = append(servers, v.Address().String())
	}
	c.setAll("controller.quorum.voters", "")
	return c, servers
}

// Each controller authenticates as its own user, which the others know only from the initial users.
func TestFormWithInitialSettings(t *testing.T) {
	t.Parallel()
	const users = `SCRAM-SHA-512=[name=n1,password=p1],SCRAM-SHA-512=[name=n2,password="p2"],SCRAM-SHA-512=[name=n3,password=p3]`
	for _, way := range []string{"bootstrap servers", "initial controllers", "standalone"} {
		t.Run(way, func(t *testing.T) {
			c, servers := withoutVoters(t, 3, testkit.OpenACLs...)
			c.setAll("controller.quorum.bootstrap.servers", strings.Join(servers, ","), "cluster.initial.scram.users", users,
				"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
				"sasl.enabled.mechanisms", "SCRAM-SHA-512", "sasl.mechanism.controller.protocol", "SCRAM-SHA-512",
				"listener.name.controller.scram-sha-512.sasl.jaas.config",
				`org.apache.kafka.common.security.scram.ScramLoginModule required username="n%d" password="p%d";`)
			voters := 3
			switch way {
			case "initial controllers":
				c.setAll("cluster.initial.controllers", "1@"+servers[0]+":AAAAAAAAAAAAAAAAAAAAAg,2@"+servers[1]+",3@"+servers[2])
			case "standalone":
				c.setAll("cluster.initial.controllers", "none")
				c.set(1, "cluster.initial.controllers", "standalone", "controller.quorum.election.timeout.ms", "200")
				voters = 1
			}
			c.start(1, 2, 3)
			for i, b := range c.nodes {
				if got, users := len(b.control.Quorum.Status().Voters), len(b.image().ScramCredentials()); got != voters || users != 3 {
					t.Errorf("node %d has %d voters and %d users", i+1, got, users)
				}
			}
		})
	}
}

// TestRemoveInitialController does what kafka-metadata-quorum.sh remove-controller --unregister does, for a controller that is down.
func TestRemoveInitialController(t *testing.T) {
	t.Parallel()
	c, servers := withoutVoters(t, 3)
	directory := metadata.UUID{3, 3}
	c.setAll("cluster.initial.controllers", "1@"+servers[0]+",2@"+servers[1]+",3@"+servers[2]+":"+directory.String())
	c.start(1, 2, 3)
	cl := client(t, c.nodes[0])
	waitFor(t, "the voter's own directory id", func() bool { return !c.nodes[0].control.Quorum.Status().Voters[2].Directory.IsZero() })
	c.stop(3)
	remove := func(id metadata.UUID) protocol.ErrorCode {
		resp, err := (&kmsg.RemoveRaftVoterRequest{VoterID: 3, VoterDirectoryID: id}).RequestWith(testContext(t), cl)
		if err != nil {
			return protocol.RequestTimedOut
		}
		return protocol.ErrorCode(resp.ErrorCode)
	}
	waitFor(t, "the refusal of another id", func() bool { return remove(metadata.UUID{4}) == protocol.VoterNotFound })
	waitFor(t, "the removal", func() bool { return remove(directory) == protocol.None })
	for id, want := range map[int32]protocol.ErrorCode{3: protocol.None, 4: protocol.ControllerIDNotRegistered} {
		resp, err := (&kmsg.UnregisterControllerRequest{ControllerID: id}).RequestWith(testContext(t), cl)
		if err != nil || protocol.ErrorCode(resp.ErrorCode) != want {
			t.Errorf("unregistering %d: %+v, %v", id, resp, err)
		}
	}
}

func TestBootstrapServerThatLeadsBack(t *testing.T) {
	t.Parallel()
	c, servers := withoutVoters(t, 1)
	c.set(1, "controller.quorum.bootstrap.servers", servers[0])
	cfg := c.config(1)
	cfg.Broker.Quorum.Others = cfg.Broker.Quorum.Bootstrap // as with a Service, which the settings do not reveal
	log := attemptStart(t, cfg)
	waitFor(t, "the advice", func() bool { return log.Has("reaches this node") })
	if err := log.giveUp(); err == nil || log.Has("has the same node.id") {
		t.Errorf("the start ended with %v, or the log blames the node id", err)
	}
}

func TestFirstNodeLosesItsDisk(t *testing.T) {
	t.Parallel()
	for name, clusterID := range map[string][]string{"new id": nil, "same id": {"cluster.id", "AAAAAAAAAAAAAAAAAAAAAg"}} {
		t.Run(name, func(t *testing.T) {
			c, servers := withoutVoters(t, 3, clusterID...)
			c.start(1)
			for id := 2; id <= 3; id++ {
				c.set(id, "controller.quorum.bootstrap.servers", servers[0])
				c.start(id)
				addVoter(t, c.nodes[0], c.nodes[id-1])
			}
			createOnNodes(t, c.nodes, client(t, c.nodes[1]), "t", 1, 2, nil)
			lost := c.nodes[0].control.Formation.Self().Directory.String()
			c.stop(1)
			c.set(1, "log.dirs", t.TempDir())

			advice := "controller.quorum.bootstrap.servers=" + strings.Join(slices.Sorted(slices.Values(servers)), ",") +
				" and lost.log.dirs=" + lost
			b, err := newBroker(c.config(1))
			if err == nil {
				waitFor(t, "the end of the second cluster", func() bool { return len(b.Failed()) > 0 })
				err = <-b.Failed()
				_ = b.Close()
			}
			if !strings.Contains(err.Error(), advice) {
				t.Fatal(err)
			}
			if _, err := newBroker(c.config(1)); err == nil || !strings.Contains(err.Error(), advice) {
				t.Fatalf("a restart on the same directory: %v", err)
			}

			c.set(1, "log.dirs", t.TempDir(), "controller.quorum.bootstrap.servers", strings.Join(servers, ","), "lost.log.dirs", lost)
			c.start(1)
			if _, ok := c.nodes[0].image().Topic("t"); !ok {
				t.Error("the advice does not lead back into the cluster")
			}
		})
	}
}

func TestReplacementKeepsTheAuthorizer(t *testing.T) {
	t.Parallel()
	const key, class = "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	c, servers := withoutVoters(t, 2, key, class, "super.users", "User:ANONYMOUS")
	c.start(1)
	c.set(2, "controller.quorum.bootstrap.servers", servers[0])
	c.start(2)
	c.stop(2)
	c.set(2, "log.dirs", t.TempDir(), key, "")
	for range 2 {
		b, err := newBroker(c.config(2))
		if err == nil {
			stopBroker(t, b)
		}
		if err == nil || !strings.Contains(err.Error(), "set "+key+"="+class) {
			t.Fatalf("the start without the authorizer: %v", err)
		}
	}
	c.set(2, key, class)
	c.start(2)
	c.stop(2)
	c.set(2, key, "") // on its own disk, this is a rolling change
	c.start(2)
}

func TestOnlyProofStopsASingleNode(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "auto", t.TempDir(), growable...)
	defer stopBroker(t, b)
	self, now := b.control.Formation.Self(), time.Now()
	stops := func(edit func(*protocol.RaftMember)) bool {
		listed := protocol.RaftMember{ID: self.ID, Directory: [16]byte{1}, Host: self.Host, Port: self.Port, Votes: true}
		edit(&listed)
		return b.control.Formation.IsSecondCluster(&protocol.RaftMessagesRequest{From: 9, Members: []protocol.RaftMember{listed, {ID: 9}}}, now)
	}
	check := func(what string, want bool, edit func(*protocol.RaftMember)) {
		if got := stops(edit); got != want {
			t.Errorf("%s: stops the node: %t", what, got)
		}
	}
	check("a list with this node", true, func(*protocol.RaftMember) {})
	check("another id", false, func(m *protocol.RaftMember) { m.ID++ })
	check("another address", false, func(m *protocol.RaftMember) { m.Host = "other" })
	check("a list from settings", false, func(m *protocol.RaftMember) { m.Directory = [16]byte{} })
	now = now.Add(time.Hour)
	check("an established node", false, func(*protocol.RaftMember) {})
	check("a restored disk", true, func(m *protocol.RaftMember) { m.Directory = self.Directory })
}

// A second cluster may have several controllers by the time the first cluster contacts it.
func TestSecondClusterOfSeveralStops(t *testing.T) {
	t.Parallel()
	for name, listed := range map[string]int{"joined by another": 1, "formed together": 2} {
		t.Run(name, func(t *testing.T) {
			c, servers := withoutVoters(t, 2)
			c.setAll("controller.quorum.bootstrap.servers", strings.Join(servers[:listed], ","), "controller.quorum.election.timeout.ms", "300")
			c.start(1, 2)
			b := c.nodes[0]
			self, now := b.control.Formation.Self(), time.Now()
			stops := func(directory [16]byte) bool {
				member := protocol.RaftMember{ID: self.ID, Directory: directory, Host: self.Host, Port: self.Port, Votes: true}
				return b.control.Formation.IsSecondCluster(&protocol.RaftMessagesRequest{From: 9, Members: []protocol.RaftMember{member, {ID: 9}}}, now)
			}
			if own, other := stops(self.Directory), stops([16]byte{1}); own || !other {
				t.Errorf("a list of its own cluster stops the node: %t; one with its lost directory: %t", own, other)
			}
		})
	}
}
