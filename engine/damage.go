package engine

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"kserver/engine/internal/partlog"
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
)

// damageRegister holds the manager's knowledge of damaged logs. It implements partlog.DamageListener.
type damageRegister struct {
	m *LogManager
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
func (g *damageRegister) update(l *Log, change func(*damageRecord)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	record := g.records[l.TopicPartition()]
	if record == nil {
		record = &damageRecord{log: l}
		g.records[l.TopicPartition()] = record
	}
	change(record)
}

// setLog makes the record describe another log, of which no damage is known.
func (r *damageRecord) setLog(l *Log) { r.log, r.findings, r.unverified, r.loadErr = l, nil, nil, nil }

// prune drops the findings whose records were deleted, by retention or by a truncation.
func (r *damageRecord) prune() {
	r.findings = slices.DeleteFunc(r.findings, func(f finding) bool { return partlog.ViewOf(r.log).SegmentAt(f.offset) != f.segment })
}

// describe returns the state of the partition. ok is false if it is neither damaged nor being repaired.
func (r *damageRecord) describe() (d Damage, ok bool) {
	r.prune()
	d = Damage{TopicPartition: r.log.TopicPartition(), Offset: -1, Old: r.old, Repairs: r.repairs, LastRepair: r.lastRepair}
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

// note records that offset, in segment s, cannot be read. It returns false if that is known.
func (g *damageRegister) note(l *Log, s *segment.Segment, offset int64, err error) (isNew bool) {
	g.add(l, func(r *damageRecord) bool {
		r.prune()
		at, known := slices.BinarySearchFunc(r.findings, offset, func(f finding, o int64) int { return cmp.Compare(f.offset, o) })
		isNew = !known && len(r.findings) < maxFindings
		if isNew {
			r.findings = slices.Insert(r.findings, at, finding{s, offset, err})
		}
		return isNew
	})
	return isNew
}

// Unusable records that the log cannot be opened because it is damaged.
func (g *damageRegister) Unusable(l *Log, err error) {
	g.add(l, func(r *damageRecord) bool {
		r.loadErr = err
		return true
	})
}

// add calls change with the log's record, unless the log was deleted or replaced. If change returns
// true, the record is stored soon.
func (g *damageRegister) add(l *Log, change func(*damageRecord) bool) {
	added := false
	g.update(l, func(r *damageRecord) {
		if !partlog.ViewOf(l).IsCurrent() {
			return
		}
		if r.log != l {
			r.setLog(l)
		}
		added = change(r)
	})
	if added {
		g.m.janitor.After(0, g.m.reviewDamage)
	}
}

// reviewDamage stores the findings, and tells Config.OnDamage if they have changed. It runs on the janitor.
func (m *LogManager) reviewDamage() {
	changed := false
	for _, d := range m.dirs {
		differs, err := d.storeDamage()
		changed = changed || differs
		if !errors.Is(err, ErrDiskFull) { // the next review tries again
			m.env.LogBackgroundError(err)
		}
	}
	if changed && m.cfg.OnDamage != nil {
		m.cfg.OnDamage()
	}
}

// Verify implements Log.Verify.
func (g *damageRegister) Verify(l *Log, offset int64, maxBytes int) {
	g.mu.Lock()
	pending := g.verifying[l]
	g.verifying[l] = true
	g.mu.Unlock()
	if pending {
		return
	}
	dirOf(l).Upkeep.After(0, func() {
		g.m.scrub.Check(l, offset, maxBytes)
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.verifying, l)
	})
}

// ReadFailed verifies the log, unless damage is known in the segment of that offset.
func (g *damageRegister) ReadFailed(l *Log, offset int64, maxBytes int) {
	s := partlog.ViewOf(l).SegmentAt(offset)
	g.mu.Lock()
	r := g.records[l.TopicPartition()]
	known := r != nil && slices.ContainsFunc(r.findings, func(f finding) bool { return f.segment == s })
	g.mu.Unlock()
	if !known {
		g.Verify(l, offset, maxBytes)
	}
}

// RunScrub verifies all logs now, on the caller's goroutine and without a rate limit.
func (m *LogManager) RunScrub() {
	for _, l := range partlog.SortLogs(m.Logs()) {
		m.scrub.CheckLog(l)
	}
}

// ScrubStats returns the counters of the scrub.
func (m *LogManager) ScrubStats() ScrubStats { return m.scrub.Stats() }
