package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"kserver/engine/internal/disk"
	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
)

// Delete durably removes the logs of partitions. The directory of each is renamed to
// <topic>-<partition>.<id>-delete at once, and removed after file.delete.delay.ms. Ranges stay readable
// until released; all other operations get ErrLogClosed. A log in an offline directory is only dropped from
// memory. It reappears after a restart, and the caller must delete it again.
//
// A hung or full disk defers the rename. The partition can be created again meanwhile, and after a crash the log reappears too.
//
// Errors: ErrLogClosed if there is no such log or the manager is being closed, ErrStorage.
func (m *LogManager) Delete(partitions ...TopicPartition) (err error) {
	m.createMu.Lock()
	defer m.createMu.Unlock()
	names := make(map[TopicPartition]string, len(partitions))
	for _, tp := range partitions {
		names[tp] = ondisk.RetiredDirName(tp, m.cfg.newUUID(), ondisk.DeleteDirSuffix)
	}
	var logs []*Log
	for _, tp := range ondisk.SortedPartitions(names) {
		l, missing := m.toRetire(tp)
		if err = errors.Join(err, missing); missing == nil {
			m.setDeleting(l, true)
			logs = append(logs, l)
		}
	}
	err = errors.Join(err, byDir(logs, func(d *logDir, logs []*Log) error {
		_, err := d.ChangeOrDefer(func() error { return deleteLogs(logs, names) })
		return err
	}))
	for _, l := range logs {
		m.unlist(l)
		m.forgetDamage(l.TopicPartition(), true)
	}
	return err
}

// deleteLogs is the part of Delete that needs the disk.
func deleteLogs(logs []*Log, names map[TopicPartition]string) error {
	for _, l := range logs {
		if cfg := l.Config(); !l.DirOffline() {
			dirOf(l).countDeleted(l.Size(), partlog.MsDuration(cfg.FileDeleteDelayMs))
			if !cfg.Tiered { // there, the next leader continues
				partlog.ControlOf(l).DetachPins()
			}
		}
		partlog.ControlOf(l).BeginRetiring()
	}
	return byDir(logs, func(d *logDir, logs []*Log) error { return d.renameDeleted(logs, names) }) // a move may just have ended
}

// renameDeleted renames the directories of deleted logs, and schedules their removal. It retries those that find no
// space: XFS needs some for a rename, and frees the space of removed files in the background.
func (d *logDir) renameDeleted(logs []*Log, names map[TopicPartition]string) error {
	noSpace, err := d.retire(logs, names)
	var paths []string
	var delay time.Duration
	for _, l := range logs {
		if !slices.Contains(noSpace, l) {
			d.m.setDeleting(l, false)
			paths = append(paths, filepath.Join(d.Path, names[l.TopicPartition()]))
			delay = max(delay, partlog.MsDuration(l.Config().FileDeleteDelayMs))
		}
	}
	d.removeRetired(delay, paths...)
	if len(noSpace) > 0 {
		d.Deletions.After(disk.SpaceCheckInterval, func() {
			d.m.env.LogBackgroundError(d.Change(func() error { return d.renameDeleted(noSpace, names) }))
		})
	}
	return err
}

// byDir calls f for each directory that has some of the logs.
func byDir(logs []*Log, f func(*logDir, []*Log) error) (err error) {
	var dirs []*logDir
	in := make(map[*logDir][]*Log)
	for _, l := range logs {
		d := dirOf(l)
		if in[d] = append(in[d], l); len(in[d]) == 1 {
			dirs = append(dirs, d)
		}
	}
	for _, d := range dirs {
		err = errors.Join(err, f(d, in[d]))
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
	l, err := m.retireNow(tp, name)
	if err != nil {
		return "", err
	}
	m.forgetDamage(tp, false)
	if partlog.ViewOf(l).DirState() == partlog.DirPresent && !l.DirOffline() {
		dir = filepath.Join(dirOf(l).Path, name)
	}
	return dir, nil
}

// toRetire finds a log that is to be deleted or set aside. createMu is held.
func (m *LogManager) toRetire(tp TopicPartition) (*Log, error) {
	l, ok := m.Log(tp)
	if !ok || m.closed.Load() { // Close is writing the files under their current names
		return nil, fmt.Errorf("%w: %s does not exist", ErrLogClosed, tp)
	}
	return l, nil
}

// retireNow closes a log for good, and durably gives its directory another name. Unlike Delete, it defers nothing.
func (m *LogManager) retireNow(tp TopicPartition, name string) (*Log, error) {
	m.createMu.Lock()
	defer m.createMu.Unlock()
	l, err := m.toRetire(tp)
	if err != nil {
		return nil, err
	}
	return l, dirOf(l).Change(func() error {
		partlog.ControlOf(l).BeginRetiring()
		noSpace, err := dirOf(l).retire([]*Log{l}, map[TopicPartition]string{tp: name})
		if len(noSpace) > 0 {
			return dirOf(l).Fail(fmt.Errorf("rename %s: %w", tp, syscall.ENOSPC))
		}
		return err
	})
}

func failAsDeleted(l *Log) {
	partlog.ControlOf(l).Fail(fmt.Errorf("%w: %s was deleted", ErrLogClosed, l.TopicPartition()))
}

// unlist removes the log from the manager, unless another has its name by now.
func (m *LogManager) unlist(l *Log) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.logs[l.TopicPartition()] == l {
		delete(m.logs, l.TopicPartition())
	}
}

// retire renames the directories of logs that get no more appends, and returns those for which there was no space. They leave
// the commit journal first, so that no replay brings back a part of them, or writes into the next log of that name. In any
// case, the manager no longer has the logs afterwards.
func (d *logDir) retire(logs []*Log, names map[TopicPartition]string) (noSpace []*Log, _ error) {
	defer func() {
		for _, l := range logs {
			failAsDeleted(l)
			d.m.unlist(l)
		}
	}()
	if d.Offline() != nil {
		return nil, nil
	}
	resume, err := d.SuspendJournal(logs)
	if err != nil {
		return nil, err
	}
	defer resume()
	for _, l := range logs {
		failAsDeleted(l) // first, so that no reader opens files by their old names
		d.cancelArrival(l)
		if err := partlog.ControlOf(l).RenameDir(filepath.Join(d.Path, names[l.TopicPartition()])); vfs.IsDiskFull(err) {
			noSpace = append(noSpace, l)
		} else if err != nil {
			return nil, d.Fail(fmt.Errorf("rename %s: %w", l.TopicPartition(), err))
		}
	}
	return noSpace, d.SyncNames()
}

// cancelArrival removes the entries that the target of a move has for a log that has failed here. After a crash, the partition would
// otherwise count as missing there (see findMissing). It does not wait for a target that hangs.
func (d *logDir) cancelArrival(l *Log) {
	if d.m.mover.copying.Load() != l { // set before the entries are written, and cleared after their removal
		return
	}
	for _, to := range d.m.dirs {
		if to != d {
			_, err := to.AwaitUnless(to.Hangs, func() error { return to.forgetArrival(l.TopicPartition()) })
			d.m.env.LogBackgroundError(err)
		}
	}
}

// removeRetired removes the renamed directories of logs that have left this log directory, after a delay.
// Their checkpoint entries go first: without its renamed directory, a listed log counts as missing (see
// findMissing).
func (d *logDir) removeRetired(delay time.Duration, paths ...string) {
	if len(paths) == 0 {
		return
	}
	d.Deletions.After(delay, func() {
		err := d.forget(d.Checkpoints.Names()...)
		if d.Offline() != nil {
			return
		}
		for _, path := range paths {
			if err == nil {
				d.Remove(0, path)
			} else if vfs.IsDiskFull(err) { // free the space, but keep the name
				_ = partlog.RemoveSegments(d.FS, path) // the directory is removed in any case
			}
		}
		if err != nil {
			d.m.env.LogBackgroundError(err)
			d.removeRetired(disk.SpaceCheckInterval, paths...)
		}
	})
}
