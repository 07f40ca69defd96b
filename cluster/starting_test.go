//go:build e2e

package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/api/handlers"
	"kserver/cluster/peer"
	"kserver/cluster/peer/peertest"
	"kserver/internal/clock"
	"kserver/internal/testkit"
	"kserver/protocol"
	"kserver/security/certificates/certificatestest"
)

// restartable is a cluster whose nodes keep their addresses and directories over restarts.
type restartable struct {
	t        *testing.T
	settings [][]string // by node.id - 1; later ones override earlier ones, and %d is the node.id
	nodes    []*Broker  // nil while stopped
}

// newRestartable configures a node for each of roles, with one listener for clients of the given name.
func newRestartable(t *testing.T, listener string, roles []string, shared ...string) *restartable {
	c := &restartable{t: t, nodes: make([]*Broker, len(roles))}
	layout := newLayout(t, roles...)
	layout.Listener = listener
	for i := range roles {
		c.settings = append(c.settings, slices.Concat(longSessions, shared, layout.Settings(i+1)))
	}
	t.Cleanup(func() {
		for id := len(roles); id > 0; id-- {
			c.stop(id)
		}
	})
	return c
}

func (c *restartable) set(id int, settings ...string) {
	c.settings[id-1] = append(c.settings[id-1], settings...)
}

func (c *restartable) setAll(settings ...string) {
	for i := range c.settings {
		c.set(i+1, settings...)
	}
}

func (c *restartable) config(id int) Config {
	c.t.Helper()
	return Config{Broker: parseSettings(c.t, withID(id, c.settings[id-1])...), Logger: logger(c.t, int32(id))}
}

// start starts nodes at the same time, and waits until they serve.
func (c *restartable) start(ids ...int) {
	c.t.Helper()
	var starting sync.WaitGroup
	for _, id := range ids {
		cfg := c.config(id)
		starting.Go(func() { c.startWith(cfg) })
	}
	if starting.Wait(); c.t.Failed() {
		c.t.FailNow()
	}
}

func (c *restartable) startWith(cfg Config) {
	var err error
	if c.nodes[cfg.Broker.NodeID-1], err = serve(c.t, cfg); err != nil {
		c.t.Errorf("node %d: %v", cfg.Broker.NodeID, err)
	}
}

func (c *restartable) stop(ids ...int) {
	for _, id := range ids {
		if b := c.nodes[id-1]; b != nil {
			c.nodes[id-1] = nil
			stopBroker(c.t, b)
		}
	}
}

// allowOnCluster gives users permissions on the cluster resource, which denies access to all other users.
func allowOnCluster(t *testing.T, admin *kadm.Client, operations []kadm.ACLOperation, users ...string) {
	t.Helper()
	acls := kadm.NewACLs().Allow(users...).AllowHosts("*").Clusters().Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)
	created, err := admin.CreateACLs(testContext(t), acls)
	if err != nil || slices.ContainsFunc(created, func(r kadm.CreateACLsResult) bool { return r.Err != nil }) {
		t.Fatal(err, created)
	}
}

// withoutSockets opens a node on a simulated network. ask sends the node a request as a given user.
func (c *restartable) withoutSockets(id int, net *peertest.Network) (node *Node, ask func(string, handlers.Audience, kmsg.Request) kmsg.Response) {
	node, err := newNode(c.config(id), func() peer.Pool { return net.Join(int32(id), nil) }, Environment{})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		if err := node.Close(); err != nil {
			c.t.Error(err)
		}
	})
	return node, func(user string, from handlers.Audience, req kmsg.Request) kmsg.Response {
		answer := make(chan kmsg.Response, 1)
		who := &handlers.Client{From: from, Addr: netip.MustParseAddrPort("127.0.0.1:1"), Principal: protocol.Principal{Type: "User", Name: user}}
		node.Requests().Serve(req, who, func(resp kmsg.Response) { answer <- resp })
		return <-answer
	}
}

// TestEmptyControllerAsksForACLs: a controller with an empty disk does not conclude that the cluster has no ACLs.
func TestEmptyControllerAsksForACLs(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(2), append(testkit.OpenACLs, "super.users", "User:ANONYMOUS")...)
	c.start(1, 2)
	allowOnCluster(t, kadm.NewClient(client(t, c.nodes[0])), []kadm.ACLOperation{kadm.OpClusterAction}, "User:node")
	awaitMetadata(t, c.nodes)
	c.stop(2, 1)
	c.set(2, "log.dirs", t.TempDir())

	net := peertest.NewNetwork(clock.System, 1)
	_, askOther := c.withoutSockets(1, peertest.NewNetwork(clock.System, 1))
	net.Join(1, func(req kmsg.Request, answer func(kmsg.Response)) {
		answer(askOther("node", handlers.Controllers, req))
	})
	empty, ask := c.withoutSockets(2, net)
	admits := func(user string) bool {
		return ask(user, handlers.Controllers, &protocol.RaftMessagesRequest{From: 1}).(*protocol.RaftMessagesResponse).ErrorCode == 0
	}
	if admits("stranger") {
		t.Error("a stranger is admitted before another controller has answered")
	}
	empty.Start()
	waitFor(t, "the other controller's user to be admitted", func() bool { return admits("node") })
	if admits("stranger") {
		t.Error("a stranger is admitted after another controller has answered")
	}
}

// TestAnswersWithoutACLsAdmitNobody: a response from another controller does not prove that the
// cluster has no ACLs.
func TestAnswersWithoutACLsAdmitNobody(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		voters int
		answer protocol.RaftMessagesResponse
	}{
		"refusal":                  {2, protocol.RaftMessagesResponse{ErrorCode: int16(protocol.ClusterAuthorizationFailed)}},
		"another cluster":          {2, protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InconsistentClusterID)}},
		"no state":                 {2, protocol.RaftMessagesResponse{Holds: true}},
		"two empty disks of three": {3, protocol.RaftMessagesResponse{}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(tc.voters), testkit.OpenACLs...)
			net := peertest.NewNetwork(clock.System, 1)
			var asked atomic.Int32
			net.Join(1, func(_ kmsg.Request, answer func(kmsg.Response)) {
				answer(new(tc.answer))
				asked.Add(1)
			})
			empty, ask := c.withoutSockets(2, net)
			empty.Start()
			waitFor(t, "repeated requests", func() bool { return asked.Load() >= 3 })
			req := &protocol.RaftMessagesRequest{From: 1}
			if ask("stranger", handlers.Controllers, req).(*protocol.RaftMessagesResponse).ErrorCode == 0 {
				t.Error("a stranger is admitted")
			}
		})
	}
}

// TestOutdatedACLsAdmitNobody: a cluster forms without super users, and gets its first ACL while a
// voter is down. That voter trusts neither its own outdated log nor, if its disk is empty, another
// voter with an outdated log.
func TestOutdatedACLsAdmitNobody(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3), testkit.OpenACLs...)
	c.start(1, 2, 3)
	c.stop(3)
	allowOnCluster(t, kadm.NewClient(client(t, c.nodes[0])), []kadm.ACLOperation{kadm.OpClusterAction}, "User:ANONYMOUS")
	c.stop(2, 1)

	t.Run("without the other voters", func(t *testing.T) {
		c := &restartable{t: t, settings: slices.Clone(c.settings)}
		c.set(2, "log.dirs", t.TempDir(), "super.users", "User:node")
		c.set(3, "super.users", "User:node")
		_, askOutdated := c.withoutSockets(3, peertest.NewNetwork(clock.System, 1))
		net := peertest.NewNetwork(clock.System, 1)
		var asked atomic.Int32
		net.Join(3, func(req kmsg.Request, answer func(kmsg.Response)) {
			answer(askOutdated("node", handlers.Controllers, req))
			asked.Add(1)
		})
		empty, askEmpty := c.withoutSockets(2, net)
		empty.Start()
		waitFor(t, "repeated requests", func() bool { return asked.Load() >= 3 })
		req := &protocol.RaftMessagesRequest{From: 1}
		if askOutdated("stranger", handlers.Controllers, req).(*protocol.RaftMessagesResponse).ErrorCode == 0 {
			t.Error("the voter with the outdated log admits a stranger")
		}
		if askEmpty("stranger", handlers.Controllers, req).(*protocol.RaftMessagesResponse).ErrorCode == 0 {
			t.Error("the voter with the empty disk admits a stranger")
		}
	})

	c.start(1, 3)
	c.set(2, "log.dirs", t.TempDir())
	c.start(2)
}

// TestControllerMissedACLsOfItsPeers: nodes form a cluster, each with its own user and none a super
// user. One node is down while the others get new users, and then loses its disk.
func TestControllerMissedACLsOfItsPeers(t *testing.T) {
	t.Parallel()
	login := func(user string) []string {
		return []string{"sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required username="` + user +
			`" password="p" user_old1="p" user_old2="p" user_old3="p" user_new1="p" user_new2="p";`}
	}
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3), slices.Concat(testkit.OpenACLs, login("old%d"), []string{
		"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN",
		"super.users", "User:ANONYMOUS",
	})...)
	c.start(1, 2, 3)
	admin, action := kadm.NewClient(client(t, c.nodes[0])), []kadm.ACLOperation{kadm.OpClusterAction}
	allowOnCluster(t, admin, action, "User:old1", "User:old2", "User:old3")
	awaitMetadata(t, c.nodes)
	c.stop(3)
	allowOnCluster(t, kadm.NewClient(client(t, c.nodes[0])), action, "User:new1", "User:new2")
	c.stop(2, 1)
	c.set(1, login("new1")...)
	c.set(2, login("new2")...)
	c.start(1, 3)

	c.start(2)
	c.stop(3)
	c.set(3, "log.dirs", t.TempDir(), "allow.everyone.if.no.acl.found", "false")
	c.start(3)
}

// TestAuthorizationBeforeMetadataIsCurrent: a node that has not found its quorum yet serves only super
// users, but accepts quorum messages from users that have ClusterAction in its own log.
func TestAuthorizationBeforeMetadataIsCurrent(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"broker,controller"}, append(testkit.OpenACLs, "super.users", "User:ANONYMOUS")...)
	c.start(1)
	allowOnCluster(t, kadm.NewClient(client(t, c.nodes[0])), []kadm.ACLOperation{kadm.OpAll}, "User:node")
	c.stop(1)

	_, ask := c.withoutSockets(1, peertest.NewNetwork(clock.System, 1))
	const denied = int16(protocol.ClusterAuthorizationFailed)
	describe := &kmsg.DescribeACLsRequest{Version: 3, ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
	for user, want := range map[string]struct{ raft, others int16 }{"ANONYMOUS": {0, 0}, "node": {0, denied}, "stranger": {denied, denied}} {
		if got := ask(user, handlers.Controllers, &protocol.RaftMessagesRequest{From: 2}).(*protocol.RaftMessagesResponse); got.ErrorCode != want.raft {
			t.Errorf("RaftMessages of %s: error %d, want %d", user, got.ErrorCode, want.raft)
		}
		for _, from := range []handlers.Audience{handlers.Controllers, handlers.Clients} {
			if got := ask(user, from, describe).(*kmsg.DescribeACLsResponse); got.ErrorCode != want.others {
				t.Errorf("DescribeAcls of %s, audience %d: error %d, want %d", user, from, got.ErrorCode, want.others)
			}
		}
	}
}

// scramLogin returns the settings with which a node authenticates to other nodes.
func scramLogin(user, password string) []string {
	return []string{"sasl.jaas.config", fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", user, password)}
}

// TestSecuredClusterRestarts: dedicated controllers and a broker use SCRAM over TLS and get
// ClusterAction from ACLs. They reconnect after users and passwords change, and after a full restart.
func TestSecuredClusterRestarts(t *testing.T) {
	t.Parallel()
	authority := certificatestest.New(t, "Ours")
	c := newRestartable(t, "SASL_SSL", []string{"controller", "controller", "controller", "broker"}, slices.Concat(
		withTLS(t, authority, 4), testkit.OpenACLs, scramLogin("node", "first"), []string{
			"listener.security.protocol.map", "SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
			"super.users", "User:admin",
		})...)
	c.start(1, 2, 3, 4)
	login := func(user, password string) *kgo.Client {
		return client(t, c.nodes[3], certified(t, authority, authority.Issue(t, "client", nil)), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	setPassword := func(by *kadm.Client, user, password string) {
		t.Helper()
		set, err := by.AlterUserSCRAMs(testContext(t), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
		if err != nil || set[user].Err != nil {
			t.Fatal(err, set)
		}
		awaitMetadata(t, c.nodes)
	}
	setPassword(kadm.NewClient(login("node", "first")), "admin", "a")
	admin := kadm.NewClient(login("admin", "a"))
	allowOnCluster(t, admin, []kadm.ACLOperation{kadm.OpClusterAction}, "User:node", "User:next")
	setPassword(admin, "node", "first")
	setPassword(admin, "next", "n")

	// The others still log in as the user that this node no longer has in its configuration.
	c.stop(1)
	c.set(1, scramLogin("next", "n")...)
	c.start(1)

	c.stop(4, 3, 2, 1)
	c.setAll(scramLogin("next", "n")...)
	c.start(1, 2, 3, 4)

	// The password changes while node 3 is down, so its log has the old one.
	c.stop(3)
	setPassword(kadm.NewClient(login("admin", "a")), "next", "changed")
	c.stop(4, 2, 1)
	c.setAll(scramLogin("next", "changed")...)
	c.start(1, 3, 4)
	createTopic(t, login("admin", "a"), "t", 1, nil)
}

// TestTopicRecreatedWhileNodeIsDown: the node sets the old topic's log aside and replicates the new topic.
func TestTopicRecreatedWhileNodeIsDown(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", testkit.AllCombined(3))
	c.start(1, 2, 3)
	// Stop a follower: the leader keeps sending it heartbeats with its old commit index.
	leader := 0
	waitFor(t, "a leader", func() bool { leader = int(c.nodes[0].control.Quorum.Status().Leader); return leader > 0 })
	follower, up := leader%3+1, c.nodes[leader-1]
	cl := client(t, up)
	createOnNodes(t, c.nodes, cl, "t", 1, 3, nil)
	c.stop(follower)
	if r, err := kadm.NewClient(cl).DeleteTopic(testContext(t), "t"); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	createOnNodes(t, c.nodes, cl, "t", 1, 3, nil)
	if err := client(t, up).ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.start(follower)
	waitFor(t, "the node in the ISR", func() bool { return slices.Contains(up.topic(t, "t").Partitions[0].ISR, int32(follower)) })
}
