package engine

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
)

// Create makes the log of a new partition, in the online directory with the fewest logs, or returns the
// existing one if it has the same topic id. Nothing is synced: the names become durable with the log's first
// durable append, and a missing or damaged partition.metadata is written again here. On a full disk the log is
// there all the same and makes its directory when there is room: its appends are refused until then.
//
// Errors: ErrTopicIDMismatch, ErrStorage, ErrLogClosed, an invalid name.
func (m *LogManager) Create(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	return m.create(tp, topicID, cfg, m.emptiestDir)
}

// Reopen is Create for a partition that existed before this start. A log that was set aside as a
// stray comes back, until AllFound. After AssumeAway the log of a partition that is not found answers
// everything with ErrStorage, and so does one whose own directory is missing. (Making an empty one
// would give its offsets out a second time.) A partition that cannot be opened gets a log that
// answers everything with the reason, so that the others are served.
//
// Errors: ErrLogClosed.
func (m *LogManager) Reopen(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	l, err := m.reopen(tp, topicID, cfg)
	if err == nil || errors.Is(err, ErrLogClosed) {
		return l, err
	}
	m.logger.Error("partition cannot be opened, the others are served", "topic", tp.Topic, "partition", tp.Partition, "err", err)
	return m.unusable(tp, cfg, err), nil
}

func (m *LogManager) reopen(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	l, found := m.Log(tp)
	if found && (l.missing || l.dir.offline() != nil) {
		return l, nil
	}
	if !found {
		if err := m.takeBack(tp, topicID); err != nil {
			return nil, err
		}
	}
	return m.create(tp, topicID, cfg, func() *logDir {
		if m.away != nil && !planted(bugLogBegunAnew) {
			return m.away
		}
		return m.emptiestDir()
	})
}

// unusable returns the partition's log, made if there is none, which answers everything with err.
func (m *LogManager) unusable(tp TopicPartition, cfg LogConfig, err error) *Log {
	m.createMu.Lock()
	defer m.createMu.Unlock()
	l, ok := m.Log(tp)
	if !ok {
		d := m.partitionDirs()[0]
		l = d.newLog(tp, filepath.Join(d.path, tp.String()), cfg)
		l.missing = true
		m.mu.Lock()
		m.logs[tp] = l
		m.mu.Unlock()
	}
	l.loadMu.Lock()
	l.loadErr = err
	l.loadMu.Unlock()
	l.fail(err)
	return l
}

// AssumeAway says that the logs which Reopen does not find are in a log directory that is offline
// or not there at all. Call it before the first Reopen.
func (m *LogManager) AssumeAway() {
	if m.away = m.offlineDir(); m.away != nil {
		return
	}
	err := fmt.Errorf("%w: the log directory of the partition is not there", ErrStorage)
	m.away = newLogDir(m, "")
	m.away.failure.Store(&err)
	close(m.away.committer.done)
	close(m.away.keeper.done)
}

// AllFound ends what AssumeAway began, when all partitions of before the start were reopened: one that is not found
// later is new here. It does not get a stray log back, which may have missed tombstones that are gone by now.
func (m *LogManager) AllFound() {
	m.createMu.Lock()
	defer m.createMu.Unlock()
	m.away = nil
	for _, d := range m.dirs {
		d.retired = nil
	}
}

// CreateFirst is Create for the log on which all others depend, the cluster's metadata: it lives in
// Config.MetadataDir. If it is not found while a directory that may hold it is offline, that is an error. So is any
// other log in a directory that is for the metadata only.
//
// Errors: as Create's.
func (m *LogManager) CreateFirst(tp TopicPartition, topicID [16]byte, cfg LogConfig) (*Log, error) {
	home := m.metadataDir()
	if !slices.Contains(m.partitionDirs(), home) {
		for _, l := range sortedLogs(home.logs()) {
			if l.tp != tp {
				return nil, fmt.Errorf("metadata.log.dir %s holds partitions, such as %s: add it to log.dirs", home.path, l.tp)
			}
		}
	}
	if _, found := m.Log(tp); !found {
		used := false
		for _, d := range m.dirs {
			used = used || d.offline() == nil && !d.fresh
		}
		if d := m.offlineDir(); d != nil && (used || d == home) {
			return nil, fmt.Errorf("%s is not in the directories that work: %w", tp, d.offline())
		}
	}
	return m.create(tp, topicID, cfg, func() *logDir { return home })
}

func (m *LogManager) create(tp TopicPartition, topicID [16]byte, cfg LogConfig, place func() *logDir) (*Log, error) {
	if err := tp.validate(); err != nil {
		return nil, err
	}
	m.createMu.Lock()
	defer m.createMu.Unlock()
	if m.closed {
		return nil, fmt.Errorf("%w: %s", ErrLogClosed, tp)
	}
	if l, ok := m.Log(tp); ok {
		if err := l.adoptID(topicID, cfg); err != nil {
			return nil, err
		}
		return l, nil
	}
	d := place()
	if d == nil {
		return nil, m.partitionDirs()[0].offline()
	}
	l := d.newLog(tp, filepath.Join(d.path, tp.String()), cfg)
	d.noteFlushPolicy(tp.Topic, &cfg)
	l.topicID.Store(&topicID)
	l.topicIDRead.Store(true)
	if err := d.offline(); err != nil {
		l.fail(err)
	} else {
		l.unborn.Store(true)
		if err := l.makeDirLocked(); err != nil && !errors.Is(err, ErrDiskFull) {
			return nil, err
		}
	}
	m.mu.Lock()
	m.logs[tp] = l
	m.mu.Unlock()
	return l, nil
}

// makeDir makes the log's directory if a full disk has prevented that so far.
func (l *Log) makeDir() error {
	if !l.unborn.Load() {
		return nil
	}
	l.m.createMu.Lock()
	defer l.m.createMu.Unlock()
	if !l.unborn.Load() { // made meanwhile, or deleted
		return nil
	}
	if l.m.closed {
		return fmt.Errorf("%w: %s", ErrLogClosed, l.tp)
	}
	return l.makeDirLocked()
}

// makeDirLocked makes the log's directory with partition.metadata. createMu is held.
func (l *Log) makeDirLocked() error {
	if err := l.dir.offline(); err != nil {
		return err
	}
	// What the checkpoints and the journal say of an earlier log of this name must not be believed of this one.
	if planted(bugOldPointsKept) {
	} else if err := l.m.forget(l.tp, l.dir); err != nil {
		return err
	}
	if l.dir.journal.holdsDeleted(l.tp) && !planted(bugJournalNotLeft) {
		if err := l.dir.committer.forgetDeleted(l.tp); err != nil {
			return err
		}
	}
	err := l.m.cfg.FS.MkdirAll(l.path)
	if err == nil {
		err = writeTopicID(l.m.cfg.FS, l.path, *l.topicID.Load())
	}
	switch {
	case isDiskFull(err):
		return l.dir.refuse(l.tp, err)
	case err != nil:
		return l.dir.fail(fmt.Errorf("create %s: %w", l.tp, err))
	}
	l.viewMu.Lock()
	l.freshDir = true
	l.viewMu.Unlock()
	l.unborn.Store(false)
	return nil
}

// forget removes what the checkpoints of all directories say of an earlier log of this name, whose
// directory was in one of them. Only a failure in the directory of the new log is an error: the
// others try again with their next checkpoint.
func (m *LogManager) forget(tp TopicPartition, dir *logDir) error {
	for _, d := range m.dirs {
		if d == dir || d.offline() != nil {
			continue
		}
		m.logCheckpointError(d.forget(tp))
	}
	return dir.forget(tp)
}

// adoptID checks that an existing log belongs to the topic, completing partition.metadata if need be.
func (l *Log) adoptID(topicID [16]byte, cfg LogConfig) error {
	if err := l.dir.offline(); err != nil {
		return err
	}
	if l.missing {
		return l.Err()
	}
	id, ok := l.TopicID()
	if ok && id != topicID {
		return fmt.Errorf("%w: %s is of topic %s, not %s", ErrTopicIDMismatch, l.tp, uuidText(id), uuidText(topicID))
	}
	if !ok {
		l.appendMu.Lock()
		defer l.appendMu.Unlock()
		// Without room or permission for the file it is written again at the next start: the metadata knows the id.
		err := writeTopicID(l.m.cfg.FS, l.path, topicID)
		if errIsFinal(err) {
			return l.writeFailed(nil, 0, err)
		}
		l.topicID.Store(&topicID)
		l.viewMu.Lock()
		l.freshDir = l.freshDir || err == nil
		l.viewMu.Unlock()
	}
	l.SetConfig(cfg)
	return nil
}

// emptiestDir is the online directory with the fewest logs, nil if all are offline.
func (m *LogManager) emptiestDir() *logDir {
	dirs := m.partitionDirs()
	if d := dirs[0]; len(dirs) == 1 && d.offline() == nil {
		return d
	}
	var best *logDir
	fewest := 0
	for _, d := range dirs {
		if d.offline() != nil {
			continue
		}
		if n := len(d.logs()); best == nil || n < fewest {
			best, fewest = d, n
		}
	}
	return best
}

// offlineDir is the first directory that is offline, nil if none is.
func (m *LogManager) offlineDir() *logDir {
	for _, d := range m.dirs {
		if d.offline() != nil {
			return d
		}
	}
	return nil
}
