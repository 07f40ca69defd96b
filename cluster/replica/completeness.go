package replica

import (
	"fmt"

	"kserver/engine"
	"kserver/internal/invariants"
	"kserver/protocol/recordbatch"
)

// This file decides what a replica does about the records that it may lack. The decisions are pure
// functions; first_copy.go and restore.go carry them out, and DESIGN.md has the rules.

// holdings is what a replica's log has.
type holdings struct {
	engine.Completeness
	start, end int64 // the log start and log end offsets
}

func holdingsOf(log *engine.Log) holdings {
	return holdings{log.Completeness(), log.LogStartOffset(), log.LogEndOffset()}
}

func (h holdings) empty() bool { return h.start == h.end }

// followerStep is what a follower does before it appends a fetch response.
type followerStep int8

const (
	justAppend followerStep = iota
	beginCopy
	endCopy
	beginDoubt // mark the log MaybeShort
	startAgain // truncate fully, and append nothing
)

// asFollower decides for a compacted log that has fetched batches from the leader of epoch.
//
// Compaction keeps expired tombstones and markers only for replicas that are out of sync at that time.
// A replica that starts empty later could get a record from one leader and miss its tombstone, which
// the next leader has already removed. So the first copy of a compacted partition must reach the high
// watermark within one leader epoch, and the log is marked until then. A log that ends below the high
// watermark is not in sync, so it is safe to discard.
//
// A replica that lost records in a crash may have been in sync when the leader removed a tombstone
// among them. The mark of such a replica has no epoch, and the replica continues only while the leader
// still has every record that the replica lacks.
//
// The same holds if the log's last record is older than the assignment of the replica (predates). The log may
// be left from an earlier assignment, and no tombstone was kept for it in between. And it holds if the disk may
// be an old copy, which has lost records without knowing.
func (h holdings) asFollower(epoch int32, highWatermark int64, predates, oldCopy bool, batches []byte) followerStep {
	predates = predates && !h.empty() && !h.Partial()
	oldCopy = oldCopy && !h.Partial()
	switch {
	case predates && hasGap(batches, h.end): // whatever the high watermark is: that of a new leader lags
		return startAgain
	case h.end >= highWatermark:
		return endCopy
	case h.empty():
		return beginCopy
	case oldCopy && hasGap(batches, h.end):
		return startAgain
	case predates, oldCopy:
		return beginDoubt
	case h.LedSince:
		return endCopy
	case h.State == engine.Copying && h.Epoch != epoch, h.State == engine.MaybeShort && hasGap(batches, h.end):
		return startAgain
	}
	return justAppend
}

// hasGap reports whether compaction has removed a record between the offset from and the end of batches.
func hasGap(batches []byte, from int64) bool {
	for {
		b, rest, err := recordbatch.Next(batches)
		if err != nil { // the end, or a batch that will not be appended
			return false
		}
		if b.BaseOffset() > from || b.Thinned() {
			return true
		}
		batches, from = rest, b.NextOffset()
	}
}

// leaderStep is what a leader does before it answers requests.
type leaderStep int8

const (
	serve leaderStep = iota
	restore
)

// asLeader decides for a log whose partition may have records in the bucket, and was restored up to the
// offset restoreTo. unused means that its Emptiness is Unused, and undecided that a transaction from the bucket is still open.
func (h holdings) asLeader(restoreTo int64, unused, undecided bool) leaderStep {
	mayBeLost := h.State == engine.NeverWritten && (h.Replaced || !unused)
	if mayBeLost || h.Partial() || h.end < restoreTo || undecided {
		return restore
	}
	return serve
}

// assertHoldings panics if a log breaks a numbered rule of DESIGN.md, unless the leader epoch of w has
// ended. It does nothing without the build tag "invariants".
func assertHoldings(rule int, log *engine.Log, w engine.Writer, holds func(holdings) bool) {
	if !invariants.Enabled {
		return
	}
	if h := holdingsOf(log); !holds(h) && w.Err() == nil && log.Err() == nil {
		panic(fmt.Sprintf("replica: %s breaks rule %d of completeness: %+v", log.TopicPartition(), rule, h))
	}
}
