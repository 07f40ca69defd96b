package replica

import (
	"cmp"
	"maps"
	"slices"

	"kserver/cluster/metadata"
)

// Usage measures the disks and the replicas for the controller's balancer. It returns a report of at most
// limit bytes, encoded by metadata.EncodeUsage, and whether any replica is being reassigned. It queries the
// file system.
func (m *Manager) Usage(limit int) (report []byte, moving bool) {
	m.mu.RLock()
	topics := slices.Collect(maps.Values(m.byName))
	m.mu.RUnlock()
	var sizes []metadata.ReplicaSize
	used := map[string]int64{} // by log directory
	for _, t := range topics {
		for i, p := range t.Partitions {
			if p == nil {
				continue
			}
			if state, _ := p.assigned(); state != nil && state.Reassigning() {
				moving = true
			}
			if size := p.log.Size(); size > 0 && !p.log.DirOffline() {
				used[p.log.Dir()] += size
				sizes = append(sizes, metadata.ReplicaSize{PartitionID: metadata.PartitionID{TopicID: t.ID, Index: int32(i)}, Bytes: size})
			}
		}
	}
	slices.SortFunc(sizes, func(a, b metadata.ReplicaSize) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), a.Compare(b.PartitionID))
	})
	var dirs []metadata.DirUsage
	for _, d := range m.cfg.Logs.Space() {
		dirs = append(dirs, metadata.DirUsage{ID: d.ID, Used: used[d.Path], Free: d.Free, Deleted: d.Deleted, Cordoned: d.Cordoned})
	}
	return metadata.EncodeUsage(dirs, sizes, limit), moving
}
