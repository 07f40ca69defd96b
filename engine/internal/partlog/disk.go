package partlog

import (
	"kserver/engine/internal/disk"
	"kserver/protocol/recordbatch"
)

// spaceClass returns the class of the log's records.
func (l *Log) spaceClass() disk.Class {
	if l.env.isMetadata(l.tp) {
		return disk.ForMetadata
	}
	if internal := l.env.InternalTopic; internal != nil && internal(l.tp.Topic) {
		return disk.ForUpkeep
	}
	return disk.ForRecords
}

// classOf returns the class of an append. A follower's is never stricter than its leader's. Markers may use the reserve, or the
// records before them would stay unreadable.
func (l *Log) classOf(b []byte, role fenceRole) disk.Class {
	records := disk.ForRecords
	if role == following {
		records = disk.ForFollowers
	}
	for batch, rest, err := recordbatch.Next(b); err == nil; batch, rest, err = recordbatch.Next(rest) {
		if !batch.IsControl() && !batch.IsProducerReset() {
			return max(records, l.spaceClass())
		}
	}
	return max(disk.ForUpkeep, l.spaceClass())
}

// RoomFor returns a function that reports whether the disk has room for a follower's append of b, which it does not retain.
// The function may block on the disk.
func (l *Log) RoomFor(b []byte) func() bool {
	n, class := len(b), l.classOf(b, following)
	return func() bool { return l.dir().HasRoom(n, class) }
}

// RefuseIfFull returns the error of a leader's append of b if the disk is known to have no room for it. It does not block.
func (l *Log) RefuseIfFull(b []byte) error {
	if l.dir().FoundFull(len(b), l.classOf(b, leading)) {
		return l.dir().RejectAppend(l.tp, nil)
	}
	return nil
}

// DiskNearlyFull reports whether the log's directory was below its reserve at the last measurement, or within the margin in
// which space can be freed before producers are refused.
func (l *Log) DiskNearlyFull() bool { return l.dir().NearlyFull() }

// SpareBytes returns the free space above the reserve in the log's directory, as of the last check. It
// does no I/O.
func (l *Log) SpareBytes() int64 { return l.dir().Spare() }

// Stalled reports whether the log's own directory is stalled, or the whole node is. It never blocks.
func (l *Log) Stalled() bool { return l.dir().Stalled() || l.env.Stalled() }

// Isolated reports whether the node must stay in service if the log's directory hangs.
func (l *Log) Isolated() bool { return l.dir().Isolated() }

// Hangs reports whether the log's directory is isolated, and makes no progress at the moment. It never blocks.
func (l *Log) Hangs() bool { return l.dir().Hangs() }

// Responds reports whether work that cannot be deferred may begin in the log's directory; see disk.Dir.Responds.
func (l *Log) Responds() bool { return l.dir().Responds() }

// RunOrDefer runs f, which may wait for the log's disk. If the directory is isolated and hangs, f completes in the
// background, before any later call and before the log is deleted. f must not create, configure, fence or delete a log.
func (l *Log) RunOrDefer(f func()) { _, _ = l.dir().ChangeOrDefer(func() error { f(); return nil }) }
