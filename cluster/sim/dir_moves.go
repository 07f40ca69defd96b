package sim

import (
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine"
)

// secondDir is the other log directory of brokers in a cluster with shape.TwoDirs.
const secondDir = "/data2"

// dirs lists the node's log directories.
func (m *machine) dirs() (dirs []string) {
	for _, v := range m.volumes {
		dirs = append(dirs, v.dir)
	}
	if dirs != nil {
		return dirs
	}
	if m.w.shape.TwoDirs && m.role.broker() {
		return []string{dataDir, secondDir}
	}
	return []string{dataDir}
}

// partitionPath returns the directory of a replica on the node's disk, or "" if there is none.
func (m *machine) partitionPath(name partition) string {
	for _, dir := range m.dirs() {
		if _, err := m.disk.Stat(path.Join(dir, name.String())); err == nil {
			return path.Join(dir, name.String())
		}
	}
	return ""
}

// moveBetweenDirs asks a broker, several times, to move random replicas to one of its log directories. Some
// requests cancel earlier ones. The broker may lose power meanwhile.
func (w *world) moveBetweenDirs(m *machine) bool {
	if len(m.dirs()) == 1 || !m.up() || m.leaving {
		return false
	}
	rate := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	rate.Name, rate.Value = "replica.alter.log.dirs.io.max.bytes.per.second", new(pick(w, "50000", "100000000"))
	throttle := kmsg.NewPtrIncrementalAlterConfigsRequest()
	throttle.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(m.id),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{rate},
	}}
	w.operator.send(m.id, throttle, func(kmsg.Response) {})
	for range 1 + w.rand.IntN(4) {
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		req.Version, req.Dirs = 2, []kmsg.AlterReplicaLogDirsRequestDir{{Dir: pick(w, m.dirs()...)}}
		for name := range partitionsOf(w.checks.newest) { // also those of other brokers, which may come here later
			if w.chance(0.3) {
				t := kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: name.topic, Partitions: []int32{name.index}}
				req.Dirs[0].Topics = append(req.Dirs[0].Topics, t)
			}
		}
		w.AfterFunc(w.upTo(time.Second), func() { w.operator.send(m.id, req, func(kmsg.Response) {}) })
	}
	if w.chance(0.4) {
		m.doomed = true
		m.fault.CrashAfter(1 + w.rand.IntN(1000))
	}
	return true
}

// misplacedReplicas is met when no replica is moving between log directories, and the metadata names the
// directory of each replica of a broker that has several.
func (w *world) misplacedReplicas() string {
	for _, m := range w.withRole(brokerRole) {
		b, ok := w.checks.newest.Broker(m.id)
		if len(m.dirs()) == 1 || !m.up() || !ok {
			continue
		}
		for i, dir := range m.Requests().Replicas.LogDirs(func(engine.TopicPartition) bool { return true }) {
			for _, r := range dir.Replicas {
				if r.Future {
					return fmt.Sprintf("node %d is still moving %s", m.id, r.TopicPartition)
				}
				t, ok := w.checks.newest.Topic(r.Topic)
				if !ok {
					continue
				}
				p := t.Partitions[r.Partition]
				if at := slices.Index(p.Replicas, m.id); at >= 0 && p.Directories[at] != b.LogDirs[i] {
					return fmt.Sprintf("node %d has %s in %s, but the metadata says %s", m.id, r.TopicPartition, dir.Path, p.Directories[at])
				}
			}
		}
	}
	return ""
}
