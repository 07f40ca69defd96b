package quorum

// Resign ends an epoch in which this voter leads. It asks another voter to take over. If none has done so
// after Config.LeaderTimeout, it steps down and leaves the choice to an election.
func (q *Quorum) Resign(epoch int32) {
	leads := func() bool { return !q.stopped() && q.role.leader == q.cfg.Self.ID && q.role.epoch == epoch }
	q.cfg.Executor.Post(func() {
		if !leads() {
			return
		}
		q.resign(q.cfg.Self.ID)
		q.cfg.Clock.AfterFunc(q.cfg.LeaderTimeout, func() {
			q.cfg.Executor.Post(func() {
				if leads() {
					q.cfg.Logger.Warn("no voter took over from this controller: it steps down and calls an election", "epoch", epoch)
					q.campaignAgain()
				}
			})
		})
	})
}

// HandOver asks another voter to lead, if this one does, before it goes. done is called once, on the
// executor: when another one leads, or when none has taken over in Config.LeaderTimeout.
func (q *Quorum) HandOver(done func()) {
	q.cfg.Executor.Post(func() {
		if q.stopped() || q.alone() || q.role.leader != q.cfg.Self.ID || q.handed != nil {
			done()
			return
		}
		q.handed = done
		q.resign(q.cfg.Self.ID)
		q.cfg.Clock.AfterFunc(q.cfg.LeaderTimeout, func() { q.cfg.Executor.Post(q.handedOver) })
	})
}

// handedOver answers HandOver.
func (q *Quorum) handedOver() {
	if done := q.handed; done != nil {
		q.handed = nil
		done()
	}
}

// resign gives the lead to the voter that has most of the log, but not to except.
func (q *Quorum) resign(except int32) {
	if q.stopped() || q.role.leader != q.cfg.Self.ID {
		return
	}
	if q.alone() { // nobody else could: it leads again
		q.campaignAgain()
		return
	}
	q.transfer(except)
	q.work()
}

// transfer has raft send the rest of the log to another voter, and then the word to lead.
func (q *Quorum) transfer(except int32) {
	next := NoLeader
	most := uint64(0)
	progress := q.node.Status().Progress
	for _, id := range q.voters {
		// One that did not answer lately would not notice.
		if p, ok := progress[raftID(id)]; ok && id != except && p.RecentActive && p.Match > most {
			next, most = id, p.Match
		}
	}
	if next != NoLeader {
		q.node.TransferLeader(raftID(next))
	}
}
