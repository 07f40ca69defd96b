package engine

import (
	"errors"
	"fmt"
	"slices"

	"kserver/engine/internal/partlog"
)

// While a deletion is deferred, the log's files keep the partition's name. This file keeps a new log of that name apart from them.

var errNameInUse = errors.New("the deletion of an earlier log of that name waits for the disk")

// setDeleting adds the log to LogManager.deleting, or removes it.
func (m *LogManager) setDeleting(l *Log, deleting bool) {
	tp := l.TopicPartition()
	m.mu.Lock()
	defer m.mu.Unlock()
	logs := slices.DeleteFunc(m.deleting[tp], func(other *Log) bool { return other == l })
	if deleting {
		logs = append(logs, l)
	}
	m.deleting[tp] = logs
	if len(logs) == 0 {
		delete(m.deleting, tp)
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
		if id := partlog.ViewOf(old).KnownID(); id != nil && *id == topicID && !old.DirOffline() {
			return dirOf(old)
		}
	}
	return nil
}

// CheckNameFree fails for a new log while the files at its path may be those of a deleted log.
func (d *logDir) CheckNameFree(l *Log) error {
	if partlog.ViewOf(l).DirState() != partlog.DirPending {
		return nil
	}
	for _, old := range d.m.deletingLogs(l.TopicPartition()) {
		if partlog.ViewOf(old).SwitchesDirs() || dirOf(old) == d {
			return fmt.Errorf("%w: %s: %w", ErrStorage, l.TopicPartition(), errNameInUse)
		}
	}
	return nil
}

// countDeleting returns the number of deleted logs that a startup would find in the directory.
func (d *logDir) countDeleting() (n int) {
	d.m.mu.RLock()
	defer d.m.mu.RUnlock()
	for _, logs := range d.m.deleting {
		if slices.ContainsFunc(logs, func(l *Log) bool { return dirOf(l) == d }) {
			n++
		}
	}
	return n
}
