package engine

import (
	"fmt"
	"path/filepath"
	"slices"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
)

// A topic may be deleted and created again while a log directory is offline or hangs. When that directory is back, a
// partition's name is in two directories, with different topic ids. A replica that was created again in another
// directory is there twice with the same id. Only the metadata tells which one counts.

// duplicateLog is a partition's directory whose name belongs to a log in an earlier log directory.
type duplicateLog struct {
	tp        TopicPartition
	id        [16]byte
	sameTopic bool
}

// noteDuplicate is called at startup for a directory that has the name of first. It fails if a log has
// segments but no topic id. An unused log may lose its id in a crash, because nothing has synced it.
func (d *logDir) noteDuplicate(first *Log) error {
	tp := first.TopicPartition()
	firstID, firstKnown := first.TopicID()
	id, known, _ := ondisk.ReadTopicID(d.FS, filepath.Join(d.Path, tp.String()))
	unused := func(d *logDir) bool {
		files, err := ondisk.ListLogFiles(d.FS, filepath.Join(d.Path, tp.String()))
		return err == nil && len(files.Bases) == 0
	}
	if (!firstKnown && !unused(dirOf(first))) || (!known && !unused(d)) {
		return d.ambiguous(first)
	}
	d.duplicates = append(d.duplicates, duplicateLog{tp, id, known && id == firstID})
	d.setArriving(tp, true) // keeps its checkpoint entries
	return nil
}

func (d *logDir) ambiguous(first *Log) error {
	return fmt.Errorf("engine: %s is in both %s and %s: compare the copies with kserver inspect and move one of them away",
		first.TopicPartition(), dirOf(first).Path, d.Path)
}

// checkUnique fails if startup has found a name twice.
func (m *LogManager) checkUnique(tp TopicPartition) error {
	for _, d := range m.dirs {
		if first, ok := m.Log(tp); ok && slices.ContainsFunc(d.duplicates, func(dup duplicateLog) bool { return dup.tp == tp }) {
			return d.ambiguous(first)
		}
	}
	return nil
}

// ResolveDuplicates keeps one log for each name that startup has found twice, and sets the other aside. It
// prefers the one for which current returns true. Of two logs of the same topic, it keeps the one that has
// replaced the other, given the ids of their directories, and fails if neither has. Call it before the first Reopen.
//
// Errors: ErrStorage, ErrLogClosed.
func (m *LogManager) ResolveDuplicates(
	current func(topic string, id [16]byte) bool, replaced func(tp TopicPartition, old, by [16]byte) bool,
) error {
	for _, d := range m.dirs {
		for ; len(d.duplicates) > 0 && d.Offline() == nil; d.duplicates = d.duplicates[1:] {
			dup := d.duplicates[0]
			keep := current(dup.tp.Topic, dup.id)
			if first, _ := m.Log(dup.tp); dup.sameTopic {
				here, there := d.meta.DirectoryID, dirOf(first).meta.DirectoryID
				if keep = replaced(dup.tp, there, here); !keep && !replaced(dup.tp, here, there) {
					return d.ambiguous(first)
				}
			}
			if err := d.resolve(dup.tp, keep); err != nil {
				return err
			}
			if err := d.forgetArrival(dup.tp); err != nil {
				m.env.LogBackgroundError(err) // the next checkpoint drops the entries
			}
		}
	}
	return nil
}

// resolve sets the directory's duplicate aside or, with keep, the other log. Reopen can still restore it.
func (d *logDir) resolve(tp TopicPartition, keep bool) error {
	m, loser := d.m, d
	name := ondisk.RetiredDirName(tp, m.cfg.newUUID(), ondisk.StrayDirSuffix)
	if keep {
		first, _ := m.Log(tp)
		loser = dirOf(first)
		if m.retireAs(first, name) != nil && loser.Offline() == nil {
			return fmt.Errorf("%w: %s", ErrLogClosed, tp)
		}
		m.forgetDamage(tp, false)
	}
	m.createMu.Lock()
	defer m.createMu.Unlock()
	if keep {
		d.admit(tp, nil, partlog.FoundLogConfig(), partlog.FoundUnclean)
	} else if err := m.fs.Rename(filepath.Join(d.Path, tp.String()), filepath.Join(d.Path, name)); err != nil {
		return d.ChangeFailed(fmt.Errorf("rename %s: %w", tp, err))
	} else if err := d.SyncNames(); err != nil {
		return err
	}
	loser.retired.Note(name)
	m.logger.Warn("moved a stray log aside: it belongs to an earlier topic of that name, or was replaced while its disk was offline",
		"topic", tp.Topic, "partition", tp.Partition, "dir", filepath.Join(loser.Path, name))
	return nil
}
