package quorum

import (
	"errors"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"kserver/internal/serial"
)

// A running controller has the applied metadata in memory, so it can replace a damaged log with a snapshot. It
// deletes the whole log, because the recovery after a crash would stop at damage in any segment that is left.
// That needs a snapshot of the last entry. So it waits until all entries are applied, and writes this snapshot on
// the executor, where no entry can arrive meanwhile. On a busy controller that moment would never come, so the
// leader holds back proposals, and a follower new entries, until those in the log are applied.

// damage is the state of that repair.
type damage struct {
	found    bool      // the log has damage among its applied entries
	retryAt  time.Time // the earliest time for another snapshot, after one has failed
	replaced int64     // the offset at which the last repair has emptied the log
}

// repairBackoff is the pause after a snapshot for the repair has failed.
const repairBackoff = 5 * time.Second

// DropDamaged starts the repair, because the log cannot be read at offset. It does nothing unless that entry is
// applied. It may be called from any goroutine.
func (q *Quorum) DropDamaged(offset int64, cause error) {
	q.cfg.Executor.Post(func() {
		d := &q.damage
		if q.stopped() || d.found || q.applied < max(1, q.store.firstOwn) || offset < d.replaced || offset >= q.store.end(q.applied) {
			return
		}
		q.cfg.Logger.Error("the metadata log is corrupt: replacing it with a snapshot; check the disk", "offset", offset, "err", cause)
		d.found, q.saved.newest = true, nil // its file may be damaged too
		q.repair()
	})
}

// draining reports whether the repair waits for entries to be applied.
func (q *Quorum) draining() bool {
	return q.damage.found && q.applied < q.store.last() && !q.cfg.Clock.Now().Before(q.damage.retryAt)
}

// withholdEntries turns an append into an empty one at the end of the log, while draining. The log must end in the leader's
// term: then it matches the leader's, which can commit it without further entries. A rejection would make the leader send
// its backlog again in every round trip.
func (q *Quorum) withholdEntries(m *pb.Message) {
	if last := q.store.last(); q.draining() && m.GetIndex() >= last && q.hasEntry(last, m.GetTerm()) {
		m.Index, m.LogTerm, m.Entries = new(last), new(m.GetTerm()), nil
	}
}

// repair takes the next step of the repair, if one is in progress.
func (q *Quorum) repair() {
	if !q.damage.found || q.saved.writing || q.applied < q.store.last() || q.cfg.Clock.Now().Before(q.damage.retryAt) {
		return
	}
	if next, save := q.nextSnapshot(); next != nil {
		if err := save(); err != nil {
			q.cfg.Logger.Error("cannot write a metadata snapshot", "offset", next.id.EndOffset, "err", err)
			q.retryRepair()
			return
		}
		q.saved.newest = next
	}
	s := q.saved.newest
	if s == nil || s.Index < q.applied { // a transaction is open
		return
	}
	if err := q.cfg.Log.TruncateFullyAndStartAt(s.id.EndOffset); err != nil {
		// As in install, even a full disk must stop this controller. The next start continues from the snapshot.
		q.fail(errors.New("quorum: cannot replace the corrupt metadata log with a snapshot: " + err.Error()))
		return
	}
	q.store.dropBefore(s.id.EndOffset)
	q.damage = damage{replaced: s.id.EndOffset}
}

// retryRepair continues the repair after repairBackoff. An idle controller may have no other reason to wake up.
func (q *Quorum) retryRepair() {
	if !q.damage.found {
		return
	}
	q.damage.retryAt = q.cfg.Clock.Now().Add(repairBackoff)
	serial.After(q.cfg.Clock, q.cfg.Executor, repairBackoff, func() {
		if !q.stopped() {
			q.repair()
		}
	})
}
