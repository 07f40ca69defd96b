package engine

import (
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/vfs"
)

// The two directories of a move are each named after the other's log directory, so startup can tell
// that they belong together. See futureLog.promote.

// futurePath is where a log is copied to.
func futurePath(tp TopicPartition, from, to *logDir) string {
	return filepath.Join(to.Path, ondisk.RetiredDirName(tp, from.meta.DirectoryID, ondisk.FutureDirSuffix))
}

// departedPath is what the log's own directory is renamed to once the copy is complete. It has the name of
// a stray log, which Kafka never deletes.
func departedPath(tp TopicPartition, from, to *logDir) string {
	return filepath.Join(from.Path, ondisk.RetiredDirName(tp, to.meta.DirectoryID, ondisk.StrayDirSuffix))
}

// foundFuture is the directory of an unfinished move.
type foundFuture struct {
	tp   TopicPartition
	path string
}

// finishMoves completes the moves that were committed before a crash, if both of their directories are
// online. It runs before the logs are listed.
func (m *LogManager) finishMoves() {
	found := make(map[string]bool) // paths of the directories in all log directories
	type departure struct {
		tp       TopicPartition
		from, to *logDir
	}
	var departures []departure
	for _, d := range m.partitionDirs() {
		var entries []vfs.Entry
		if d.Offline() == nil {
			entries, _ = m.fs.List(d.Path) // openLogs reports the error
		}
		for _, e := range entries {
			path := filepath.Join(d.Path, e.Name)
			found[path] = e.Dir
			if tp, _, ok := ondisk.ParseRetiredDir(e.Name, ondisk.FutureDirSuffix); ok && e.Dir {
				d.futures = append(d.futures, foundFuture{tp, path})
			}
			tp, id, ok := ondisk.ParseRetiredDir(e.Name, ondisk.StrayDirSuffix)
			if to := slices.IndexFunc(m.dirs, func(to *logDir) bool { return ok && to.meta.DirectoryID == id }); to >= 0 {
				departures = append(departures, departure{tp, d, m.dirs[to]})
			}
		}
	}
	for _, v := range departures {
		in := func(d *logDir) bool { return found[filepath.Join(d.Path, v.tp.String())] }
		future := futurePath(v.tp, v.from, v.to)
		switch {
		case found[future] && !slices.ContainsFunc(m.dirs, in):
			if v.to.arrive(v.tp, future) != nil {
				continue // the directory is offline
			}
		case found[future] || !in(v.to):
			continue
		}
		// After a kill, the new name may not be durable yet.
		if err := m.fs.SyncDir(v.to.Path); err != nil {
			_ = v.to.Fail(err)
			continue
		}
		m.env.LogBackgroundError(v.from.discardDir(v.tp, departedPath(v.tp, v.from, v.to), 0))
	}
}

// arrive gives a complete copy the name of its partition.
func (d *logDir) arrive(tp TopicPartition, future string) error {
	if err := d.FS.Rename(future, filepath.Join(d.Path, tp.String())); err != nil {
		return d.Fail(fmt.Errorf("rename %s: %w", future, err))
	}
	d.arrived = append(d.arrived, tp)
	d.futures = slices.DeleteFunc(d.futures, func(f foundFuture) bool { return f.path == future })
	d.Logger.Info("finished an interrupted move between log directories", "topic", tp.Topic, "partition", tp.Partition, "to", d.Path)
	return nil
}

// Arriving lists the partitions for which startup has found an unfinished move. It is valid until AllFound.
func (m *LogManager) Arriving() (partitions []TopicPartition) {
	for _, d := range m.dirs {
		for _, f := range d.futures {
			partitions = append(partitions, f.tp)
		}
	}
	return partitions
}

// resumeMoves starts the unfinished moves again from their beginning. It keeps the copy of a log that
// is offline, because that copy may be complete.
func (m *LogManager) resumeMoves() {
	for _, d := range m.dirs {
		for _, f := range d.futures {
			l, ok := m.Log(f.tp)
			logOffline := ok && (l.Err() != nil || l.DirOffline())
			if d.Offline() != nil || logOffline {
				continue
			}
			err := d.discardDir(f.tp, f.path, 0)
			if ok && err == nil && dirOf(l) != d {
				err = m.moveLog(l, d.Path, true)
			}
			if err != nil {
				m.logger.Error("cannot resume the move of a log to another log directory",
					"topic", f.tp.Topic, "partition", f.tp.Partition, "to", d.Path, "err", err)
			}
		}
		d.futures = nil
	}
}
