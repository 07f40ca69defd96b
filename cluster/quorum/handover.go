package quorum

// Resign asks another voter to lead, if this one leads in epoch.
func (q *Quorum) Resign(epoch int32) {
	q.cfg.Executor.Post(func() {
		if q.role.epoch == epoch {
			q.resign(q.cfg.Self.ID)
		}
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
	if q.alone() { // nobody else could: it leads anew
		q.campaignAnew()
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
