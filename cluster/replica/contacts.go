package replica

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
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

// contact holds what replication tells this broker about another broker. It is evidence for the controller, which
// otherwise sees only heartbeats, and for a leader that has no lease.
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

// noteContact calls update with the contact of a broker, which it creates if necessary.
func (m *Manager) noteContact(broker int32, update func(c *contact, now time.Time)) {
	m.contacts.with(broker, func(c *contact) { update(c, m.cfg.Clock.Now()) })
}

func (c *contact) owesResponse(now time.Time) {
	if c.asked.IsZero() {
		c.asked = now
	}
}

func (c *contact) responded(now time.Time) {
	c.heard, c.asked, c.refuses, c.unreachable = now, time.Time{}, false, false
}

// FetchedBy records the arrival of a follower's fetch request.
func (m *Manager) FetchedBy(follower int32) {
	if _, registered := m.cfg.Image().Broker(follower); registered {
		m.noteContact(follower, func(c *contact, now time.Time) { c.heard, c.fetched, c.mayLead = now, now, false })
	}
}

// sinceFetch returns the time since a broker's last fetch request.
func (m *Manager) sinceFetch(broker int32) (d time.Duration) {
	m.noteContact(broker, func(c *contact, now time.Time) { d = now.Sub(c.fetched) })
	return d
}

// RefusedBy records that a broker has refused a connection.
func (m *Manager) RefusedBy(broker int32) {
	m.noteContact(broker, func(c *contact, now time.Time) {
		c.owesResponse(now)
		c.refuses = true
	})
}

// ping asks a broker for the list of unfenced brokers, unless that is in progress.
func (m *Manager) ping(broker int32) {
	node, begin := m.cfg.Nodes(broker)
	m.noteContact(broker, func(c *contact, _ time.Time) { begin, c.pinging = begin && !c.pinging, begin || c.pinging })
	if !begin {
		return
	}
	longSession := m.TakesAcksOne()
	self := func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == m.cfg.NodeID }
	m.cfg.Peers.Send(node, peer.ProbeClass, kmsg.NewPtrDescribeClusterRequest(), pingTimeout, func(r kmsg.Response, err error) {
		m.noteContact(broker, func(c *contact, now time.Time) {
			if c.pinging = false; err == nil {
				c.responded(now)
				c.mayLead = !slices.ContainsFunc(r.(*kmsg.DescribeClusterResponse).Brokers, self)
				return
			}
			c.refuses, c.unreachable = errors.Is(err, syscall.ECONNREFUSED), !c.asked.IsZero() && now.Sub(c.asked) >= unreachableAfter
			c.mayLead = !c.refuses && (!longSession || now.Sub(c.fetched) >= metadata.KafkaSession)
		})
	})
}

// Contacts returns the evidence about the unfenced brokers for a heartbeat. It pings those that owe a response, even
// if they lead nothing any more, so that leadership returns to them only when they can be reached. It never blocks.
func (m *Manager) Contacts() (list []metadata.Contact) {
	image := m.cfg.Image()
	for _, id := range m.contacts.ids() {
		if b, ok := image.Broker(id); !ok || b.Fenced {
			m.contacts.forget(id)
			continue
		}
		m.noteContact(id, func(c *contact, now time.Time) {
			if !c.asked.IsZero() && now.Sub(c.asked) >= pingTimeout {
				m.cfg.Clock.AfterFunc(0, func() { m.ping(id) })
			}
			list = append(list, metadata.Contact{Broker: id, Silence: now.Sub(c.heard), Unreachable: c.unreachable, Refuses: c.refuses})
		})
	}
	return list
}

// absence lists brokers that have stopped fetching from a leader without a lease.
type absence struct {
	mayLead []int32 // they may lead in its place
	gone    []int32 // those, and the brokers that are down
	// unapplied is the offset of the newest metadata if the leader has not applied it, or else 0.
	unapplied int64
}

// absentBrokers pings the brokers that do not fetch, and returns what the earlier pings have found.
func (m *Manager) absentBrokers() (absent absence) {
	for _, b := range m.cfg.Image().Brokers() {
		if b.ID == m.cfg.NodeID || m.sinceFetch(b.ID) < fetchPause {
			continue
		}
		m.ping(b.ID)
		m.noteContact(b.ID, func(c *contact, _ time.Time) {
			if c.mayLead {
				absent.mayLead = append(absent.mayLead, b.ID)
			}
			if c.mayLead || c.refuses || b.Fenced {
				absent.gone = append(absent.gone, b.ID)
			}
		})
	}
	return absent
}
