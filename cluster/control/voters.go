package control

import (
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
	var refused error
	p.controller.ChangeQuorum(func(epoch int32, offset int64, committed func(error)) {
		p.Quorum.raft.Change(c, epoch, offset, func(why, err error) {
			refused = why
			committed(err)
		})
	}, func(err error) { done(refused, err) })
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
