package replica

import (
	"cmp"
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
	// Replicas is sorted by topic and partition.
	Replicas []ReplicaSize
}

// ReplicaSize is a replica with the size of its segments in bytes.
type ReplicaSize struct {
	engine.TopicPartition
	Size int64
}

// LogDirs describes the log directories, in configured order, with the replicas for which wanted
// returns true. It queries the file system.
func (m *Manager) LogDirs(wanted func(engine.TopicPartition) bool) []LogDir {
	byDir := map[string][]ReplicaSize{}
	for _, p := range m.selected(wanted) {
		dir := p.log.Dir()
		byDir[dir] = append(byDir[dir], ReplicaSize{p.TopicPartition(), p.log.Size()})
	}
	var out []LogDir
	for _, d := range m.cfg.Logs.PartitionDirs() {
		dir := LogDir{Path: absolute(d.Path), Free: -1, Total: -1}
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

// maxDirName is Kafka's limit, in bytes, for the directory name of a replica that moves to another log
// directory: topic-partition.<32 digits>-future.
const (
	maxDirName   = 255
	futureSuffix = 1 + 32 + len("-future")
)

// CheckMove serves AlterReplicaLogDirs. Replicas never move between log directories, so it succeeds
// only if the replica is already in the directory at path. Another directory of this broker gets the
// error for a directory that accepts no new replicas.
func (m *Manager) CheckMove(tp engine.TopicPartition, path string) *protocol.Error {
	if len(tp.String())+futureSuffix > maxDirName {
		return protocol.Errorf(protocol.InvalidTopicException, "The topic name is too long.")
	}
	dirs := m.cfg.Logs.PartitionDirs()
	at := slices.IndexFunc(dirs, func(d engine.DirInfo) bool { return absolute(d.Path) == path })
	switch {
	case at < 0:
		return protocol.Errorf(protocol.LogDirNotFound, "Log dir %s is not found in the config.", path)
	case dirs[at].Err != nil:
		return protocol.Errorf(protocol.KafkaStorageError, "Log directory %s is offline", path)
	}
	p, err := m.Partition(tp.Topic, tp.Partition)
	switch {
	case err != nil:
		return err
	case p.log.Dir() != dirs[at].Path:
		return protocol.Errorf(protocol.InvalidReplicaAssignment, "Log directory %s does not accept replicas from other log directories", path)
	}
	return nil
}

// absolute returns the absolute path of a directory, which is how clients name it.
func absolute(path string) string {
	abs, err := filepath.Abs(path)
	if err != nil { // the working directory is gone
		return path
	}
	return abs
}
