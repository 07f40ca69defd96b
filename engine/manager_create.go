package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"kserver/engine/internal/partlog"
	"kserver/engine/vfs"
	"kserver/internal/planted"
)

// Create creates the log of a new partition in the directory that place chooses, or returns
// the existing log if it has the same topic id. It rewrites a missing or damaged partition.metadata.
// Nothing is synced: the directory entries become durable with the first durable append. Without
// space or descriptors, or if the disk hangs, Create still returns a log, which takes no appends until it has a directory.
//
// Errors: ErrTopicIDMismatch, ErrStorage, ErrLogClosed, an invalid name.
func (m *LogManager) Create(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	return m.create(tp, topicID, cfg, func() *logDir { return m.place(tp) })
}

// Reopen is Create for a partition that existed before this startup. The returned log fails all
// operations with ErrStorage if its directory is missing, or if it is not found after AssumeAbsentDir:
// creating an empty log would reuse offsets. If the partition cannot be opened, the log fails all
// operations with that error, so that the other partitions can still be served.
//
// Errors: ErrLogClosed.
func (m *LogManager) Reopen(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	if l, found := m.Log(tp); found && (partlog.ViewOf(l).DirState() == partlog.DirAbsent || l.DirOffline()) {
		return l, nil
	}
	l, err := m.create(tp, topicID, cfg, func() *logDir {
		if m.absentDir != nil && !planted.Is(planted.LogRecreated) {
			return m.absentDir
		}
		return m.place(tp)
	})
	if err == nil || errors.Is(err, ErrLogClosed) {
		return l, err
	}
	return m.cannotOpen(tp, cfg, err), nil
}

// ReopenStray is Reopen, but until AllFound is called, it restores a stray log if the partition has no other.
func (m *LogManager) ReopenStray(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	if _, found := m.Log(tp); !found {
		if err := m.restoreStray(tp, topicID); err != nil {
			return m.cannotOpen(tp, cfg, err), nil
		}
	}
	return m.Reopen(tp, topicID, cfg)
}

func (m *LogManager) cannotOpen(tp TopicPartition, cfg LogConfig, err error) *Log {
	m.logger.Error("partition cannot be opened: it is offline, other partitions are not affected",
		"topic", tp.Topic, "partition", tp.Partition, "err", err)
	return m.partitionDirs()[0].failedLog(tp, cfg, err)
}

// failedLog returns the partition's log, creating it in d if needed, and makes all its operations fail
// with err.
func (d *logDir) failedLog(tp TopicPartition, cfg LogConfig, err error) *Log {
	m := d.m
	m.createMu.Lock()
	defer m.createMu.Unlock()
	l, ok := m.Log(tp)
	if !ok {
		l = d.admit(tp, nil, cfg, partlog.Placeholder)
	}
	partlog.ControlOf(l).Fail(err)
	return l
}

// AssumeAbsentDir makes Reopen assume that a log it does not find is in an offline or absent log directory.
// Call it before the first Reopen.
func (m *LogManager) AssumeAbsentDir() {
	if m.absentDir = m.offlineDir(); m.absentDir != nil {
		return
	}
	err := fmt.Errorf("%w: the log directory of the partition is missing", ErrStorage)
	m.absentDir = newLogDir(m, "")
	m.absentDir.SetAbsent(err)
}

// AllFound cancels AssumeAbsentDir. Call it after all existing partitions are reopened; from then on, a
// partition that is not found is new to this broker. Stray logs are no longer restored, because they
// may have missed tombstones that have since been removed. Unfinished moves start again.
func (m *LogManager) AllFound() {
	m.resumeMoves()
	m.createMu.Lock()
	defer m.createMu.Unlock()
	m.absentDir = nil
	for _, d := range m.dirs {
		d.retired = nil
	}
}

// CreateMetadataLog is Create for the cluster metadata log, which it places in Config.MetadataDir. It fails
// if the log is not found while a directory that may hold it is offline, or if a metadata-only
// directory holds any other log.
//
// Errors: the same as Create.
func (m *LogManager) CreateMetadataLog(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	home := m.metadataDir()
	m.env.SetMetadataLog(tp)
	if err := m.checkUnique(tp); err != nil {
		return nil, err
	}
	if !slices.Contains(m.partitionDirs(), home) {
		for _, l := range partlog.SortLogs(home.Logs()) {
			if l.TopicPartition() != tp {
				return nil, fmt.Errorf("metadata.log.dir %s holds partitions, such as %s: add it to log.dirs", home.Path, l.TopicPartition())
			}
		}
	}
	_, found := m.Log(tp)
	if !found {
		used := false
		for _, d := range m.dirs {
			used = used || d.Offline() == nil && !d.fresh
		}
		if d := m.offlineDir(); d != nil && (used || d == home) && !home.hasStrayOf(tp) { // a quorum recovery sets it aside
			return nil, fmt.Errorf("%s is not in any online log directory: %w", tp, d.Offline())
		}
	}
	l, err := m.create(tp, topicID, cfg, func() *logDir { return home })
	if err == nil && !found { // even while it is empty: after a crash, its absence would suggest that it is on a failed disk
		err = home.SyncNames()
	}
	return l, err
}

func (m *LogManager) create(tp TopicPartition, topicID [16]byte, cfg LogConfig, place func() *logDir) (*Log, error) {
	if err := tp.Validate(); err != nil {
		return nil, err
	}
	m.createMu.Lock()
	defer m.createMu.Unlock()
	if m.closed.Load() {
		return nil, fmt.Errorf("%w: %s", ErrLogClosed, tp)
	}
	if l, ok := m.Log(tp); ok {
		if err := partlog.ControlOf(l).AdoptID(topicID, cfg); err != nil {
			return nil, err
		}
		return l, nil
	}
	d := cmp.Or(m.deletingIn(tp, topicID), place())
	if d == nil {
		return nil, m.partitionDirs()[0].Offline()
	}
	l := d.admit(tp, &topicID, cfg, partlog.Created)
	if err := d.Offline(); err != nil {
		partlog.ControlOf(l).Fail(err)
		return l, nil
	}
	m.forgetPredecessors(l)
	if _, err := d.ChangeOrDefer(partlog.ControlOf(l).MakeDir); err != nil && !vfs.IsExhausted(err) && !errors.Is(err, errNameInUse) {
		partlog.ControlOf(l).Fail(err)
		return nil, err
	}
	return l, nil
}

// ClaimName implements partlog.Owner. It removes the checkpoint entries of an earlier log of that name.
func (d *logDir) ClaimName(l *Log) error {
	tp := l.TopicPartition()
	if d.m.closed.Load() {
		return fmt.Errorf("%w: %s", ErrLogClosed, tp)
	}
	d.NoteFlushPolicy(tp.Topic, partlog.ViewOf(l).SharedConfig())
	if err := cmp.Or(d.Offline(), d.CheckNameFree(l)); err != nil || planted.Is(planted.OldPointsKept) {
		return err
	}
	return d.forgetArrival(tp)
}

// forgetPredecessors removes the checkpoint entries of earlier logs with this name from the other directories. One
// that fails retries at its next checkpoint.
func (m *LogManager) forgetPredecessors(l *Log) {
	tp := l.TopicPartition()
	for _, d := range m.dirs {
		if d == dirOf(l) || d.Offline() != nil || planted.Is(planted.OldPointsKept) {
			continue
		}
		d.setArriving(tp, false)
		if d.Checkpoints.Lists(tp) {
			_, err := d.ChangeOrDefer(func() error { return d.forget(tp) })
			m.env.LogBackgroundError(err)
		}
	}
}

// admit makes the Log of a partition in this directory, and registers it with the manager. It reads nothing.
// topicID is nil if it is to be read from the directory. createMu is held, or the manager is being opened.
func (d *logDir) admit(tp TopicPartition, topicID *[16]byte, cfg LogConfig, source partlog.Source) *Log {
	l := d.NewLog(tp, topicID, cfg, source)
	d.m.mu.Lock()
	d.m.logs[tp] = l
	d.m.mu.Unlock()
	if source == partlog.FoundUnclean {
		d.allRecovered.Store(false)
	}
	return l
}

// offlineDir is the first directory that is offline, nil if none is.
func (m *LogManager) offlineDir() *logDir {
	for _, d := range m.dirs {
		if d.Offline() != nil {
			return d
		}
	}
	return nil
}
