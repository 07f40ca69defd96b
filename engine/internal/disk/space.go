package disk

import (
	"cmp"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"kserver/engine/internal/ondisk"
	"kserver/internal/loglimit"
)

// Class says how much of the reserve (Env.Reserve) a writer may use. Those that can free a full disk
// come last, so that no operator is needed for that.
type Class int8

const (
	// ForRecords uses none: producers, restores and moves.
	ForRecords Class = iota
	// ForFollowers uses a quarter. Equal disks never fill at quite the same moment. At one floor, followers would refuse their
	// leader's last records, leave the ISR, and never get the markers after those records.
	ForFollowers
	// ForUpkeep uses three quarters: internal topics, transaction markers, and compaction.
	ForUpkeep
	// ForMetadata uses all of it: the metadata log, checkpoints and other small files.
	ForMetadata
)

// floor returns the free bytes that writers of the class must leave.
func (c Class) floor(reserve int64) int64 {
	return [...]int64{reserve, reserve - reserve/4, reserve / 4, 0}[c]
}

// diskSpace tracks a directory's free space, how many appends were rejected, and when that was last logged.
type diskSpace struct {
	checkedAt     atomic.Int64 // Dir.written at the last check
	free, reserve atomic.Int64 // at the last check
	full          atomic.Bool  // free is below reserve
	refused       atomic.Uint64
	warnings      loglimit.Limiter[struct{}]
}

const (
	// spaceCheckBytes and SpaceCheckInterval limit the appended bytes and the time between two free space
	// checks. The interval detects other programs that fill the disk.
	spaceCheckBytes    = 16 << 20
	SpaceCheckInterval = 5 * time.Second
	// refusalLogInterval is the minimum time between two log lines about rejected appends in one directory.
	refusalLogInterval = 10 * time.Second
)

// FreeSpace returns the free bytes and the reserve. If the query fails, it assumes ample space: a write will
// report a full disk.
func (d *Dir) FreeSpace() (free, reserve int64) {
	free, total, err := d.FS.FreeBytes(d.Path)
	if err != nil {
		return math.MaxInt64, 0
	}
	return free, max(0, d.Reserve(total))
}

// CheckSpace measures the free space.
func (d *Dir) CheckSpace() {
	d.space.checkedAt.Store(d.written.Load())
	free, reserve := d.FreeSpace()
	d.space.free.Store(free)
	d.space.reserve.Store(reserve)
	full := free < reserve
	if d.space.full.Swap(full) && !full {
		d.Logger.Info("disk space is available again: accepting appends", "dir", d.Path, "free", free,
			"refused", d.space.refused.Load())
	}
	if d.NearlyFull() && d.OnNearlyFull != nil {
		d.OnNearlyFull()
	}
}

// HasRoom reports whether a writer of the class may append n bytes. An append may cross its class's floor, so
// that the directory then counts as full, but not the lowest floor. The free space is measured again whenever
// an estimate says no, so appends resume as soon as there is space.
func (d *Dir) HasRoom(n int, class Class) bool {
	if d.KnownToFit(n, class) {
		return true
	}
	d.CheckSpace()
	return d.seemsToFit(n, class)
}

// KnownToFit reports whether HasRoom needs no new measurement.
func (d *Dir) KnownToFit(n int, class Class) bool {
	return d.written.Load()-d.space.checkedAt.Load() < spaceCheckBytes && d.seemsToFit(n, class)
}

// FoundFull reports whether even the last measurement has left no room for n bytes.
func (d *Dir) FoundFull(n int, class Class) bool { return !d.fits(n, class, 0) }

// seemsToFit is the estimate of HasRoom. It counts the bytes since the last measurement twice, for indexes, partly
// used blocks and other directories on the same disk.
func (d *Dir) seemsToFit(n int, class Class) bool {
	return d.fits(n, class, 2*(d.written.Load()-d.space.checkedAt.Load()))
}

// fits is the rule of HasRoom, if used bytes of the measured free space are gone.
func (d *Dir) fits(n int, class Class, used int64) bool {
	reserve, free := d.space.reserve.Load(), d.space.free.Load()-used
	return class == ForMetadata || reserve == 0 || free >= class.floor(reserve) && free-int64(n) >= ForUpkeep.floor(reserve)
}

// CheckRoom returns ondisk.ErrDiskFull unless a copy of n bytes stays above the class's floor.
func (d *Dir) CheckRoom(n int64, class Class) error {
	free, reserve := d.FreeSpace()
	if room := free - class.floor(reserve); room < n {
		return fmt.Errorf("%w: %w: %s has room for %d bytes, but %d are needed", ondisk.ErrStorage, ondisk.ErrDiskFull, d.Path, max(0, room), n)
	}
	return nil
}

// RejectAppend counts an append rejected for lack of space and returns its error. cause is nil if the
// reserve is the reason. It logs at most once per refusalLogInterval, with the number of rejections
// since the last message.
func (d *Dir) RejectAppend(tp ondisk.TopicPartition, cause error) error {
	d.space.refused.Add(1)
	if cause == nil {
		cause = fmt.Errorf("free space in %s is below the reserve", d.Path)
	} else {
		d.CheckSpace() // another program may have filled the disk since the last check
	}
	if suppressed, ok := d.space.warnings.AllowCounted(struct{}{}, d.Clock.Now()); ok {
		d.Logger.Warn("rejecting appends: no disk space left", "dir", d.Path, "topic", tp.Topic, "partition", tp.Partition,
			"refused", suppressed+1, "err", cause)
	}
	return fmt.Errorf("%w: %w: %s: %w", ondisk.ErrStorage, ondisk.ErrDiskFull, tp, cause)
}

// Wrote counts n appended bytes, and returns the total since startup.
func (d *Dir) Wrote(n int) int64 { return d.written.Add(int64(n)) }

// Written returns that total.
func (d *Dir) Written() int64 { return d.written.Load() }

// Spare returns the free bytes above the reserve at the last measurement.
func (d *Dir) Spare() int64 { return d.space.free.Load() - d.space.reserve.Load() }

// Full reports whether the last measurement was below the reserve.
func (d *Dir) Full() bool { return d.space.full.Load() }

// NearlyFull reports whether the last measurement has left records less than a quarter of the reserve. Without a reserve, that margin
// is twice what may be appended between two measurements.
func (d *Dir) NearlyFull() bool {
	return d.Spare() < cmp.Or(d.space.reserve.Load()/4, 2*spaceCheckBytes)
}

// Refused counts the calls of RejectAppend.
func (d *Dir) Refused() uint64 { return d.space.refused.Load() }
