package quorum

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// leaderGoneDelay is the maximum delay before an election after the connection to the leader closed.
// It is long enough for the voters to campaign at different times.
const leaderGoneDelay = 50 * time.Millisecond

// electionBackoff caps the backoff before a voter's second election. Random jitter of up to the same
// length is added.
const electionBackoff = 500 * time.Millisecond

// lostTimeouts is how long, in units of Config.LeaderTimeout, a controller is without a leader before it also
// contacts the followers. The quorum may have been recovered on one of them, and only a response can tell it so.
const lostTimeouts = 3

// startTiming starts the election timer.
func (q *Quorum) startTiming() {
	q.timing.heard, q.timing.leader = q.cfg.Clock.Now(), NoLeader
	q.timing.term = q.state.Term
	q.after(q.randomUpTo(q.cfg.LeaderTimeout))
}

// after schedules onTimer to run after d, replacing any earlier timer.
func (q *Quorum) after(d time.Duration) {
	q.timer.Reset(d, func() {
		if !q.stopped() {
			q.onTimer()
		}
	})
}

// onTimer runs when the timer fires. A leader sends heartbeats; any other controller checks whether it
// still has a leader.
func (q *Quorum) onTimer() {
	switch {
	case q.role.leader == q.cfg.Self.ID:
		if q.isOnlyMember() {
			return
		}
		q.resendMembers(slices.Concat(q.voters, q.followers))
		q.node.Tick()
		if q.timing.waited >= q.silenceLimit()-q.cfg.heartbeatInterval()/2 {
			q.timing.waited = 0
			q.checkMajority()
			q.removeSilentFollower()
			q.expireSnapshots()
		}
		q.work()
		q.scheduleHeartbeat()
		return
	case q.isOnlyVoter():
		q.campaign()
		return
	case q.formAlone():
		return
	case !q.state.Remembers:
		q.join()
		q.after(q.cfg.heartbeatInterval())
		return
	}
	spread := q.cfg.LeaderTimeout / 4 // jitter, so that two voters do not keep campaigning at the same time
	wait, heard := q.cfg.LeaderTimeout, q.heardFromLeader()
	if !heard {
		q.resendMembers(q.voters)
		if q.cfg.Clock.Now().Sub(q.timing.heard) >= lostTimeouts*q.cfg.LeaderTimeout {
			q.resendMembers(q.followers)
		}
	}
	switch {
	case heard:
		wait = min(wait, max(0, q.timing.heard.Add(q.silenceLimit()).Sub(q.cfg.Clock.Now())))
	case q.votes && !q.abstains():
		q.campaign()
		spread = q.electionTime()
		wait = spread
	}
	// A controller that has not caught up may reject the leader because of outdated ACLs, so it must
	// contact the other controllers itself.
	if !heard && (!q.votes || !q.current) || q.outdated() || q.cfg.AutoJoin && !q.votes {
		q.join()
	}
	q.after(wait + q.randomUpTo(spread))
}

// electionTime returns the minimum time between two elections. The time doubles with each term that
// has no leader, up to LeaderTimeout, because a slow network may delay the votes beyond the initial
// value.
func (q *Quorum) electionTime() time.Duration {
	d := min(q.cfg.LeaderTimeout/4, electionBackoff)
	for term := q.timing.term + 1; term < q.state.Term && d < q.cfg.LeaderTimeout; term++ {
		d *= 2
	}
	return min(d, q.cfg.LeaderTimeout) + q.cfg.SyncAllowance()/4 // each vote is synced
}

// awaitCandidate delays this voter's own election after it granted a vote, so that it does not depose
// the winner.
func (q *Quorum) awaitCandidate() { q.after(q.electionTime() + q.randomUpTo(q.electionTime())) }

// LastLeader returns the previous leader, or NoLeader, and the last time at which it may have had a majority: that of
// its last message, or later if the other voters may have followed it for longer. Config.Leading may call it.
func (q *Quorum) LastLeader() (id int32, heard time.Time) {
	now := q.cfg.Clock.Now()
	return q.timing.leader, now.Add(-min(now.Sub(q.timing.heard), q.cfg.LeaderTimeout))
}

// startHeartbeats starts a new leader's heartbeats.
func (q *Quorum) startHeartbeats() {
	q.timing.waited, q.timing.term = 0, q.state.Term
	if !q.isOnlyMember() {
		q.scheduleHeartbeat()
	}
}

// scheduleHeartbeat schedules the leader's next heartbeat.
func (q *Quorum) scheduleHeartbeat() {
	wait := q.cfg.heartbeatInterval()
	q.timing.waited += wait
	q.after(wait)
}

// checkMajority makes the leader step down if no majority has responded recently.
func (q *Quorum) checkMajority() {
	m := &pb.Message{Type: pb.MsgCheckQuorum.Enum(), From: new(uint64(raft.LocalAppendThread))}
	if err := q.node.Step(m); err != nil {
		panic(err) // a local message cannot be invalid
	}
}

// campaign starts an election.
func (q *Quorum) campaign() {
	if err := q.node.Campaign(); err != nil {
		q.cfg.Logger.Debug("cannot start an election", "err", err)
	}
	q.work()
}

// campaignAgain ends this leader's epoch and starts an election for the next.
func (q *Quorum) campaignAgain() {
	if q.stepDown() {
		q.campaign()
	}
}

// stepDown makes this leader a follower, and reports whether it succeeded. The Raft library has no call
// for that, so the node is recreated from the state on disk.
func (q *Quorum) stepDown() bool {
	q.role = role{leader: NoLeader, epoch: q.role.epoch}
	q.cfg.Following(NoLeader, q.role.epoch)
	q.abandon(ErrNotCommitted)
	if err := q.newNode(q.applied); err != nil {
		q.fail(err)
		return false
	}
	return true
}

// heardFromLeader reports whether a leader has been active recently. If so, this voter grants no votes.
func (q *Quorum) heardFromLeader() bool {
	if q.role.leader == q.cfg.Self.ID {
		return true
	}
	// Messages that the leader sent before its connection closed may still arrive afterwards.
	return q.role.leader != NoLeader && q.timing.heard.Sub(q.timing.gone) > leaderGoneDelay &&
		q.cfg.Clock.Now().Sub(q.timing.heard) < q.silenceLimit()
}

// silenceLimit is how long the leader, or its majority, may be silent before it counts as lost.
func (q *Quorum) silenceLimit() time.Duration { return q.cfg.LeaderTimeout + q.cfg.SyncAllowance() }

// resetTimeoutIfLeader resets the election timeout if node is the leader. Receiving, writing and applying a
// large batch delays the heartbeats queued after it, and that time must not count against the leader.
func (q *Quorum) resetTimeoutIfLeader(node int32) {
	if node == q.role.leader {
		q.timing.heard = q.cfg.Clock.Now()
	}
}

// Disconnected reports that a connection to node was closed. If node was the leader, an election
// starts without waiting for the full timeout.
func (q *Quorum) Disconnected(node int32) {
	q.cfg.Executor.Post(func() {
		if p := q.progress[node]; p != nil {
			p.gone, p.holds, p.confirmed = true, time.Time{}, time.Time{}
			if !q.stopped() {
				q.publishStatus()
			}
		}
		if q.stopped() || node != q.role.leader || node == q.cfg.Self.ID || !q.state.Remembers || q.isOnlyVoter() {
			return
		}
		q.timing.gone = q.cfg.Clock.Now()
		q.after(q.electionDelay())
	})
}

// electionDelay returns this voter's election delay when all voters learn at the same time that there is
// no leader. leaderGoneDelay is divided into one slot per voter, in id order, to avoid split votes.
// The second half of each slot is left free for the messages.
func (q *Quorum) electionDelay() time.Duration {
	others := slices.DeleteFunc(slices.Clone(q.voters), func(id int32) bool { return id == q.role.leader })
	place, _ := slices.BinarySearch(others, q.cfg.Self.ID)
	part := leaderGoneDelay / time.Duration(len(others)+1)
	return time.Duration(place)*part + q.randomUpTo(part/2)
}

// randomUpTo returns a random duration in [0, d), or 0 if the random source fails.
func (q *Quorum) randomUpTo(d time.Duration) time.Duration {
	var b [8]byte
	if _, err := q.cfg.Random.Read(b[:]); err != nil {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(b[:]) % uint64(d))
}
