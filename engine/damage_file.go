package engine

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

// damageFile is in a log directory that has damaged logs or has had repairs, and holds a storedDamage.
// It says where to look: startup reads those offsets again, and believes only what it finds. So the
// file cannot mislead after an operator or an earlier release has replaced a log.
const damageFile = "kserver-damage"

// maxDamageFileBytes bounds the file read.
const maxDamageFileBytes = 64 << 20

type storedDamage struct {
	Version int         `json:"version"`
	Logs    []storedLog `json:"logs"`
}

// storedLog is the stored form of a damageRecord.
type storedLog struct {
	Topic        string   `json:"topic"`
	Partition    int32    `json:"partition"`
	Offsets      []int64  `json:"offsets,omitempty"`
	Unusable     bool     `json:"unusable,omitempty"`
	Old          *OldCopy `json:"old,omitempty"`
	Repairs      int      `json:"repairs,omitempty"`
	LastRepairMs int64    `json:"lastRepairMs,omitempty"`
}

// offsets lists the offsets to verify after a restart.
func (r *damageRecord) offsets() []int64 {
	offsets := slices.Clone(r.unverified)
	for _, f := range r.findings {
		offsets = append(offsets, f.offset)
	}
	return offsets
}

// encodeDamage returns the contents of the directory's damageFile, or nil if it needs none. It drops
// the records that have nothing left to say.
func (d *logDir) encodeDamage() []byte {
	register, now := &d.m.damage, d.Clock.Now()
	register.mu.Lock()
	defer register.mu.Unlock()
	var file storedDamage
	for _, tp := range slices.SortedFunc(maps.Keys(register.records), TopicPartition.Compare) {
		r := register.records[tp]
		if dirOf(r.log) != d {
			continue
		}
		if _, current := r.describe(); !current && len(r.unverified) == 0 && now.Sub(r.lastRepair) > repairMemory {
			delete(register.records, tp)
			continue
		}
		l := storedLog{Topic: tp.Topic, Partition: tp.Partition, Offsets: r.offsets(), Unusable: r.loadErr != nil, Old: r.old}
		if r.repairs > 0 {
			l.Repairs, l.LastRepairMs = r.repairs, r.lastRepair.UnixMilli()
		}
		file.Logs = append(file.Logs, l)
	}
	if len(file.Logs) == 0 {
		return nil
	}
	b, _ := json.Marshal(file) // cannot fail: only numbers and strings
	return b
}

// storeDamage durably writes the directory's damageFile, if its contents differ from the findings.
//
// Errors: ErrStorage, with ErrDiskFull if there was no space.
func (d *logDir) storeDamage() (differs bool, err error) {
	fsys, path := d.FS, filepath.Join(d.Path, damageFile)
	d.damageMu.Lock()
	defer d.damageMu.Unlock()
	b := d.encodeDamage()
	if d.Offline() != nil || bytes.Equal(b, d.storedDamage) {
		return false, nil
	}
	if b != nil {
		err = vfs.ReplaceFileDurably(fsys, d.Path, path, b)
	} else if err = fsys.Remove(path); vfs.IsNotExist(err) { // no sync: a file that returns does no harm
		err = nil
	}
	if err != nil {
		return true, d.ChangeFailed(fmt.Errorf("write of %s: %w", damageFile, err))
	}
	d.storedDamage = b
	return true, nil
}

// readDamage reads the directory's damageFile at startup, after all logs were listed.
func (d *logDir) readDamage() {
	b, err := vfs.ReadFile(d.FS, filepath.Join(d.Path, damageFile), maxDamageFileBytes)
	if vfs.IsNotExist(err) {
		return
	}
	var file storedDamage
	if err == nil {
		err = json.Unmarshal(b, &file)
	}
	d.storedDamage = b
	if err != nil || file.Version != 0 {
		d.Logger.Warn("ignoring an unusable list of damaged logs: the scrub will find the damage again",
			"dir", d.Path, "file", damageFile, "err", err)
		return
	}
	for _, stored := range file.Logs {
		tp := TopicPartition{Topic: stored.Topic, Partition: stored.Partition}
		if tp.Validate() != nil {
			continue
		}
		r := &damageRecord{unverified: stored.Offsets, repairs: stored.Repairs, lastRepair: time.UnixMilli(stored.LastRepairMs)}
		if stored.Unusable {
			r.unverified = append(r.unverified, 0) // any offset makes the log load
		}
		r.log, _ = d.m.Log(tp)
		if stored.Old != nil {
			d.resumeRepair(tp, r, stored.Old)
		}
		if r.log != nil && dirOf(r.log) == d {
			d.m.damage.records[tp] = r
		}
	}
}

// verifyStored reads the offsets at which damage was found before the last shutdown.
func (m *LogManager) verifyStored() {
	m.damage.mu.Lock()
	var logs []*Log
	for _, r := range m.damage.records {
		logs = append(logs, r.log)
	}
	m.damage.mu.Unlock()
	for _, l := range partlog.SortLogs(logs) {
		m.verifyKnown(l)
	}
}

// verifyKnown reads the log's unverified offsets. They stay unverified if the log cannot be loaded at the moment.
func (m *LogManager) verifyKnown(l *Log) {
	var offsets []int64
	m.damage.update(l, func(r *damageRecord) { offsets = r.unverified })
	for _, offset := range offsets {
		m.scrub.Check(l, max(offset, l.LocalLogStartOffset()), partlog.ReadCheckBytes)
	}
	if l.Loaded() && !l.DirOffline() {
		m.damage.update(l, func(r *damageRecord) { r.unverified = nil })
	}
}
