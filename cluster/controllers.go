package cluster

import (
	"path/filepath"
	"slices"

	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/engine"
)

// controllerSelf returns this node as a quorum member.
func (b *Node) controllerSelf(log *engine.Log) quorum.Member {
	at := b.env.Controller
	return quorum.Member{ID: b.cfg.Broker.NodeID, Directory: b.directoryOf(log), Host: at.Host, Port: at.Port}
}

// directoryOf returns the id of the log directory that holds log.
func (b *Node) directoryOf(log *engine.Log) metadata.UUID {
	for _, d := range b.logs.Dirs() {
		if d.Path == log.Dir() {
			return metadata.UUID(d.ID)
		}
	}
	return metadata.UUID{}
}

// findControllers fills cfg with the configured voters of a new cluster, or with the addresses at
// which to look for an existing one. If neither is configured, this node is the only voter.
func (b *Node) findControllers(cfg *quorum.Config) {
	q := &b.cfg.Broker.Quorum
	for _, v := range q.Voters {
		cfg.Voters = append(cfg.Voters, quorum.Member{ID: v.ID, Host: v.Host, Port: v.Port})
	}
	for i, a := range q.Others {
		cfg.Addresses = append(cfg.Addresses, quorum.Member{ID: int32(-1 - i), Host: a.Host, Port: a.Port})
	}
	cfg.InitialVoters, cfg.JoinOnly, cfg.Founder = q.InitialVoters, q.JoinOnly, quorum.Member{Host: q.Own.Host, Port: q.Own.Port}
	if len(cfg.Voters) == 0 && (len(cfg.Addresses) == 0 || q.Standalone) {
		cfg.Voters = []quorum.Member{cfg.Self}
	}
}

// controllers returns the voters that this node knows.
func (b *Node) controllers() (out []peer.Node) {
	if q := b.control.quorum; q != nil {
		for _, v := range q.Status().Voters {
			out = append(out, b.controllerNode(v.ID, v.Host, v.Port))
		}
		return out
	}
	for _, v := range b.cfg.Broker.Quorum.Voters {
		out = append(out, b.controllerNode(v.ID, v.Host, v.Port))
	}
	return out
}

// expectedVoters returns the voters or, while none are known, the nodes with which this node would
// form a cluster.
func (b *Node) expectedVoters() []peer.Node {
	voters, q := b.controllers(), &b.cfg.Broker.Quorum
	if len(voters) > 0 || q.Own.Host == "" {
		return voters
	}
	for i := range q.Others {
		voters = append(voters, peer.Node{ID: int32(-1 - i)})
	}
	return append(voters, peer.Node{ID: b.cfg.Broker.NodeID})
}

// controllerNode returns the peer.Node for a controller address.
func (b *Node) controllerNode(id int32, host string, port int32) peer.Node {
	return peer.Node{ID: id, Host: host, Port: port, Listener: b.cfg.Broker.Network.ToController}
}

// voter returns the address of the voter with the given id.
func (b *Node) voter(id int32) (peer.Node, bool) {
	all := b.controllers()
	if i := slices.IndexFunc(all, func(n peer.Node) bool { return n.ID == id }); i >= 0 {
		return all[i], true
	}
	return peer.Node{}, false
}

// alone reports whether this node is the only voter.
func (b *Node) alone() bool {
	if b.control.quorum == nil {
		return false
	}
	s := b.control.quorum.Status()
	return s.Voting && len(s.Voters) == 1
}

// onlyNode reports whether the cluster has no other controller and no other broker.
func (b *Node) onlyNode() bool {
	other := func(o *metadata.Broker) bool { return o.ID != b.cfg.Broker.NodeID }
	return b.alone() && !slices.ContainsFunc(b.image().Brokers(), other)
}

// changeControllers adds, removes or updates a quorum member through the active controller. done
// receives the reason for a refusal, or err as in quorum.Quorum.Propose. It must not block.
func (b *Node) changeControllers(c quorum.Change, done func(refused, err error)) {
	var refused error
	b.control.controller.ChangeQuorum(func(epoch int32, offset int64, committed func(error)) {
		b.control.quorum.Change(c, epoch, offset, func(why, err error) {
			refused = why
			committed(err)
		})
	}, func(err error) { done(refused, err) })
}

// suggestChange makes a membership change that the quorum itself proposes. If the change is
// refused, the quorum proposes it again.
func (b *Node) suggestChange(c quorum.Change) {
	b.changeControllers(c, func(refused, err error) {
		if refused != nil || err != nil {
			b.logger.Debug("change of the controllers not made", "node", c.Member.ID, "refused", refused, "err", err)
		}
	})
}

// membersChanged handles a change of the quorum members. It resumes heartbeats, which a single node
// does not send.
func (b *Node) membersChanged() {
	if closed(b.control.current) { // skip the changes replayed at startup
		b.warnIfUnnamed()
	}
	if m := b.control.member.Load(); m != nil {
		m.Beat()
	}
}

// quorumPath returns the path of the quorum state file, which stores this node's vote beside the
// metadata log.
func quorumPath(log *engine.Log) string { return filepath.Join(log.Dir(), quorum.StateFile) }
