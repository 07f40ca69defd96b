package replica

import (
	"sync/atomic"

	"kserver/protocol"
)

// OffsetLookup repeats an offset lookup until the remote data that it needs has been downloaded. Set the
// fields and call Wake.
type OffsetLookup struct {
	Partition *Partition
	Query     OffsetQuery
	// Do schedules a function that may block on the disk.
	Do func(func())
	// Done gets the result, inside Do. It is called at most once.
	Done func(OffsetAndTimestamp, *protocol.Error)

	ended atomic.Bool
}

// Wake implements RemoteWaiter: it makes an attempt.
func (l *OffsetLookup) Wake() {
	if l.ended.Load() {
		return
	}
	l.Do(func() {
		if found, err := l.Partition.FindOffset(&l.Query, l); err != ErrRemotePending && !l.ended.Swap(true) {
			l.Done(found, err)
		}
	})
}

// Cancel ends the attempts. Done may still be called if it has been decided already.
func (l *OffsetLookup) Cancel() { l.ended.Store(true) }

// uploaded returns the offset after the partition's last remote record, if one is known.
func (p *Partition) uploaded() (end int64, ok bool) {
	if p.m.cfg.Remote == nil || !p.log.Config().Tiered {
		return 0, false
	}
	return p.m.cfg.Remote.Uploaded(p.remoteID())
}

// latestTiered returns the offset of the last remote record (KIP-1005).
func (p *Partition) latestTiered() OffsetAndTimestamp {
	end, ok := p.uploaded()
	if !ok {
		return nothingFound
	}
	return p.atOffset(end - 1)
}

// earliestPendingUpload returns the first offset that is not yet uploaded (KIP-1023), if it is below
// bound. It finds nothing while this broker has not learned where the remote records end.
func (p *Partition) earliestPendingUpload(bound int64) OffsetAndTimestamp {
	first := p.log.LogStartOffset()
	end, known := p.uploaded()
	if !p.log.Config().Tiered || !known && p.isRemote(first) || max(first, end) >= bound {
		return nothingFound
	}
	return p.atOffset(max(first, end))
}

// searchRemote is searchLocal for a log whose records from start up to localStart are remote.
func (p *Partition) searchRemote(timestamp, bound, start, localStart int64, w RemoteWaiter) (OffsetAndTimestamp, bool, error) {
	remote, id := p.m.cfg.Remote, p.remoteID()
	if remote == nil {
		return nothingFound, false, errNoStore
	}
	q := &RemoteSearch{From: start, UpTo: localStart, EpochAt: p.log.EpochForOffset}
	if timestamp == protocol.MaxTimestamp {
		largest, err := remote.LargestTimestamp(id, q, w)
		if err != nil {
			return nothingFound, false, remoteError(err)
		}
		local, _, err := p.searchLocal(protocol.MaxTimestamp, p.log.LogEndOffset())
		if err != nil {
			return nothingFound, false, err
		}
		if timestamp = max(largest, local.Timestamp); timestamp < 0 { // no record has a timestamp: use the first
			return p.atOffset(start), true, nil
		}
	}
	found, ok, err := remote.OffsetForTimestamp(id, q, timestamp, w)
	switch {
	case err != nil:
		return nothingFound, false, remoteError(err)
	case ok:
		return found, true, nil
	}
	return p.searchLocal(timestamp, bound)
}
