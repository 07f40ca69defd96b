package control

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/health"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// statusTimeout is how long DescribeStatus waits for an active controller. It is long enough for an election.
const statusTimeout = 3 * time.Second

// statusClass gives status requests their own connection, so that they never wait behind a slow admin request.
const statusClass = "status"

// DescribeStatus gets the cluster's status from the active controller. If none responds, or if it does not
// have the API, this node describes the cluster from its own image. done is called once, on any goroutine.
// The status names all topics: see operations.Status.Restrict.
func (p *Plane) DescribeStatus(done func(*operations.Status)) {
	p.Ask(statusClass, &protocol.DescribeStatusRequest{}, statusTimeout, func(resp kmsg.Response, err error) {
		p.background.Post(func() {
			var s operations.Status
			r, _ := resp.(*protocol.DescribeStatusResponse)
			switch {
			case err != nil && !errors.Is(err, peer.ErrUnsupported):
				done(p.ownStatus(nil))
			case err == nil && r.ErrorCode == 0 && json.Unmarshal(r.Result, &s) == nil:
				done(&s)
			default:
				p.Ask(statusClass, health.NewQuorumRequest(), statusTimeout, func(resp kmsg.Response, _ error) {
					quorum, _ := resp.(*kmsg.DescribeQuorumResponse)
					p.background.Post(func() {
						own := p.ownStatus(quorum)
						own.Unsupported = errors.Is(err, peer.ErrUnsupported)
						done(own)
					})
				})
			}
		})
	})
}

// ownStatus describes the cluster from this node's image. quorum is nil if no controller has responded.
func (p *Plane) ownStatus(quorum *kmsg.DescribeQuorumResponse) *operations.Status {
	cluster := p.controller.Cluster(p.LatestImage())
	if quorum == nil {
		cluster.Controllers = p.members()
	} else {
		cluster.SetQuorum(quorum)
	}
	if i := slices.IndexFunc(cluster.Brokers, func(n operations.Node) bool { return n.ID == p.cfg.Broker.NodeID }); i >= 0 {
		cluster.Brokers[i].Logins = p.cfg.Logins()
	}
	s := health.Evaluate(cluster)
	s.Reduced = true
	if quorum != nil {
		s.Health.Unchecked = append(s.Health.Unchecked,
			"log directories and the brokers' latest heartbeats: the active controller does not report them")
	}
	return &s
}

// members returns the members of the quorum that this node knows. Only the leader knows their state.
func (p *Plane) members() (out []health.Controller) {
	if p.Quorum.observing() != nil {
		return nil
	}
	s, now := p.Quorum.raft.Status(), p.cfg.Clock.Now()
	for i, m := range slices.Concat(s.Voters, s.Followers) {
		out = append(out, health.Controller{
			ID: m.ID, Voter: i < len(s.Voters), Host: m.Host, Port: m.Port,
			Silent: health.Age(m.Heard, now), Behind: health.Age(m.CaughtUp, now), Logins: p.loginsOf(m.ID),
		})
	}
	return out
}

// loginsOf returns a controller's report on logins, or nil. Only the leader hears from the others.
func (p *Plane) loginsOf(id int32) *operations.Logins {
	if id == p.cfg.Broker.NodeID {
		return new(p.cfg.Logins())
	}
	if report, ok := p.memberLogins.Load(id); ok && p.Leads() {
		return report.(*operations.Logins)
	}
	return nil
}
