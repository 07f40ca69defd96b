package engine

import (
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"kserver/internal/loglimit"
)

// spaceClass says how much of the reserve (Config.Reserve) a writer may use. Those that can free a full disk
// come last, so that no operator is needed for that.
type spaceClass int8

const (
	// spaceForRecords uses none: producers, the followers of their topics, restores and moves.
	spaceForRecords spaceClass = iota
	// spaceForUpkeep uses three quarters: coordinators, the followers of internal topics, and compaction.
	spaceForUpkeep
	// spaceForMetadata uses all of it: the metadata log, checkpoints and other small files.
	spaceForMetadata
)

// floor returns the free bytes that writers of the class must leave.
func (c spaceClass) floor(reserve int64) int64 { return [...]int64{reserve, reserve / 4, 0}[c] }

func (o Origin) spaceClass() spaceClass {
	return [...]spaceClass{OriginClient: spaceForRecords, OriginCoordinator: spaceForUpkeep, OriginController: spaceForMetadata}[o]
}

// spaceClass returns the class of the records that the log copies from elsewhere.
func (l *Log) spaceClass() spaceClass {
	if tp := l.m.metadataLog.Load(); tp != nil && *tp == l.tp {
		return spaceForMetadata
	}
	if internal := l.m.cfg.InternalTopic; internal != nil && internal(l.tp.Topic) {
		return spaceForUpkeep
	}
	return spaceForRecords
}

// DiskFull reports whether the log's directory was below its reserve at the last measurement.
func (l *Log) DiskFull() bool { return l.dir().space.full.Load() }

// diskSpace tracks a directory's free space, how many appends were rejected, and when that was last logged.
type diskSpace struct {
	checkedAt     atomic.Int64 // logDir.written at the last check
	free, reserve atomic.Int64 // at the last check
	full          atomic.Bool  // free is below reserve
	deleted       atomic.Int64 // see DirSpace
	refused       atomic.Uint64
	warnings      loglimit.Limiter[struct{}]
}

const (
	// spaceCheckBytes and spaceCheckInterval limit the appended bytes and the time between two free space
	// checks. The interval detects other programs that fill the disk.
	spaceCheckBytes    = 16 << 20
	spaceCheckInterval = 5 * time.Second
	// refusalLogInterval is the minimum time between two log lines about rejected appends in one directory.
	refusalLogInterval = 10 * time.Second
)

// freeSpace returns the free bytes and the reserve. If the query fails, it assumes ample space: a write will
// report a full disk.
func (d *logDir) freeSpace() (free, reserve int64) {
	free, total, err := d.m.fs.FreeBytes(d.path)
	if err != nil {
		return math.MaxInt64, 0
	}
	return free, max(0, d.m.cfg.Reserve(total))
}

// checkSpace measures the free space.
func (d *logDir) checkSpace() {
	d.space.checkedAt.Store(d.written.Load())
	free, reserve := d.freeSpace()
	d.space.free.Store(free)
	d.space.reserve.Store(reserve)
	full := free < reserve
	if d.space.full.Swap(full) && !full {
		d.m.logger.Info("disk space is available again: accepting appends", "dir", d.path, "free", free,
			"refused", d.space.refused.Load())
	}
}

// hasRoom reports whether a writer of the class may append n bytes. An append may cross its class's floor, so
// that the directory then counts as full, but not the lowest floor. The free space is measured again whenever
// an estimate says no, so appends resume as soon as there is space.
func (d *logDir) hasRoom(n int, class spaceClass) bool {
	if d.knownToFit(n, class) {
		return true
	}
	d.checkSpace()
	return d.seemsToFit(n, class)
}

// knownToFit reports whether hasRoom needs no new measurement.
func (d *logDir) knownToFit(n int, class spaceClass) bool {
	return d.written.Load()-d.space.checkedAt.Load() < spaceCheckBytes && d.seemsToFit(n, class)
}

// foundFull reports whether even the last measurement has left no room for n bytes.
func (d *logDir) foundFull(n int, class spaceClass) bool { return !d.fits(n, class, 0) }

// seemsToFit is the estimate of hasRoom. It counts the bytes since the last measurement twice, for indexes, partly
// used blocks and other directories on the same disk.
func (d *logDir) seemsToFit(n int, class spaceClass) bool {
	return d.fits(n, class, 2*(d.written.Load()-d.space.checkedAt.Load()))
}

// fits is the rule of hasRoom, if used bytes of the measured free space are gone.
func (d *logDir) fits(n int, class spaceClass, used int64) bool {
	reserve, free := d.space.reserve.Load(), d.space.free.Load()-used
	return class == spaceForMetadata || reserve == 0 || free >= class.floor(reserve) && free-int64(n) >= spaceForUpkeep.floor(reserve)
}

// checkRoom returns ErrDiskFull unless a copy of n bytes stays above the class's floor.
func (d *logDir) checkRoom(n int64, class spaceClass) error {
	free, reserve := d.freeSpace()
	if room := free - class.floor(reserve); room < n {
		return fmt.Errorf("%w: %w: %s has room for %d bytes, but %d are needed", ErrStorage, ErrDiskFull, d.path, max(0, room), n)
	}
	return nil
}

// rejectAppend counts an append rejected for lack of space and returns its error. cause is nil if the
// reserve is the reason. It logs at most once per refusalLogInterval, with the number of rejections
// since the last message.
func (d *logDir) rejectAppend(tp TopicPartition, cause error) error {
	d.space.refused.Add(1)
	if cause == nil {
		cause = fmt.Errorf("free space in %s is below the reserve", d.path)
	} else {
		d.checkSpace() // another program may have filled the disk since the last check
	}
	if suppressed, ok := d.space.warnings.AllowCounted(struct{}{}, d.m.cfg.Clock.Now()); ok {
		d.m.logger.Warn("rejecting appends: no disk space left", "dir", d.path, "topic", tp.Topic, "partition", tp.Partition,
			"refused", suppressed+1, "err", cause)
	}
	return fmt.Errorf("%w: %w: %s: %w", ErrStorage, ErrDiskFull, tp, cause)
}

// DirSpace is the space for logs in a directory.
type DirSpace struct {
	DirInfo
	// Free is the free space above the reserve. Directories that share a file system each count all of it.
	Free int64
	// Deleted is the size of the deleted logs whose files wait for file.delete.delay.ms.
	Deleted int64
}

// Space measures the online directories for partitions. If a file system does not tell, its space is assumed
// to be ample, as for appends.
func (m *LogManager) Space() (dirs []DirSpace) {
	const ample = 1 << 50
	for _, info := range m.PartitionDirs() {
		if d := m.partitionDir(info.Path); info.Err == nil {
			free, reserve := d.freeSpace()
			dirs = append(dirs, DirSpace{info, min(ample, max(0, free-reserve)), d.space.deleted.Load()})
		}
	}
	return dirs
}

// countDeleted adds bytes to DirSpace.Deleted for the duration of delay.
func (d *logDir) countDeleted(bytes int64, delay time.Duration) {
	if bytes > 0 {
		d.space.deleted.Add(bytes)
		d.m.janitor.after(delay, func() { d.space.deleted.Add(-bytes) })
	}
}
