package quorum

import "kserver/internal/serial"

// Resign gives up the leadership of epoch and asks another voter to take over. If none has done so
// after Config.LeaderTimeout, this voter steps down and starts an election.
func (q *Quorum) Resign(epoch int32) {
	leads := func() bool { return !q.stopped() && q.role.leader == q.cfg.Self.ID && q.role.epoch == epoch }
	q.cfg.Executor.Post(func() {
		if !leads() {
			return
		}
		q.resign(q.cfg.Self.ID)
		serial.After(q.cfg.Clock, q.cfg.Executor, q.cfg.LeaderTimeout, func() {
			if leads() {
				q.cfg.Logger.Warn("leadership transfer failed: stepping down to start an election", "epoch", epoch)
				q.campaignAgain()
			}
		})
	})
}

// Retire is HandOver before a shutdown. From then on this voter still votes, but is never elected: its node is
// about to close its listeners, and as the active controller it would hear no broker and fence them all.
func (q *Quorum) Retire(done func()) {
	q.cfg.Executor.Post(func() { q.retired = true })
	q.HandOver(done)
}

// HandOver transfers leadership to another voter, for example while a disk hangs. done is called once,
// on the executor: when another voter leads, after Config.LeaderTimeout, or at once if there is
// nothing to transfer.
func (q *Quorum) HandOver(done func()) {
	q.cfg.Executor.Post(func() {
		if q.stopped() || q.isOnlyVoter() || q.role.leader != q.cfg.Self.ID || q.handOverDone != nil {
			done()
			return
		}
		q.handOverDone = done
		q.resign(q.cfg.Self.ID)
		serial.After(q.cfg.Clock, q.cfg.Executor, q.cfg.LeaderTimeout, func() {
			if q.retired && !q.stopped() && q.role.leader == q.cfg.Self.ID { // the target may have retired too
				q.stepDown()
			}
			q.handedOver()
		})
	})
}

// handedOver calls the pending callback of HandOver, if any.
func (q *Quorum) handedOver() {
	if done := q.handOverDone; done != nil {
		q.handOverDone = nil
		done()
	}
}

// resign transfers leadership to the most up-to-date voter other than except.
func (q *Quorum) resign(except int32) {
	if q.stopped() || q.role.leader != q.cfg.Self.ID {
		return
	}
	if q.isOnlyVoter() { // the only voter is reelected in a new epoch
		q.campaignAgain()
		return
	}
	q.transfer(except)
	q.work()
}

// transfer starts a Raft leadership transfer: the target gets the rest of the log, and then starts an election.
func (q *Quorum) transfer(except int32) {
	next := NoLeader
	most := uint64(0)
	progress := q.node.Status().Progress
	for _, id := range q.voters {
		// Skip voters that have not responded recently: they would miss the transfer.
		if p, ok := progress[raftID(id)]; ok && id != except && p.RecentActive && p.Match > most {
			next, most = id, p.Match
		}
	}
	if next != NoLeader {
		q.node.TransferLeader(raftID(next))
	}
}
