package engine

import (
	"fmt"
	"path/filepath"

	"kserver/engine/internal/ondisk"
)

// A topic may be deleted and created again while a log directory is offline. When that directory is back, a
// partition's name is in two directories, with different topic ids. Only the metadata tells which one counts.

// duplicateLog is a partition's directory whose name belongs to a log in an earlier log directory.
type duplicateLog struct {
	tp TopicPartition
	id [16]byte
}

// noteDuplicate is called at startup for a directory that has the name of first. It fails unless the topic
// ids tell the two apart.
func (d *logDir) noteDuplicate(first *Log) error {
	firstID, firstKnown := first.TopicID()
	id, known, _ := ondisk.ReadTopicID(d.m.fs, filepath.Join(d.path, first.tp.String()))
	if !firstKnown || !known || id == firstID {
		return fmt.Errorf("engine: %s is in both %s and %s: compare the copies with kserver inspect and move one of them away",
			first.tp, first.dir().path, d.path)
	}
	d.duplicates = append(d.duplicates, duplicateLog{first.tp, id})
	d.arriving[first.tp] = true // keeps its checkpoint entries
	return nil
}

// ResolveDuplicates keeps one log for each name that startup has found twice, and sets the other aside. It
// prefers the one for which current returns true. Call it before the first Reopen.
//
// Errors: ErrStorage, ErrLogClosed.
func (m *LogManager) ResolveDuplicates(current func(topic string, id [16]byte) bool) error {
	for _, d := range m.dirs {
		for ; len(d.duplicates) > 0 && d.offline() == nil; d.duplicates = d.duplicates[1:] {
			dup := d.duplicates[0]
			if err := d.resolve(dup.tp, current(dup.tp.Topic, dup.id)); err != nil {
				return err
			}
			if err := d.forgetArrival(dup.tp); err != nil {
				m.logBackgroundError(err) // the next checkpoint drops the entries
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
		if loser = first.dir(); first.retireAs(name) != nil && loser.offline() == nil {
			return fmt.Errorf("%w: %s", ErrLogClosed, tp)
		}
		m.forgetDamage(tp, false)
	}
	m.createMu.Lock()
	defer m.createMu.Unlock()
	if keep {
		d.admit(tp, nil, foundLogConfig(), originBroughtBack)
	} else if err := m.fs.Rename(filepath.Join(d.path, tp.String()), filepath.Join(d.path, name)); err != nil {
		return d.changeFailed(fmt.Errorf("rename %s: %w", tp, err))
	} else if err := d.syncNames(); err != nil {
		return err
	}
	loser.retired.Note(name)
	m.logger.Warn("moved a stray log aside: it belongs to an earlier topic of that name",
		"topic", tp.Topic, "partition", tp.Partition, "dir", filepath.Join(loser.path, name))
	return nil
}
