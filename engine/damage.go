package engine

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"syscall"
	"time"

	"kserver/engine/internal/segment"
)

// The engine notices damage in four ways: the scrubber reads a bad batch, a read or a compaction fails,
// a caller has doubts (Log.Verify), or a log cannot be opened. Every finding is confirmed by reading the
// bytes again, and is stored (damage_file.go). What to do about it is the caller's decision; repair.go
// has the steps of a repair.

// Damage describes a log that is damaged or being repaired.
type Damage struct {
	TopicPartition
	// Reason describes the first damage. It is empty if the log is the new copy of a repair, and intact.
	Reason string
	// Offset is the first offset that cannot be read, or -1 if the log is intact or Unusable.
	Offset int64
	// Unusable means that the log cannot be opened.
	Unusable bool
	// Old is the damaged copy that a repair has set aside, or nil.
	Old *OldCopy
	// Repairs counts the recent repairs of the partition that have ended, successfully or not. The last
	// one ended at LastRepair.
	Repairs    int
	LastRepair time.Time
}

// Found reports whether the current log is damaged.
func (d *Damage) Found() bool { return d.Reason != "" }

const (
	// maxFindings limits the findings per log. One is enough for a repair.
	maxFindings = 16
	// repairMemory is how long the repairs of a partition are counted after the last one.
	repairMemory = 7 * 24 * time.Hour
	// damageCheckInterval is how often damage that was deleted is forgotten, and a failed write of
	// damageFile is retried.
	damageCheckInterval = 10 * time.Second
	// readCheckBytes is how much of a log is verified after a read has failed.
	readCheckBytes = 1 << 20
)

// damageRegister holds the manager's knowledge of damaged logs.
type damageRegister struct {
	// mu is never held during I/O. It is taken after appendMu, and before viewMu.
	mu        sync.Mutex
	records   map[TopicPartition]*damageRecord
	verifying map[*Log]bool // logs with a Verify that has not finished
}

// damageRecord is the state of one partition. damageRegister.mu guards it.
type damageRecord struct {
	log      *Log
	findings []finding // by offset
	// unverified holds stored offsets that have not been read since startup.
	unverified []int64
	loadErr    error // why the log cannot be opened
	old        *OldCopy
	repairs    int
	lastRepair time.Time
}

// finding is an offset that cannot be read. It is valid as long as its segment holds the offset.
type finding struct {
	segment *segment.Segment
	offset  int64
	err     error
}

// update calls change with the record of l, which it creates if needed.
func (r *damageRegister) update(l *Log, change func(*damageRecord)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	record := r.records[l.tp]
	if record == nil {
		record = &damageRecord{log: l}
		r.records[l.tp] = record
	}
	change(record)
}

// setLog makes the record describe another log, of which no damage is known.
func (r *damageRecord) setLog(l *Log) { r.log, r.findings, r.unverified, r.loadErr = l, nil, nil, nil }

// prune drops the findings whose records were deleted, by retention or by a truncation.
func (r *damageRecord) prune() {
	r.findings = slices.DeleteFunc(r.findings, func(f finding) bool { return r.log.segmentOf(f.offset) != f.segment })
}

// describe returns the state of the partition. ok is false if it is neither damaged nor being repaired.
func (r *damageRecord) describe() (d Damage, ok bool) {
	r.prune()
	d = Damage{TopicPartition: r.log.tp, Offset: -1, Old: r.old, Repairs: r.repairs, LastRepair: r.lastRepair}
	if r.loadErr != nil {
		d.Reason, d.Unusable = r.loadErr.Error(), true
	} else if len(r.findings) > 0 {
		d.Reason, d.Offset = r.findings[0].err.Error(), r.findings[0].offset
	}
	return d, d.Found() || d.Old != nil
}

// Damaged lists the logs that are damaged or being repaired, sorted by name. It does no I/O.
func (m *LogManager) Damaged() (list []Damage) {
	m.damage.mu.Lock()
	defer m.damage.mu.Unlock()
	for _, tp := range slices.SortedFunc(maps.Keys(m.damage.records), TopicPartition.Compare) {
		if d, ok := m.damage.records[tp].describe(); ok {
			list = append(list, d)
		}
	}
	return list
}

// DamageOf is Damaged for one partition.
func (m *LogManager) DamageOf(tp TopicPartition) (d Damage, ok bool) {
	m.damage.mu.Lock()
	defer m.damage.mu.Unlock()
	if r := m.damage.records[tp]; r != nil {
		return r.describe()
	}
	return d, false
}

// UnderRepair reports whether a log is damaged or being repaired.
func (m *LogManager) UnderRepair(tp TopicPartition) bool {
	_, ok := m.DamageOf(tp)
	return ok
}

// noteDamage records that offset, in segment s, cannot be read. It returns false if that is known.
func (l *Log) noteDamage(s *segment.Segment, offset int64, err error) (isNew bool) {
	l.noteFinding(func(r *damageRecord) bool {
		r.prune()
		at, known := slices.BinarySearchFunc(r.findings, offset, func(f finding, o int64) int { return cmp.Compare(f.offset, o) })
		if isNew = !known && len(r.findings) < maxFindings; isNew {
			r.findings = slices.Insert(r.findings, at, finding{s, offset, err})
		}
		return isNew
	})
	return isNew
}

// noteUnusable records that the log cannot be opened because it is damaged.
func (l *Log) noteUnusable(err error) {
	l.noteFinding(func(r *damageRecord) bool {
		r.loadErr = err
		return true
	})
}

// noteFinding calls add with the log's record, unless the log was deleted or replaced. If add returns
// true, the record is stored soon.
func (l *Log) noteFinding(add func(*damageRecord) bool) {
	added := false
	l.m.damage.update(l, func(r *damageRecord) {
		if current, _ := l.m.Log(l.tp); current != l {
			return
		}
		if r.log != l {
			r.setLog(l)
		}
		added = add(r)
	})
	if added {
		l.m.janitor.After(0, l.m.reviewDamage)
	}
}

// reviewDamage stores the findings, and tells Config.OnDamage if they have changed. It runs on the janitor.
func (m *LogManager) reviewDamage() {
	changed := false
	for _, d := range m.dirs {
		differs, err := d.storeDamage()
		if changed = changed || differs; !errors.Is(err, ErrDiskFull) { // the next review tries again
			m.logBackgroundError(err)
		}
	}
	if changed && m.cfg.OnDamage != nil {
		m.cfg.OnDamage()
	}
}

// RepeatsRead notes a read at offset, and reports whether it does not advance beyond the previous one. That
// is a reason to call Verify. The answer may be wrong for reads that are billions of records apart.
func (l *Log) RepeatsRead(offset int64) bool {
	return int32(offset)-l.lastRead.Swap(int32(offset)) <= 0
}

// Verify checks about maxBytes of the log from offset on, in the background, and records the damage
// that it finds. Call it when there is reason to doubt bytes that were sent unchecked. It does not
// block, and does nothing while an earlier call for this log is pending.
func (l *Log) Verify(offset int64, maxBytes int) {
	r := &l.m.damage
	r.mu.Lock()
	pending := r.verifying[l]
	r.verifying[l] = true
	r.mu.Unlock()
	if pending {
		return
	}
	l.dir().upkeep.After(0, func() {
		l.verify(offset, maxBytes)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.verifying, l)
	})
}

// suspect verifies the log after a read at offset has failed with err, if damage is a possible cause
// and none is known in that segment. It does not block.
func (l *Log) suspect(offset int64, maxBytes int, err error) {
	if !suggestsDamage(err) {
		return
	}
	s := l.segmentOf(offset)
	l.m.damage.mu.Lock()
	r := l.m.damage.records[l.tp]
	known := r != nil && slices.ContainsFunc(r.findings, func(f finding) bool { return f.segment == s })
	l.m.damage.mu.Unlock()
	if !known {
		l.Verify(offset, maxBytes)
	}
}

// suggestsDamage reports whether a read error means invalid bytes or a bad sector.
func suggestsDamage(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, syscall.EIO) }

// verify is the synchronous form of Verify.
func (l *Log) verify(offset int64, maxBytes int) {
	if l.Load() != nil || l.Err() != nil || l.dir().Offline() != nil {
		return
	}
	truncations := l.truncations()
	info, err := logRead{log: l, offset: offset, maxBytes: int64(maxBytes), upTo: math.MaxInt64, minOneBatch: true}.once()
	if r := info.Range; r != nil {
		defer r.Release()
		checker := l.m.newChecker()
		checker.keepCached = true
		checker.scan(l, r.segment, r.offset, r.offset+int64(r.size), info.StartOffset, truncations)
	}
	s := l.segmentOf(offset)
	if s != nil && suggestsDamage(err) && l.truncations() == truncations && l.noteDamage(s, offset, err) {
		l.logDamage(s, offset, err)
	}
}

// logDamage counts and logs a new finding.
func (l *Log) logDamage(s *segment.Segment, offset int64, err error, attrs ...any) {
	l.m.scrub.damaged.Add(1)
	attrs = append([]any{"topic", l.tp.Topic, "partition", l.tp.Partition, "offset", offset, "file", s.Path()}, attrs...)
	l.m.logger.Error("damaged records", append(attrs, "err", err)...)
}
