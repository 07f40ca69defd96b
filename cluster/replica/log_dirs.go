package replica

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"kserver/engine"
	"kserver/protocol"
)

// LogDir is one log directory with the replicas in it.
type LogDir struct {
	Path string // absolute
	// Err is set when the directory is offline or inaccessible. Only Path is valid then.
	Err *protocol.Error
	// Free and Total describe the file system, in bytes; -1 if unknown. Free is 0 while appends are
	// rejected to protect the reserve (log.dir.reserve.bytes).
	Free, Total int64
	Cordoned    bool
	Stalled     bool // its disk hangs, or did so recently
	// Replicas is sorted by topic and partition.
	Replicas []ReplicaSize
}

// ReplicaSize is a replica with the size of its segments in bytes.
type ReplicaSize struct {
	engine.TopicPartition
	Size int64
	// Future marks the copy of a replica that is moving to the directory. OffsetLag is how far the copy is
	// behind.
	Future    bool
	OffsetLag int64
}

// LogDirs describes the log directories, in configured order, with the replicas for which wanted
// returns true. It queries the file system.
func (m *Manager) LogDirs(wanted func(engine.TopicPartition) bool) []LogDir {
	byDir := map[string][]ReplicaSize{}
	futures := map[engine.TopicPartition]engine.FutureInfo{}
	for _, f := range m.cfg.Logs.Futures() { // first, so that a move that ends now does not look cancelled
		futures[f.TopicPartition] = f
	}
	for _, p := range m.selected(wanted) {
		dir, tp := p.log.Dir(), p.TopicPartition()
		byDir[dir] = append(byDir[dir], ReplicaSize{TopicPartition: tp, Size: p.log.Size()})
		if f, ok := futures[tp]; ok && f.Dir != dir {
			byDir[f.Dir] = append(byDir[f.Dir], ReplicaSize{tp, f.Size, true, f.OffsetLag})
		}
	}
	var out []LogDir
	for _, d := range m.cfg.Logs.PartitionDirs() {
		dir := LogDir{Path: absolute(d.Path), Free: -1, Total: -1, Cordoned: d.Cordoned, Stalled: d.Stalled}
		err := d.Err
		if err == nil && m.cfg.Space != nil {
			if dir.Free, dir.Total, err = m.cfg.Space(d.Path); err != nil {
				m.cfg.Logger.Warn("log directory is not accessible", "dir", d.Path, "err", err)
			}
		}
		if err != nil {
			out = append(out, LogDir{Path: dir.Path, Err: KafkaError(err), Free: -1, Total: -1})
			continue
		}
		if d.Full {
			dir.Free = 0
		}
		dir.Replicas = byDir[d.Path]
		slices.SortFunc(dir.Replicas, func(a, b ReplicaSize) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		out = append(out, dir)
	}
	return out
}

// selected lists the partitions hosted here for which wanted returns true, in no particular order.
func (m *Manager) selected(wanted func(engine.TopicPartition) bool) (out []*Partition) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, t := range m.byName {
		for _, p := range t.Partitions {
			if p != nil && wanted(p.TopicPartition()) {
				out = append(out, p)
			}
		}
	}
	return out
}

// MoveToDir serves AlterReplicaLogDirs: it starts to move a replica to the log directory at path. If the
// replica does not exist, it will be created there. It blocks on the disk.
func (m *Manager) MoveToDir(tp engine.TopicPartition, path string) *protocol.Error {
	if !engine.NameFitsMove(tp) {
		return protocol.Errorf(protocol.InvalidTopicException, "The topic name is too long.")
	}
	dirs := m.cfg.Logs.PartitionDirs()
	at := slices.IndexFunc(dirs, func(d engine.DirInfo) bool { return absolute(d.Path) == path })
	if at < 0 {
		return protocol.Errorf(protocol.LogDirNotFound, "Log dir %s is not found in the config.", path)
	}
	dir := dirs[at]
	p, absent := m.Partition(tp.Topic, tp.Partition)
	switch {
	case dir.Err != nil:
		return protocol.Errorf(protocol.KafkaStorageError, "Log directory %s is offline", path)
	case dir.Cordoned && (absent != nil || p.log.Dir() != dir.Path):
		return protocol.Errorf(protocol.InvalidReplicaAssignment, "Log directory %s is cordoned", path)
	case absent != nil:
		m.cfg.Logs.PreferDir(tp, dir.Path)
		if absent.Code == protocol.NotLeaderOrFollower {
			return errReplicaNotAvailable
		}
		return absent
	}
	switch err := m.cfg.Logs.MoveLog(p.log, dir.Path); {
	case errors.Is(err, engine.ErrLogClosed):
		return errReplicaNotAvailable
	case err != nil: // the response has no room for the reason
		m.cfg.Logger.Warn("refused to move a replica to another log directory",
			"topic", tp.Topic, "partition", tp.Partition, "to", path, "err", err)
		return protocol.Errorf(protocol.KafkaStorageError, "%s", err)
	}
	return nil
}

var errReplicaNotAvailable = protocol.Errorf(protocol.ReplicaNotAvailable, "This broker has no replica of the partition.")

// absolute returns the absolute path of a directory, which is how clients name it.
func absolute(path string) string {
	abs, err := filepath.Abs(path)
	if err != nil { // the working directory is gone
		return path
	}
	return abs
}
