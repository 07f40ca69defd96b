package elect

import (
	"slices"

	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// In doubt, compare the logs. A candidate is a replica that has had all committed records. Once its broker has started
// without proof of a clean shutdown, it is in doubt until it is in the ISR again, because the broker cannot tell a
// crash from an old copy of its disk. The metadata holds what is known (doubt.go):
//
//	in the ISR, or only in the ELR     complete: it has shut down cleanly, or has noted that it led alone
//	in the ELR and the last known ELR  a witness: complete, unless its disk has lost synced records unnoticed
//	only in the last known ELR         it may have lost records, and knows that
//
// If the ISR has no leader to offer, the longest log among the running replicas leads, provided that one of them is
// complete, two are witnesses, or no replica is missing. With two witnesses a record is lost only if both have lost it
// unnoticed, and with none missing only if no replica has it. No timeout ends the wait for a missing replica.
// A replica that is known to be behind a running one does not count as missing.

// enoughWitnesses is how many witnesses make up for the missing replicas.
const enoughWitnesses = 2

// inDoubt reports whether a member of the ELR needs a comparison to lead.
func (pc *partitionChange) inDoubt(id int32) bool {
	return slices.Contains(pc.LastKnownELR, id) && pc.comparable(id)
}

// completeELR returns the members of the ELR that are not in doubt.
func (pc *partitionChange) completeELR() []int32 {
	return idset.Select(pc.ELR, func(id int32) bool { return !pc.inDoubt(id) })
}

// complete reports whether a replica is known to have all committed records. The ISR of a partition without a leader has
// members only if the ELR feature is off.
func (pc *partitionChange) complete(id int32) bool {
	return slices.Contains(pc.ISR, id) || slices.Contains(pc.completeELR(), id)
}

// crashed reports whether a replica's broker has started without proof of a clean shutdown.
func (pc *partitionChange) crashed(id int32) bool {
	b, registered := pc.image.Broker(id)
	return registered && pc.comparable(id) && (b.InDoubt() || pc.inDoubt(id))
}

// failed reports whether a member of the ELR is down without a controlled shutdown, and so without a drain.
func (pc *partitionChange) failed(id int32) bool {
	b, registered := pc.image.Broker(id)
	return registered && b.Fenced && !b.InControlledShutdown && pc.comparable(id) && slices.Contains(pc.ELR, id)
}

// starting reports whether a replica is about to be back.
func (pc *partitionChange) starting(id int32) bool {
	b, registered := pc.image.Broker(id)
	return registered && pc.plan.evidence.Starting(b, pc.plan.now)
}

// comparable reports whether a replica can take part in a comparison. A single replica cannot, nor can one on a broker
// that does not report its log ends, such as Kafka's.
func (pc *partitionChange) comparable(id int32) bool {
	b, registered := pc.image.Broker(id)
	return len(pc.Replicas) > 1 && (!registered || !b.RunsKafka())
}

func (pc *partitionChange) allComparable() bool {
	return len(idset.Select(pc.Replicas, pc.comparable)) == len(pc.Replicas)
}

// candidate reports whether a replica has had all committed records, and is not known to be empty.
func (pc *partitionChange) candidate(id int32) bool {
	if !elrEnabled(pc.image) && len(pc.old.ISR)+len(pc.ELR)+len(pc.LastKnownELR) == 0 {
		return pc.comparable(id) // the metadata cannot say which replicas are in doubt
	}
	return slices.Contains(pc.old.ISR, id) || slices.Contains(pc.ELR, id) || slices.Contains(pc.LastKnownELR, id)
}

// electByComparison applies the rule above, or returns why it cannot. It runs again when answers arrive.
func (pc *partitionChange) electByComparison() Wait {
	running := idset.Select(pc.Replicas, pc.eligible)
	missing := idset.Select(idset.Without(pc.Replicas, running...), pc.worthWaitingFor)
	if !slices.ContainsFunc(running, pc.candidate) {
		return Wait{noCandidate, idset.Select(missing, pc.candidate)}
	}
	asked, complete := slices.Concat(running, idset.Select(missing, pc.starting)), pc.best(idset.Select(running, pc.complete))
	switch failed := idset.Select(idset.Without(missing, asked...), pc.failed); {
	case len(failed) > 0 && complete != metadata.NoLeader && !pc.crashed(complete) && pc.plan.evidence.JustStarted(complete, pc.plan.now):
		pc.plan.Heartbeats[complete] = true
		return Wait{stillStarting, failed} // they may have been started together with it
	case complete != metadata.NoLeader && (len(asked) == 1 || !pc.comparable(complete) || !slices.ContainsFunc(asked, pc.crashed)):
		pc.setLeader(complete) // a controlled shutdown has drained the partition, or put the ELR in doubt
		return Wait{}
	case len(running) == 1 && len(missing) == 0 && pc.allComparable(): // a sole broker sends no heartbeats
		pc.electInDoubt(running[0], slices.Contains(pc.ELR, running[0]))
		return Wait{}
	}
	ends, q := pc.ask(asked)
	if starting := idset.Without(q.Brokers, running...); len(starting) > 0 && !pc.plan.evidence.Overdue(q, pc.plan.now) {
		return Wait{stillStarting, starting}
	}
	if due := idset.Select(q.Brokers, pc.eligible); len(due) > 0 {
		return Wait{noAnswer, due}
	}
	if complete == metadata.NoLeader {
		return pc.electByWitnesses(running, missing, ends)
	}
	if end, answered := ends[complete]; answered && end.Offset >= 0 { // a longer log has its records, and those with acks=1
		complete = pc.likeliest(pc.longest(ends, pc.complete))
	}
	pc.electInDoubt(complete, true)
	return Wait{}
}

// electByWitnesses is the end of a comparison in which no replica is known to be complete.
func (pc *partitionChange) electByWitnesses(running, missing []int32, ends map[int32]metadata.LogEnd) Wait {
	var unread []int32
	witnesses := 0
	for _, id := range idset.Select(running, pc.comparable) {
		switch end, answered := ends[id]; {
		case !answered, end.Offset < 0 && pc.candidate(id):
			unread = append(unread, id)
		case end.Offset >= 0 && (slices.Contains(pc.ELR, id) || pc.departedUnseen(id)):
			witnesses++
		}
	}
	missing = idset.Select(missing, func(id int32) bool { return !pc.knownBehind(id, ends) })
	switch {
	case witnesses >= enoughWitnesses:
	case len(missing) > 0:
		return Wait{notProven, missing}
	case len(unread) > 0:
		return Wait{unreadable, unread}
	}
	pc.plan.Unused[pc.id()] = pc.unused(ends)
	leader := pc.likeliest(pc.longest(ends, pc.candidate))
	if witnesses == 0 && !pc.allComparable() {
		leader = pc.withoutAnswers(running, leader)
	}
	if !pc.electInDoubt(leader, witnesses >= enoughWitnesses || slices.Contains(pc.ELR, leader)) {
		return Wait{notComparable, idset.Without(running, idset.Select(running, pc.comparable)...)}
	}
	return Wait{}
}

// unused reports whether all replicas are empty, among them two that would have had any committed record. More cannot be asked
// for: after a power failure, the first brokers to return leave an ISR that could commit without them.
func (pc *partitionChange) unused(ends map[int32]metadata.LogEnd) bool {
	mayHaveRecords := func(id int32) bool {
		end, answered := ends[id]
		return !answered || end.Offset != 0
	}
	return !slices.ContainsFunc(pc.Replicas, mayHaveRecords) && len(idset.Select(pc.Replicas, pc.candidate)) >= enoughWitnesses
}

// worthWaitingFor reports whether a comparison needs a replica that cannot lead now. Even one that is not a candidate
// may have more than an old copy.
func (pc *partitionChange) worthWaitingFor(id int32) bool {
	if !pc.mayReturn(id) {
		return false
	}
	b, _ := pc.image.Broker(id)
	recovery := pc.image.Recovery()
	if pc.candidate(id) {
		return !recovery.GaveUp(b)
	}
	diskFailed, judgedByRecovery := b.Active(), b.Epoch < recovery.Offset
	return pc.comparable(id) && !diskFailed && !judgedByRecovery && !slices.Contains(pc.newCopies(), id)
}

// knownBehind reports whether a missing replica has nothing to add to the answers: one of their replicas has led since its
// broker went down, and still has the records of that time. A recovery of the quorum may have forgotten a broker's return.
func (pc *partitionChange) knownBehind(id int32, ends map[int32]metadata.LogEnd) bool {
	b, registered := pc.image.Broker(id)
	sentMore := func(other int32) bool { return ends[other].NotedAt == metadata.SentMore }
	if !registered || b.DownSince == 0 || slices.ContainsFunc(pc.Replicas, sentMore) {
		return false
	}
	since := max(b.DownSince, pc.image.Recovery().Offset)
	return slices.ContainsFunc(pc.Replicas, func(other int32) bool { return ends[other].NotedAt >= since })
}

// withoutAnswers chooses the leader if there is no witness and some brokers cannot answer. As in Kafka, that is the
// first of the last known ELR, unless another log is known to be longer.
func (pc *partitionChange) withoutAnswers(running []int32, longest int32) int32 {
	known := idset.Select(pc.LastKnownELR, func(id int32) bool { return slices.Contains(running, id) })
	if len(known) == 0 {
		return metadata.NoLeader
	}
	switch b, _ := pc.image.Broker(known[0]); {
	case len(pc.LastKnownELR) == 1 && !b.RunsKafka(): // stored metadata may have an empty replica there
		return metadata.NoLeader
	case pc.comparable(b.ID):
		return longest
	}
	return known[0]
}

// electInDoubt elects a replica that is not known to be complete, and returns false for NoLeader. Unless witnesses show
// that it is, the election counts as unclean, and the leader is marked as recovering if a reassignment is about to
// remove replicas: see mayFinishReassignment.
func (pc *partitionChange) electInDoubt(leader int32, witnessed bool) bool {
	if pc.setLeader(leader); leader == metadata.NoLeader {
		return false
	}
	if pc.plan.witnessed[pc.id()] = witnessed; !witnessed {
		pc.barred = slices.Clone(pc.Replicas)
		if len(pc.Removing) > 0 {
			pc.RecoveryState = recovering
		}
	}
	return true
}
