package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// Delete durably removes the logs of partitions. The directory of each is renamed to
// <topic>-<partition>.<id>-delete at once, and removed after file.delete.delay.ms. Ranges stay readable
// until released; all other operations get ErrLogClosed. A log in an offline directory is only dropped from
// memory. It reappears after a restart, and the caller must delete it again.
//
// Errors: ErrLogClosed if there is no such log or the manager is being closed, ErrStorage.
func (m *LogManager) Delete(partitions ...TopicPartition) error {
	names := make(map[TopicPartition]string, len(partitions))
	sizes := make(map[*logDir]int64)
	for _, tp := range partitions {
		names[tp] = ondisk.RetiredDirName(tp, m.cfg.newUUID(), ondisk.DeleteDirSuffix)
		if l, ok := m.Log(tp); ok && !l.DirOffline() {
			sizes[l.dir()] += l.Size()
			if !l.cfg.Load().Tiered { // there, the next leader continues
				l.detachPins(noOffset)
			}
		}
	}
	logs, err := m.retire(names)
	paths := make(map[*logDir][]string)
	var delay time.Duration
	for _, l := range logs {
		m.forgetDamage(l.tp, true)
		paths[l.dir()] = append(paths[l.dir()], filepath.Join(l.dir().Path, names[l.tp]))
		delay = max(delay, msDuration(l.cfg.Load().FileDeleteDelayMs))
	}
	for _, d := range m.dirs {
		d.removeRetired(delay, paths[d]...)
		d.countDeleted(sizes[d], delay)
	}
	return err
}

// SetAside closes a stray log, one that is not in the cluster metadata, and keeps its files. It
// renames the directory to <topic>-<partition>.<id>-stray, which startup does not load, and returns
// the new path, or "" if the log has no directory.
//
// Errors: the same as Delete.
func (m *LogManager) SetAside(tp TopicPartition) (dir string, err error) {
	name := m.strayName(tp)
	logs, err := m.retire(map[TopicPartition]string{tp: name})
	if err != nil {
		return "", err
	}
	m.forgetDamage(tp, false)
	if l := logs[0]; l.dirState() == dirPresent && l.dir().Offline() == nil {
		dir = filepath.Join(l.dir().Path, name)
	}
	return dir, nil
}

// retire closes logs for good, and durably gives their directories other names. It returns the logs that
// the manager no longer has, also together with an error.
func (m *LogManager) retire(names map[TopicPartition]string) (logs []*Log, err error) {
	m.createMu.Lock()
	defer m.createMu.Unlock()
	byDir := make(map[*logDir][]*Log)
	for _, tp := range ondisk.SortedPartitions(names) {
		l, ok := m.Log(tp)
		if !ok || m.closed { // Close is writing the files under their current names
			err = errors.Join(err, fmt.Errorf("%w: %s does not exist", ErrLogClosed, tp))
			continue
		}
		l.beginRetiring()
		logs, byDir[l.dir()] = append(logs, l), append(byDir[l.dir()], l)
	}
	for _, d := range m.dirs {
		if len(byDir[d]) > 0 && d.Offline() == nil {
			err = errors.Join(err, d.retire(byDir[d], names))
		}
	}
	for _, l := range logs {
		l.failAsDeleted()
		m.mu.Lock()
		delete(m.logs, l.tp)
		m.mu.Unlock()
	}
	return logs, err
}

func (l *Log) failAsDeleted() { l.fail(fmt.Errorf("%w: %s was deleted", ErrLogClosed, l.tp)) }

// retire renames the directories of logs that get no more appends. They leave the commit journal first, so
// that no replay brings back a part of them, or writes into the next log of that name.
func (d *logDir) retire(logs []*Log, names map[TopicPartition]string) error {
	resume, err := d.suspendJournal(logs)
	if err != nil {
		return err
	}
	defer resume()
	for _, l := range logs {
		l.failAsDeleted() // first, so that no reader opens files by their old names
		if err := l.renameDir(filepath.Join(d.Path, names[l.tp])); err != nil {
			return d.Fail(fmt.Errorf("rename %s: %w", l.tp, err))
		}
	}
	return d.SyncNames()
}

// removeSegments durably removes the records in a partition's directory, newest first.
func removeSegments(fsys vfs.FS, dir string) error {
	files, err := ondisk.ListLogFiles(fsys, dir)
	for i := len(files.Bases) - 1; i >= 0 && err == nil; i-- {
		if err = fsys.Remove(filepath.Join(dir, ondisk.OffsetFileName(files.Bases[i])+ondisk.LogSuffix)); err == nil {
			err = fsys.SyncDir(dir)
		}
	}
	return err
}

// removeRetired removes the renamed directories of logs that have left this log directory, after a delay.
// Their checkpoint entries go first: without its renamed directory, a listed log counts as missing (see
// findMissing).
func (d *logDir) removeRetired(delay time.Duration, paths ...string) {
	if len(paths) == 0 {
		return
	}
	d.deletions.After(delay, func() {
		err := d.forget(d.checkpoints.Names()...)
		if d.Offline() != nil {
			return
		}
		for _, path := range paths {
			if err == nil {
				d.Remove(0, path)
			} else if vfs.IsDiskFull(err) { // free the space, but keep the name
				_ = removeSegments(d.FS, path) // the directory is removed in any case
			}
		}
		if err != nil {
			d.m.logBackgroundError(err)
			d.removeRetired(disk.SpaceCheckInterval, paths...)
		}
	})
}
