//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// growable are the settings that also open a listener for other controllers.
var growable = []string{"listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "default.replication.factor", "1"}

// controllerAddress is where other controllers reach a node.
func (b *Broker) controllerAddress() string {
	_, address, _ := strings.Cut(b.Listening()[len(b.Listening())-1], "://")
	return address
}

// joinNodes starts nodes with the next ids, joins them to the cluster of first, and makes them voters.
func joinNodes(t *testing.T, first *Broker, n int, settings ...string) []*Broker {
	t.Helper()
	nodes := []*Broker{first}
	for id := 2; id <= n; id++ {
		own := []string{"node.id", fmt.Sprint(id), "controller.quorum.bootstrap.servers", first.controllerAddress()}
		b := startBroker(t, "auto", t.TempDir(), slices.Concat(growable, own, settings)...)
		nodes = append(nodes, b)
		addVoter(t, first, b)
	}
	return nodes
}

// addVoter makes a controller a voter through a client request.
func addVoter(t *testing.T, on, b *Broker) {
	t.Helper()
	self := b.control.Quorum.Status()
	req := kmsg.NewPtrAddRaftVoterRequest()
	at := self.Followers[0]
	for _, f := range self.Followers {
		if f.ID == b.cfg.Broker.NodeID {
			at = f
		}
	}
	req.VoterID, req.VoterDirectoryID, req.TimeoutMillis = at.ID, at.Directory, 10000
	req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: "CONTROLLER", Host: at.Host, Port: uint16(at.Port)}}
	waitFor(t, "a vote for the controller", func() bool {
		r, err := req.RequestWith(testContext(t), client(t, on))
		if err != nil {
			t.Fatal(err)
		}
		if code := protocol.ErrorCode(r.ErrorCode); code != protocol.None && code != protocol.RequestTimedOut {
			t.Fatalf("%s: %s", code, *r.ErrorMessage)
		}
		return r.ErrorCode == 0
	})
}

// replicateAll gives every partition a replica on each node, with nodes[leader] as its preferred and
// actual leader.
func replicateAll(t *testing.T, nodes []*Broker, leader int) {
	t.Helper()
	ctx := testContext(t)
	admin := kadm.NewClient(client(t, nodes[leader]))
	replicas := []int32{int32(leader + 1)}
	for i := range nodes {
		if i != leader {
			replicas = append(replicas, int32(i+1))
		}
	}
	var move kadm.AlterPartitionAssignmentsReq
	for topic := range nodes[leader].image().Topics() {
		for i := range topic.Partitions {
			move.Assign(topic.Name, int32(i), replicas)
		}
	}
	if r, err := admin.AlterPartitionAssignments(ctx, move); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	waitFor(t, "all replicas in sync", func() bool {
		for topic := range nodes[leader].image().Topics() {
			for _, p := range topic.Partitions {
				if len(p.ISR) != len(nodes) || p.Reassigning() {
					return false
				}
			}
		}
		return true
	})
	if _, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
		t.Fatal(err)
	}
	for _, b := range nodes {
		waitFor(t, "the new leader", func() bool {
			for topic := range b.image().Topics() {
				for _, p := range topic.Partitions {
					if p.Leader != replicas[0] {
						return false
					}
				}
			}
			return true
		})
	}
}

// TestGrow: a single node with data grows into a cluster of three, and any two nodes keep working
// without the third.
func TestGrow(t *testing.T) {
	t.Parallel()
	first := startBroker(t, "auto", t.TempDir(), growable...)
	createTopic(t, client(t, first), "t", 3, nil)
	nodes := joinNodes(t, first, 3)
	for _, b := range nodes {
		waitFor(t, "three voters", func() bool { return len(b.control.Quorum.Status().Voters) == 3 })
	}
	replicateAll(t, nodes, 1)
	stopBroker(t, first)
	for _, b := range nodes[1:] {
		createTopic(t, client(t, b), fmt.Sprint("without-", b.cfg.Broker.NodeID), 1, nil)
	}
	for _, b := range nodes[1:] {
		stopBroker(t, b)
	}
}
