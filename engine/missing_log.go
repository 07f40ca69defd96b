package engine

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine/internal/ondisk"
	"kserver/engine/internal/partlog"
)

// findMissing creates a placeholder log for each partition whose directory is gone although the
// checkpoint shows durable records. Like a log whose segments are gone, it fails all operations with
// ErrStorage, so that its offsets are not reused. It keeps its checkpoint entries, and so stays
// missing until its directory is restored.
//
// A deleted partition has no directory either. It is recognized by its renamed directory, which
// remains for a while. The entries of an unfinished move are kept, because finishMoves needs them.
func (d *logDir) findMissing() {
	var missing []TopicPartition
	for _, tp := range ondisk.SortedPartitions(d.Checkpoints.All()) {
		end := d.Checkpoints.Get(tp).RecoveryPoint
		if d.m.logs[tp] != nil || end == 0 {
			continue
		}
		future := slices.IndexFunc(d.futures, func(f foundFuture) bool { return f.tp == tp })
		if d.retired.Of(tp) != nil && future < 0 || slices.Contains(d.givenUpLogs(), tp) {
			continue
		}
		l := partlog.ControlOf(d.admit(tp, nil, partlog.FoundLogConfig(), partlog.Placeholder))
		if future >= 0 {
			l.Fail(fmt.Errorf("%w: %s was moving to %s from a log directory that is missing or offline", ErrStorage, tp, d.futures[future].path))
		} else {
			path := filepath.Join(d.Path, tp.String())
			l.Fail(fmt.Errorf("%w: %w: %s is missing, but offsets below %d were durable", ErrStorage, ErrCorrupt, path, end))
		}
		missing = append(missing, tp)
	}
	if len(missing) > 0 {
		d.Logger.Error("partitions are offline: their directories are missing. Restore them and restart. To recreate a partition "+
			"without its records, create an empty directory <topic>-<partition>"+ondisk.DeleteDirSuffix+" and restart",
			"dir", d.Path, "partitions", len(missing), "first", missing[0].String())
	}
}

// restoreStray restores a stray log with a matching topic id. Such a log was set aside while its topic was
// missing from the metadata. Nothing is restored while a directory is absent, because the log may have moved there.
func (m *LogManager) restoreStray(tp TopicPartition, topicID [16]byte) error {
	m.createMu.Lock()
	defer m.createMu.Unlock()
	if m.absentDir != nil {
		return nil
	}
	for _, d := range m.dirs {
		if d.Offline() != nil {
			continue
		}
		for _, name := range d.retired.Of(tp) {
			if !strings.HasPrefix(name, tp.String()+".") || !strings.HasSuffix(name, ondisk.StrayDirSuffix) {
				continue
			}
			stray := filepath.Join(d.Path, name)
			if id, ok, err := ondisk.ReadTopicID(m.fs, stray); err != nil || !ok || id != topicID {
				continue
			}
			if _, err := d.bringBack(tp, name, partlog.FoundLogConfig()); err != nil {
				return err
			}
			m.logger.Info("restored a stray log: its topic is in the metadata again",
				"topic", tp.Topic, "partition", tp.Partition, "dir", d.Path)
			return nil
		}
	}
	return nil
}

// bringBack durably gives a directory that was set aside its partition's name, and makes it the partition's
// log. createMu is held.
func (d *logDir) bringBack(tp TopicPartition, name string, cfg LogConfig) (*Log, error) {
	if err := d.FS.Rename(filepath.Join(d.Path, name), filepath.Join(d.Path, tp.String())); err != nil {
		return nil, d.ChangeFailed(fmt.Errorf("rename %s: %w", name, err))
	}
	if err := d.SyncNames(); err != nil {
		return nil, err
	}
	return d.admit(tp, nil, cfg, partlog.FoundUnclean), nil
}
