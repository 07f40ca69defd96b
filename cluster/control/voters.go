package control

import (
	"slices"

	"kserver/cluster/agreement"
	"kserver/cluster/control/quorum"
	"kserver/cluster/metadata"
)

// ChangeControllers adds, removes or updates a quorum member through the active controller. done
// receives the reason for a refusal, or err as in quorum.Quorum.Propose. It must not block.
func (p *Plane) ChangeControllers(c quorum.Change, done func(refused, err error)) {
	if err := agreement.CheckEnforces(p.LatestImage(), c.Member.ID); err != nil && c.Kind == quorum.AddVoter {
		done(err, nil)
		return
	}
	c.Member.Directory = p.ownDirectory(c.Member)
	var refused error
	p.controller.ChangeQuorum(func(epoch int32, offset int64, committed func(error)) {
		p.Quorum.raft.Change(c, epoch, offset, func(why, err error) {
			if refused = why; why == nil && err == nil && c.Kind == quorum.RemoveVoter {
				p.controller.VoterRemoved(c.Member.ID)
			}
			committed(err)
		})
	}, func(err error) { done(refused, err) })
}

// ownDirectory returns the id of a member's directory, if m has the one that cluster.initial.controllers gives it, and otherwise that of m.
// A directory does not take the configured id itself, as it does in Kafka: a node starts without a format step, so an empty disk would
// then pass for the one that it replaces.
func (p *Plane) ownDirectory(m quorum.Member) metadata.UUID {
	if p.cfg.Broker.Quorum.InitialDirectories[m.ID] == m.Directory.String() {
		s := p.Quorum.Status()
		for _, known := range slices.Concat(s.Voters, s.Followers) {
			if known.ID == m.ID && !known.Directory.IsZero() {
				return known.Directory
			}
		}
	}
	return m.Directory
}

// suggestChange makes a membership change that the quorum itself proposes. If the change is
// refused, the quorum proposes it again.
func (p *Plane) suggestChange(c quorum.Change) {
	if c.Kind == quorum.AddVoter && p.Image().NodeState(c.Member.ID) == metadata.NodeDraining {
		return // auto-join must not undo a decommission
	}
	p.ChangeControllers(c, func(refused, err error) {
		if refused != nil || err != nil {
			p.cfg.Logger.Debug("quorum membership change failed", "node", c.Member.ID, "refused", refused, "err", err)
		}
	})
}

// membersChanged handles a change of the quorum members. It resumes heartbeats, which a single node
// does not send.
func (p *Plane) membersChanged() {
	if closed(p.current) { // skip the changes replayed at startup
		p.checks.warnIfNoOtherController()
	}
	p.Heartbeat()
}
