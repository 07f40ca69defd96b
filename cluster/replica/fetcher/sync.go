package fetcher

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/planted"
	"kserver/internal/serial"
	"kserver/protocol"
)

// A fetch offset always tells the leader what is synced here. On a fast disk a fetcher therefore just waits for its
// sync. On a slower one, records that arrive at the leader meanwhile would wait for two syncs. So there it overlaps:
// it fetches on at once, and says in protocol.TagUnsynced how many more offsets it has. If that fetch still waits at
// the leader when the sync completes, a sync report follows: a fetch without a session, which asks for no records.

const (
	// overlapAfter is the duration of a sync from which overlapping gains more than its additional requests cost.
	overlapAfter = 4 * time.Millisecond
	// maxUnsyncedBytes stops a fetcher from overlapping. So at most this and one more response are unsynced.
	maxUnsyncedBytes = 4 << 20
)

// syncWait waits until the records of one fetch response are synced.
type syncWait struct {
	f       *fetcher
	began   time.Time
	bytes   int
	pending atomic.Int32 // partitions that are not synced yet, plus one while the response is processed
}

// awaitSync adds the records that were just appended to a partition to the wait for the current response.
func (f *fetcher) awaitSync(part *partition) {
	if planted.Is(planted.FetchesUnsynced) {
		return
	}
	if !part.ahead {
		part.ahead, f.ahead = true, append(f.ahead, part)
	}
	w := f.processing
	w.pending.Add(1)
	if already, err := part.replica.WaitSynced(part.next, w); already || err != nil {
		w.pending.Add(-1)
	}
}

// Reached implements purgatory.Reached: the records of a partition are synced, or never will be. It
// may be called on any goroutine.
func (w *syncWait) Reached(int32, error) {
	if w.pending.Add(-1) == 0 {
		serial.Run(w.f.exec, w.done)
	}
}

// done sends the next fetch. It never waits.
func (w *syncWait) done() {
	f := w.f
	f.syncing, f.unsyncedBytes = f.syncing-1, f.unsyncedBytes-w.bytes
	if w.bytes > 0 {
		f.overlaps = !f.isCatchUp && f.cfg.Clock.Now().Sub(w.began) >= overlapAfter && f.leaderTakesUnsynced()
	}
	f.fetch()
	f.reportSynced()
}

// waitsForSync reports whether the next fetch must wait until more is synced.
func (f *fetcher) waitsForSync() bool {
	mayOverlap := f.overlaps && f.unsyncedBytes < maxUnsyncedBytes
	return f.processing != nil || (f.syncing > 0 && !mayOverlap)
}

// leaderTakesUnsynced is false for Apache Kafka, which would send the same records again.
func (f *fetcher) leaderTakesUnsynced() bool {
	b, ok := f.cfg.Image().Broker(f.leader)
	return ok && !b.RunsKafka()
}

// ready reports whether a fetch may list the partition, and then updates part.synced. It may not if the log
// has failed, or after a metadata change that has not reached the fetcher yet.
func (part *partition) ready(mayBeAhead bool) bool {
	log, synced := part.log, part.next
	if log.Loaded() && !planted.Is(planted.FetchesUnsynced) {
		synced = min(synced, log.DurableEndOffset())
	}
	mayBeAhead = mayBeAhead && part.replica.Role().LeaderEpoch == part.epoch // after the log was read: it may be another leader's
	awaitsSync := synced < part.next && !mayBeAhead
	if part.state != fetching || log.Err() != nil || awaitsSync {
		return false
	}
	part.synced = synced
	return true
}

// relistAhead adds the partitions to the next fetch whose offsets in the session are behind, whatever was reported.
func (f *fetcher) relistAhead() {
	f.ahead = slices.DeleteFunc(f.ahead, func(part *partition) bool {
		if part.ready(f.overlaps) {
			f.markChanged(part)
		}
		part.ahead = part.state == fetching && part.synced < part.next
		return !part.ahead
	})
}

// reportSynced tells the leader of syncs that no fetch has told it. If a report is lost, the next fetch makes up for it.
func (f *fetcher) reportSynced() {
	var parts []*partition
	for _, part := range f.ahead {
		if part.ready(true) && part.synced > part.told {
			parts = append(parts, part)
		}
	}
	if len(parts) == 0 || !f.leaderTakesUnsynced() {
		return
	}
	if node, ok := f.cfg.Nodes(f.leader); ok {
		req := f.newRequest(parts)
		req.SessionEpoch = protocol.FinalSessionEpoch
		req.UnknownTags.Set(protocol.TagSyncReport, nil)
		f.cfg.Peers.Send(node, "synced", req, f.cfg.Replication.SocketTimeout, func(kmsg.Response, error) {})
	}
}

// tagUnsynced adds protocol.TagUnsynced to a request for parts, if any has unsynced records.
func tagUnsynced(req *kmsg.FetchRequest, parts []*partition) {
	if !slices.ContainsFunc(parts, func(part *partition) bool { return part.synced < part.next }) {
		return
	}
	tag := make([]byte, 0, 8*len(parts))
	for _, part := range parts {
		tag = binary.BigEndian.AppendUint64(tag, uint64(part.next-part.synced))
	}
	req.UnknownTags.Set(protocol.TagUnsynced, tag)
}
