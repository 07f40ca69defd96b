package schemalog

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/engine/index"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// pageBytes limits a page of several batches.
const pageBytes = 1 << 20

// read replies with the committed records from the request's position on.
func (l *Leader) read(p *replica.Partition, r *request, reply func([]byte, *protocol.Error)) {
	signals := p.Signals(replica.ReadCommitted)
	page, err := readPage(p, r)
	switch {
	case err != nil:
		reply(nil, err)
	case page.next != r.at || r.wait <= 0:
		reply(page.encode(), nil)
	default:
		l.awaitSignal(p, signals, min(r.wait, maxWait), func() { reply(page.encode(), nil) })
	}
}

func readPage(p *replica.Partition, r *request) (*page, *protocol.Error) {
	// Unlike a fetch, this fails while a new leader's high watermark may be below that of its predecessor.
	end, err := p.ListOffset(protocol.LatestTimestamp, r.leaderEpoch, replica.ReadCommitted)
	if err != nil {
		return nil, notServed(err)
	}
	out := &page{next: r.at, end: end.Offset, tombstoneLifeMs: p.Log().Config().DeleteRetentionMs}
	if r.at.Offset >= out.end {
		return out, nil
	}
	res, _ := p.Read(&replica.FetchRequest{
		Offset: r.at.Offset, MaxBytes: pageBytes, CurrentLeaderEpoch: r.leaderEpoch, LastFetchedEpoch: -1, Isolation: replica.ReadCommitted,
	}, pageBytes, true, engine.OnWorker)
	switch {
	case res.Err != nil:
		return nil, notServed(res.Err)
	case res.AwaitsRemote:
		return nil, protocol.Errorf(codeSoon, "the records of %s are being downloaded", protocol.SchemasTopic)
	case res.Range == nil: // compaction has left no batch
		out.next.Offset, out.compacted = out.end, true
	default:
		defer res.Range.Release()
		batches := make([]byte, res.Range.Len())
		_, err := res.Range.ReadAt(batches, res.Range.Offset())
		if err == nil {
			err = out.addBatches(batches, res.Aborted)
		}
		if err != nil {
			return nil, protocol.Errorf(protocol.KafkaStorageError,
				"cannot read %s at offset %d: %v", protocol.SchemasTopic, out.next.Offset, err)
		}
	}
	out.next.Epoch, out.end = p.Log().EpochForOffset(out.next.Offset-1), max(out.end, out.next.Offset)
	if p.Leadership().LeaderEpoch != r.leaderEpoch { // the log may have been truncated meanwhile
		return nil, errOtherLeader
	}
	return out, nil
}

// addBatches adds the batches in b. The last of several batches may be incomplete.
func (p *page) addBatches(b []byte, aborted []index.AbortedTxn) error {
	for first := true; ; first = false {
		batch, rest, err := recordbatch.Next(b)
		if err != nil && !first {
			return nil // if it is not the end of b, the next read reports the error
		}
		if err == nil {
			err = p.addBatch(batch, aborted)
		}
		if err != nil {
			return err
		}
		b = rest
	}
}

func (p *page) addBatch(b recordbatch.Batch, aborted []index.AbortedTxn) error {
	if err := b.CheckCRC(); err != nil {
		return err
	}
	if b.NextOffset() <= p.next.Offset {
		return fmt.Errorf("a batch ends at offset %d", b.NextOffset())
	}
	// A read skips leading transaction markers, which also leaves a gap.
	p.compacted = p.compacted || b.BaseOffset() > p.next.Offset || b.Count() <= b.LastOffsetDelta()
	wasAborted := func(t index.AbortedTxn) bool {
		return t.ProducerID == b.ProducerID() && t.FirstOffset <= b.LastOffset() && b.BaseOffset() <= t.LastOffset
	}
	if !b.IsControl() && !(b.IsTransactional() && slices.ContainsFunc(aborted, wasAborted)) {
		p.batches = append(p.batches, b...)
	}
	p.next.Offset = b.NextOffset()
	return nil
}

// awaitSignal calls done once: when the partition has had more than the given number of signals, or after wait.
func (l *Leader) awaitSignal(p *replica.Partition, signals uint64, wait time.Duration, done func()) {
	w := &watcher{sync.OnceFunc(done)}
	end := func() {
		p.Forget(replica.ReadCommitted, w, 0)
		w.done()
	}
	p.Watch(replica.ReadCommitted, w, 0)
	if p.Signals(replica.ReadCommitted) != signals {
		end()
		return
	}
	l.Clock.AfterFunc(wait, end)
}

type watcher struct{ done func() }

// Signal implements purgatory.Watcher.
func (w *watcher) Signal(int32) bool {
	w.done()
	return true
}
