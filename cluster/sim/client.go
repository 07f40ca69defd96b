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

// client is a machine outside the cluster. It never crashes, and gets its metadata from any broker.
type client struct {
	w     *world
	id    int32
	kind  string // for messages
	user  string // its principal, where there is an authorizer
	admin bool   // keeps running when the other clients are stopped (world.hushed)
	peers peer.Client
	// leaders is the client's cache of partition leaders.
	leaders map[partition]leader
	// epochs holds the latest leader epochs seen. Metadata with an older epoch is stale.
	epochs map[partition]int32
	// coordinators caches the coordinators of groups and transactional ids.
	coordinators map[coordinated]int32
	unanswering  int32 // the broker whose Metadata request has failed last, or 0
	writes       bool  // produces records that other clients read
	idle         bool  // has finished its work
}

type leader struct{ node, epoch int32 }

// firstClient is the id of the first client in the network.
const firstClient = 1000

// retryPause is how long a client waits after an error.
const retryPause = 100 * time.Millisecond

// requestTimeout is how long a client waits for a response.
const requestTimeout = 3 * time.Second

func (w *world) newClient(kind string) *client {
	c := &client{
		w: w, id: firstClient + w.clientShift + int32(len(w.clients)), kind: kind, user: clientUser,
		leaders: map[partition]leader{}, epochs: map[partition]int32{}, coordinators: map[coordinated]int32{},
	}
	w.clients = append(w.clients, c)
	c.peers = w.net.Join(c.id, nil)
	return c
}

// partition identifies a partition by topic name and index.
type partition struct {
	topic string
	index int32
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// send sends a request to a node's client port. done gets the response, or nil if there is none.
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

// anyNode returns a random broker.
func (c *client) anyNode() int32 { return pick(c.w, c.w.withRole(brokerRole)...).id }

// again calls f after a random backoff.
func (c *client) again(f func()) { c.w.AfterFunc(retryPause/2+c.w.upTo(retryPause), f) }

// ask builds a request and sends it to the leader of a partition. done gets the response, or nil if
// there is none.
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

// follow applies the leader hint from a former leader (KIP-951). It returns false if the hint is not
// newer than the client's metadata.
func (c *client) follow(p partition, hint leader) bool {
	if hint.node < 0 || hint.epoch <= c.epochs[p] {
		return false
	}
	c.leaders[p], c.epochs[p] = hint, hint.epoch
	return true
}

// find asks a random broker for the leader of a partition.
func (c *client) find(p partition, done func()) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.AllowAutoTopicCreation = 12, true
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &p.topic
	req.Topics = append(req.Topics, t)
	node := c.anyNode()
	for c.w.wary && node == c.unanswering {
		node = c.anyNode()
	}
	c.send(node, req, func(r kmsg.Response) {
		if r == nil {
			c.unanswering = node
		} else {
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

// coordinated is a coordinator key: a group id or a transactional id.
type coordinated struct {
	kind coordinator.KeyType
	key  string
}

// askCoordinator builds a request and sends it to the coordinator of a key. done gets the response, or
// nil if there is none.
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

// lose removes a coordinator from the cache, because it may have moved.
func (c *client) lose(kind coordinator.KeyType, key string) {
	delete(c.coordinators, coordinated{kind, key})
}
