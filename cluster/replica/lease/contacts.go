package lease

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica/perbroker"
)

const (
	// pingTimeout is how long a fetch may go unanswered before its leader is pinged, and the timeout of that ping. A large
	// response or a slow disk delays a fetch, but not a ping.
	pingTimeout = 2 * time.Second
	// unreachableAfter is how long a broker must have answered neither to count as unreachable.
	unreachableAfter = 5 * time.Second
	// fetchPause is how long a follower may send no fetch before a leader without a lease pings it.
	fetchPause = time.Second
)

// Contacts holds what replication tells this broker about the other brokers. It is evidence for the controller, which
// otherwise sees only heartbeats, and for a leader that has no lease.
type Contacts struct {
	lease   *Lease
	brokers perbroker.Map[contact]
}

// contact is what Contacts knows of one broker.
type contact struct {
	heard   time.Time // of its last request or response
	fetched time.Time // of its last request
	asked   time.Time // of the oldest request that it has not answered, or zero
	pinging bool
	// refuses and unreachable are the result of the last ping, until the broker responds.
	refuses, unreachable bool
	// mayLead is set if the last ping has found this broker fenced, or has timed out when it may be. A fetch clears it.
	mayLead bool
}

// update calls edit with the contact of a broker, which it creates if necessary.
func (cs *Contacts) update(broker int32, edit func(c *contact, now time.Time)) {
	cs.brokers.With(broker, func(c *contact) { edit(c, cs.lease.cfg.Clock.Now()) })
}

func (c *contact) owesResponse(now time.Time) {
	if c.asked.IsZero() {
		c.asked = now
	}
}

func (c *contact) responded(now time.Time) {
	c.heard, c.asked, c.refuses, c.unreachable = now, time.Time{}, false, false
}

// Asked records that a fetch was sent to a leader.
func (cs *Contacts) Asked(leader int32) { cs.update(leader, (*contact).owesResponse) }

// Responded records that a leader has answered a fetch.
func (cs *Contacts) Responded(leader int32) { cs.update(leader, (*contact).responded) }

// FetchedBy records the arrival of a follower's fetch request.
func (cs *Contacts) FetchedBy(follower int32) {
	if _, registered := cs.lease.cfg.Image().Broker(follower); registered {
		cs.update(follower, func(c *contact, now time.Time) { c.heard, c.fetched, c.mayLead = now, now, false })
	}
}

// SinceFetch returns the time since a broker's last fetch request.
func (cs *Contacts) SinceFetch(broker int32) (d time.Duration) {
	cs.update(broker, func(c *contact, now time.Time) { d = now.Sub(c.fetched) })
	return d
}

// RefusedBy records that a broker has refused a connection.
func (cs *Contacts) RefusedBy(broker int32) {
	cs.update(broker, func(c *contact, now time.Time) {
		c.owesResponse(now)
		c.refuses = true
	})
}

// ping asks a broker for the list of unfenced brokers, unless that is in progress.
func (cs *Contacts) ping(broker int32) {
	node, begin := cs.lease.cfg.Nodes(broker)
	cs.update(broker, func(c *contact, _ time.Time) {
		if begin = begin && !c.pinging; begin {
			c.pinging = true
		}
	})
	if !begin {
		return
	}
	longSession := cs.lease.TakesAcksOne()
	self := func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == cs.lease.cfg.NodeID }
	cs.lease.cfg.Peers.Send(node, peer.ProbeClass, kmsg.NewPtrDescribeClusterRequest(), pingTimeout, func(r kmsg.Response, err error) {
		cs.update(broker, func(c *contact, now time.Time) {
			if c.pinging = false; err == nil {
				c.responded(now)
				c.mayLead = !slices.ContainsFunc(r.(*kmsg.DescribeClusterResponse).Brokers, self)
				return
			}
			c.refuses, c.unreachable = errors.Is(err, syscall.ECONNREFUSED), !c.asked.IsZero() && now.Sub(c.asked) >= unreachableAfter
			sessionMayBeOver := !longSession || now.Sub(c.fetched) >= metadata.KafkaSession
			c.mayLead = !c.refuses && sessionMayBeOver
		})
	})
}

// Report returns the evidence about the unfenced brokers for a heartbeat. It pings those that owe a response, even
// if they lead nothing any more, so that leadership returns to them only when they can be reached.
func (cs *Contacts) Report() (list []metadata.Contact) {
	image := cs.lease.cfg.Image()
	for _, id := range cs.brokers.IDs() {
		if b, ok := image.Broker(id); !ok || b.Fenced {
			cs.brokers.Forget(id)
			continue
		}
		cs.update(id, func(c *contact, now time.Time) {
			if !c.asked.IsZero() && now.Sub(c.asked) >= pingTimeout {
				cs.lease.cfg.Clock.AfterFunc(0, func() { cs.ping(id) })
			}
			list = append(list, metadata.Contact{Broker: id, Silence: now.Sub(c.heard), Unreachable: c.unreachable, Refuses: c.refuses})
		})
	}
	return list
}

// Absence lists brokers that have stopped fetching from a leader without a lease. It is never changed.
type Absence struct {
	MayLead []int32 // they may lead in its place
	Gone    []int32 // those, and the brokers that are down
	// Unapplied is the offset of the newest metadata if the leader has not applied it, or else 0.
	Unapplied int64
}

// absentBrokers pings the brokers that do not fetch, and returns what the earlier pings have found.
func (cs *Contacts) absentBrokers() (absent Absence) {
	for _, b := range cs.lease.cfg.Image().Brokers() {
		if b.ID == cs.lease.cfg.NodeID || cs.SinceFetch(b.ID) < fetchPause {
			continue
		}
		cs.ping(b.ID)
		cs.update(b.ID, func(c *contact, _ time.Time) {
			if c.mayLead {
				absent.MayLead = append(absent.MayLead, b.ID)
			}
			if c.mayLead || c.refuses || b.Fenced {
				absent.Gone = append(absent.Gone, b.ID)
			}
		})
	}
	return absent
}
