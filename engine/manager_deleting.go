package engine

import (
	"errors"
	"fmt"
	"slices"
)

// While a deletion is deferred, the log's files keep the partition's name. This file keeps a new log of that name apart from them.

var errNameInUse = errors.New("the deletion of an earlier log of that name waits for the disk")

// setDeleting adds the log to LogManager.deleting, or removes it.
func (l *Log) setDeleting(deleting bool) {
	m := l.m
	m.mu.Lock()
	defer m.mu.Unlock()
	logs := slices.DeleteFunc(m.deleting[l.tp], func(other *Log) bool { return other == l })
	if deleting {
		logs = append(logs, l)
	}
	if m.deleting[l.tp] = logs; len(logs) == 0 {
		delete(m.deleting, l.tp)
	}
}

func (m *LogManager) deletingLogs(tp TopicPartition) []*Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Clone(m.deleting[tp])
}

// deletingIn returns the online directory that still has a deleted log of the same partition and topic id, or nil. A new
// log must go there too, because after a crash nothing might tell which of the two is the replica.
func (m *LogManager) deletingIn(tp TopicPartition, topicID [16]byte) *logDir {
	for _, old := range m.deletingLogs(tp) {
		if id := old.topicID.Load(); id != nil && *id == topicID && !old.DirOffline() {
			return old.dir()
		}
	}
	return nil
}

// checkNameFree fails for a new log while the files at its path may be those of a deleted log.
func (l *Log) checkNameFree() error {
	if l.dirState() != dirPending {
		return nil
	}
	for _, old := range l.m.deletingLogs(l.tp) {
		if switchesDirs := old.stays.Load() < 0; switchesDirs || old.dir() == l.dir() {
			return fmt.Errorf("%w: %s: %w", ErrStorage, l.tp, errNameInUse)
		}
	}
	return nil
}

// countDeleting returns the number of deleted logs that a startup would find in the directory.
func (d *logDir) countDeleting() (n int) {
	d.m.mu.RLock()
	defer d.m.mu.RUnlock()
	for _, logs := range d.m.deleting {
		if slices.ContainsFunc(logs, func(l *Log) bool { return l.dir() == d }) {
			n++
		}
	}
	return n
}
