package sim

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/link"
	"kserver/cluster/peer"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// site is the part of a world that only the histories with two clusters use. Each cluster is a world with a network of its own.
type site struct {
	other *world
	link  *clusterLink // the same in both worlds
	label string       // begins its log lines and findings
	// clientShift is added to the ids of its clients, so that they produce other values than those of the other cluster.
	clientShift int32
	// visitors counts the clients that the other cluster's brokers have added to this network.
	visitors int32
}

// firstVisitor is the id of the first client of a link.
const firstVisitor = 10_000

// newNeighbor returns a second world with the same clock and randomness.
func (w *world) newNeighbor() *world {
	n := newWorld(w.cfg)
	n.clock, n.rand, n.transactors = w.clock, w.rand, firstClient
	n.counts.Faults, n.counts.Excuses = w.counts.Faults, w.counts.Excuses
	w.site, n.site = site{other: n, label: "A: "}, site{other: w, label: "B: ", clientShift: firstClient}
	return n
}

// connect implements link.Connector.
func (r *running) connect(string, *operations.LinkSettings, string) (*link.Connection, error) {
	source := r.w.other
	id := firstVisitor + source.visitors
	source.visitors, r.sources = source.visitors+1, append(r.sources, id)
	c := &link.Connection{Client: foreignClient{peers{source.net.Join(id, nil), r.life}}}
	for _, m := range source.withRole(brokerRole) {
		c.Bootstrap = append(c.Bootstrap, peer.Node{ID: -1, Host: m.host(), Port: clientPort})
	}
	r.w.link.applyCuts()
	return c, nil
}

// foreignClient limits requests as peer.Config.Foreign does.
type foreignClient struct{ peers }

// Send implements peer.Client.
func (c foreignClient) Send(to peer.Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	apis := protocol.ForeignAPIs()
	at := slices.IndexFunc(apis, func(api protocol.VersionRange) bool { return api.Key == req.Key() })
	writes := slices.Contains([]kmsg.Key{kmsg.Produce, kmsg.OffsetCommit, kmsg.FindCoordinator}, kmsg.Key(req.Key()))
	if at < 0 || (writes && c.life.w.link.settings.Forward == nil) {
		c.life.w.failf("node %d sends %s to the source", c.life.node, protocol.APIName(req.Key()))
	}
	req.SetVersion(min(req.GetVersion(), apis[at].Max))
	c.peers.Send(to, class, req, timeout, done)
}

// abandonLinks ends the connections and coroutines of a node's links.
func (m *machine) abandonLinks() {
	if m.w.other == nil || !m.up() || m.Node == nil {
		return
	}
	m.Requests().Links.Abandon()
	for _, id := range m.sources {
		m.w.other.net.Crash(id)
	}
}

// crossing is the path between a node of the target and one of the source.
type crossing struct{ target, source *machine }

// sever cuts nodes of the target from nodes of the source, until heal.
func (l *clusterLink) sever(targets, sources []*machine) {
	for _, t := range targets {
		for _, s := range sources {
			l.target.note("node %d is cut from node %d of the source", t.id, s.id)
			l.severed = append(l.severed, crossing{t, s})
		}
	}
	l.applyCuts()
}

func (l *clusterLink) severAll() { l.sever(l.target.machines, l.source.machines) }

func (l *clusterLink) severOne() {
	l.sever([]*machine{pick(l.target, l.target.withRole(brokerRole)...)}, l.source.machines)
}

func (l *clusterLink) applyCuts() {
	for _, c := range l.severed {
		for i := 0; c.target.up() && i < len(c.target.sources); i++ {
			l.source.net.Cut(c.target.sources[i], c.source.id)
			l.source.net.Cut(c.source.id, c.target.sources[i])
		}
	}
}

// heal ends all faults of both networks.
func (l *clusterLink) heal() {
	l.target.note("the networks heal")
	l.severed = nil
	l.source.heal()
	l.target.heal()
}

// relieve ends all faults, and waits until both clusters have recovered.
func (l *clusterLink) relieve() {
	l.heal()
	l.source.settled, l.target.settled, l.disturbed = true, true, false
	l.source.relieve()
	l.target.relieve()
	l.source.expect("the source does not recover", l.source.unrecovered)
	l.target.expect("the target does not recover", l.target.unrecovered)
}
