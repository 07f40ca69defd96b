package sim

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// client is a machine outside the cluster. It never fails, and asks any node who leads.
type client struct {
	w     *world
	id    int32
	kind  string // for messages
	user  string // its principal, where there is an authorizer
	admin bool   // it goes on when the other clients are hushed
	peers peer.Client
	// leaders of partitions as this client believes.
	leaders map[partition]leader
	// epochs are the latest leader epochs it has seen: what a broker says of an older one is out of date.
	epochs map[partition]int32
	// coordinators of groups and transactional ids, as far as this client has found them.
	coordinators map[coordinated]int32
	writes       bool // records that others read
	idle         bool // it has come to its end
}

type leader struct{ node, epoch int32 }

// firstClient is the id of the first client in the network.
const firstClient = 1000

// retryPause is how long a client waits after an error.
const retryPause = 100 * time.Millisecond

// requestTimeout is how long a client waits for an answer.
const requestTimeout = 3 * time.Second

func (w *world) newClient(kind string) *client {
	c := &client{
		w: w, id: firstClient + int32(len(w.clients)), kind: kind, user: clientUser,
		leaders: map[partition]leader{}, epochs: map[partition]int32{}, coordinators: map[coordinated]int32{},
	}
	w.clients = append(w.clients, c)
	c.peers = w.net.Join(c.id, nil)
	return c
}

// partition names one that a client works with.
type partition struct {
	topic string
	index int32
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// send asks a node. done hears the answer, or nil when there is none.
func (c *client) send(node int32, req kmsg.Request, done func(kmsg.Response)) {
	c.sendTo(node, clientPort, req, done)
}

// sendTo is send to any port.
func (c *client) sendTo(node, port int32, req kmsg.Request, done func(kmsg.Response)) {
	c.peers.Send(peer.Node{ID: node, Port: port}, "client", req, requestTimeout, func(r kmsg.Response, err error) {
		if c.w.hushed && !c.admin {
			return
		}
		if err != nil {
			c.w.note("client %d: %s to node %d: %v", c.id, protocol.APIName(req.Key()), node, err)
			r = nil
		}
		done(r)
	})
}

// anyNode is one of the brokers.
func (c *client) anyNode() int32 { return pick(c.w, c.w.withRole(brokerRole)...).id }

// again calls f a little later.
func (c *client) again(f func()) { c.w.AfterFunc(retryPause/2+c.w.upTo(retryPause), f) }

// ask sends what request makes to the leader of a partition. done hears the answer, or nil when there is none.
func (c *client) ask(p partition, request func(leader) kmsg.Request, done func(kmsg.Response)) {
	l, ok := c.leaders[p]
	if !ok {
		c.find(p, func() { c.ask(p, request, done) })
		return
	}
	c.send(l.node, request(l), func(r kmsg.Response) {
		if r == nil {
			delete(c.leaders, p)
		}
		done(r)
	})
}

// follow takes the hint of a broker that does not lead a partition any more (KIP-951). It returns false when the hint is no
// newer than what the client knows.
func (c *client) follow(p partition, hint leader) bool {
	if hint.node < 0 || hint.epoch <= c.epochs[p] {
		return false
	}
	c.leaders[p], c.epochs[p] = hint, hint.epoch
	return true
}

// find asks any node who leads a partition.
func (c *client) find(p partition, done func()) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation = 12, true
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &p.topic
	req.Topics = append(req.Topics, t)
	c.send(c.anyNode(), req, func(r kmsg.Response) {
		if r != nil {
			for _, t := range r.(*kmsg.MetadataResponse).Topics {
				for _, known := range t.Partitions {
					if known.Partition == p.index && known.Leader != metadata.NoLeader && known.LeaderEpoch >= c.epochs[p] {
						c.leaders[p], c.epochs[p] = leader{known.Leader, known.LeaderEpoch}, known.LeaderEpoch
					}
				}
			}
		}
		if _, ok := c.leaders[p]; ok {
			done()
			return
		}
		c.again(done)
	})
}

// coordinated names what has a coordinator.
type coordinated struct {
	kind coordinator.KeyType
	key  string
}

// askCoordinator sends what request makes to the coordinator of a key. done hears the answer, or nil when there is none.
func (c *client) askCoordinator(kind coordinator.KeyType, key string, request func() kmsg.Request, done func(kmsg.Response)) {
	if node, ok := c.coordinators[coordinated{kind, key}]; ok {
		c.send(node, request(), func(r kmsg.Response) {
			if r == nil {
				c.lose(kind, key)
			}
			done(r)
		})
		return
	}
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKey, req.CoordinatorType = 3, key, int8(kind)
	c.send(c.anyNode(), req, func(r kmsg.Response) {
		if r != nil && r.(*kmsg.FindCoordinatorResponse).ErrorCode == 0 {
			c.coordinators[coordinated{kind, key}] = r.(*kmsg.FindCoordinatorResponse).NodeID
			c.askCoordinator(kind, key, request, done)
			return
		}
		c.again(func() { c.askCoordinator(kind, key, request, done) })
	})
}

// lose forgets a coordinator: another node may be it.
func (c *client) lose(kind coordinator.KeyType, key string) {
	delete(c.coordinators, coordinated{kind, key})
}
