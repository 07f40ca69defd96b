package quorum

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/internal/clock"
)

// leaderGoneDelay is the most that a voter waits with its election after the connection to the
// leader was closed: enough for two voters not to ask at the same time.
const leaderGoneDelay = 50 * time.Millisecond

// electionPause is the longest pause of a voter before its second election; a random time up to the same comes on top.
const electionPause = 500 * time.Millisecond

// startTiming lets time pass for this voter.
func (q *Quorum) startTiming() {
	q.timing.heard, q.timing.leader = q.cfg.Clock.Now(), NoLeader
	q.timing.term = q.state.Term
	q.after(q.randomUpTo(q.cfg.LeaderTimeout))
}

// after calls turn after d, instead of whenever it was due before.
func (q *Quorum) after(d time.Duration) {
	q.stopTiming()
	over := false
	stop := q.cfg.Clock.AfterFunc(d, func() {
		q.cfg.Executor.Post(func() {
			if !over && !q.stopped() {
				q.turn()
			}
		})
	})
	q.timing.stop = func() {
		over = true
		stop()
	}
}

func (q *Quorum) stopTiming() {
	if q.timing.stop != nil {
		q.timing.stop()
		q.timing.stop = nil
	}
}

// turn is what a voter does when its time has come: a leader says that it is there, any other voter
// looks whether there is one.
func (q *Quorum) turn() {
	switch {
	case q.role.leader == q.cfg.Self.ID:
		if q.solitary() {
			return
		}
		q.remind(slices.Concat(q.voters, q.followers))
		q.node.Tick()
		if q.timing.waited >= q.cfg.LeaderTimeout-q.cfg.heartbeatInterval()/2 {
			q.timing.waited = 0
			q.checkMajority()
			q.forgetSilent()
			q.sendAgain()
		}
		q.work()
		q.nextBeat()
		return
	case q.alone():
		q.campaign()
		return
	case q.foundAlone():
		return
	case !q.state.Remembers:
		q.join()
		q.after(q.cfg.heartbeatInterval())
		return
	}
	spread := q.cfg.LeaderTimeout / 4 // two may ask at the same time: they wait differently long
	wait, heard := q.cfg.LeaderTimeout, q.heardFromLeader()
	if !heard {
		q.remind(q.voters)
	}
	switch {
	case heard:
		wait = q.timing.heard.Add(q.cfg.LeaderTimeout).Sub(q.cfg.Clock.Now())
	case q.votes && !q.abstains():
		q.campaign()
		spread = q.electionTime()
		wait = spread
	}
	// A controller that is not current may refuse the leader until it has asked for the newest ACLs.
	if !heard && (!q.votes || !q.current) || q.outdated() || q.cfg.AutoJoin && !q.votes {
		q.join()
	}
	q.after(wait + q.randomUpTo(spread))
}

// electionTime is what an election is given at least before the next one. It doubles with each term
// that passes without a leader, up to LeaderTimeout: votes may take longer to arrive than the first
// election is given.
func (q *Quorum) electionTime() time.Duration {
	d := min(q.cfg.LeaderTimeout/4, electionPause)
	for term := q.timing.term + 1; term < q.state.Term && d < q.cfg.LeaderTimeout; term++ {
		d *= 2
	}
	return min(d, q.cfg.LeaderTimeout)
}

// awaitCandidate has a voter that has given its vote wait with an election of its own, which would depose the winner.
func (q *Quorum) awaitCandidate() { q.after(q.electionTime() + q.randomUpTo(q.electionTime())) }

// LastLeader is the voter that led before this one, NoLeader if none was heard of, and when that was. Leading may call it.
func (q *Quorum) LastLeader() (id int32, heard time.Time) { return q.timing.leader, q.timing.heard }

// beat begins the heartbeats of a leader.
func (q *Quorum) beat() {
	q.timing.waited, q.timing.term = 0, q.state.Term
	if !q.solitary() {
		q.nextBeat()
	}
}

// nextBeat has a leader wait for its next heartbeat.
func (q *Quorum) nextBeat() {
	wait := clock.InStep(q.cfg.Clock, q.cfg.heartbeatInterval())
	q.timing.waited += wait
	q.after(wait)
}

// checkMajority has a leader that a majority does not answer step down.
func (q *Quorum) checkMajority() {
	m := &pb.Message{Type: pb.MsgCheckQuorum.Enum(), From: new(uint64(raft.LocalAppendThread))}
	if err := q.node.Step(m); err != nil {
		panic(err) // a message that never comes from outside
	}
}

// campaign asks for the votes of the others.
func (q *Quorum) campaign() {
	if err := q.node.Campaign(); err != nil {
		q.cfg.Logger.Debug("no election", "err", err)
	}
	q.work()
}

// campaignAgain ends this leader's epoch and stands for the next. Raft has no call for stepping down, so
// it restarts from what is on disk.
func (q *Quorum) campaignAgain() {
	q.role = role{leader: NoLeader, epoch: q.role.epoch}
	q.cfg.Following(NoLeader, q.role.epoch)
	q.abandon(ErrNotCommitted)
	if err := q.newNode(q.applied); err != nil {
		q.fail(err)
		return
	}
	q.campaign()
}

// heardFromLeader reports whether a leader was there a moment ago: then nobody else gets a vote.
func (q *Quorum) heardFromLeader() bool {
	if q.role.leader == q.cfg.Self.ID {
		return true
	}
	// What a leader sent before its connection was closed may arrive after that.
	return q.role.leader != NoLeader && q.timing.heard.Sub(q.timing.gone) > leaderGoneDelay &&
		q.cfg.Clock.Now().Sub(q.timing.heard) < q.cfg.LeaderTimeout
}

// stillHeard restarts the election timeout if the node is the leader. The time that this voter needs to
// receive, write and apply a large batch is not silence of the leader, whose heartbeats wait behind it.
func (q *Quorum) stillHeard(node int32) {
	if node == q.role.leader {
		q.timing.heard = q.cfg.Clock.Now()
	}
}

// Disconnected tells that a connection with another node was closed. If that one led, its place is
// free sooner than after the timeout.
func (q *Quorum) Disconnected(node int32) {
	q.cfg.Executor.Post(func() {
		if p := q.progress[node]; p != nil {
			p.gone, p.holds = true, time.Time{}
		}
		if q.stopped() || node != q.role.leader || node == q.cfg.Self.ID || !q.state.Remembers || q.alone() {
			return
		}
		q.timing.gone = q.cfg.Clock.Now()
		q.after(q.ownMoment())
	})
}

// ownMoment is when this voter asks for votes after all have learned at once that nobody leads. Each has its part of
// leaderGoneDelay, in the order of their ids, and leaves half of it free for the messages: two that ask at once split the votes.
func (q *Quorum) ownMoment() time.Duration {
	others := slices.DeleteFunc(slices.Clone(q.voters), func(id int32) bool { return id == q.role.leader })
	place, _ := slices.BinarySearch(others, q.cfg.Self.ID)
	part := leaderGoneDelay / time.Duration(len(others)+1)
	return time.Duration(place)*part + q.randomUpTo(part/2)
}

// randomUpTo returns a duration in [0, d). Without random bytes it is 0.
func (q *Quorum) randomUpTo(d time.Duration) time.Duration {
	var b [8]byte
	if _, err := q.cfg.Random.Read(b[:]); err != nil {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(b[:]) % uint64(d))
}
