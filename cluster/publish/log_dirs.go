package publish

import (
	"cmp"
	"slices"

	"kserver/cluster/disks"
	"kserver/cluster/metadata"
	"kserver/engine"
)

// CheckLogDirs compares the metadata with the log directories, before startup changes either of them,
// and returns the plan for the differences.
func (p *Publisher) CheckLogDirs(image *metadata.MetadataImage) (disks.Plan, error) {
	err := p.cfg.Logs.ResolveDuplicates(func(topic string, id [16]byte) bool {
		t, ok := image.Topic(topic)
		return ok && t.ID == id
	}, func(tp engine.TopicPartition, old, by [16]byte) bool { return p.replaced(image, tp, old, by) })
	if err != nil {
		return disks.Plan{}, err
	}
	plan, err := disks.Compare(image, p.cfg.NodeID, disks.TakeInventory(p.cfg.Logs), p.cfg.Live.Current().Storage.LostDirs)
	if err != nil {
		return plan, err
	}
	if image.Version < 0 {
		p.cfg.Logger.Info("forming a new cluster: the log directories are empty", "dirs", p.cfg.Live.Current().Storage.Dirs)
	}
	if len(plan.Offline) > 0 {
		p.cfg.Logger.Error("partitions are offline: their log directory is missing or unusable; see docs/disks.md",
			"partitions", disks.Names(plan.Offline), "directory.id", plan.MissingDirs)
		p.cfg.Logs.AssumeAbsentDir()
	}
	p.onLostDisk = make(map[engine.TopicPartition]bool)
	for _, tp := range plan.Recreate {
		p.onLostDisk[tp] = true
		p.cfg.Logger.Warn("recreating a replica with an empty log: its log directory is listed in lost.log.dirs",
			"topic", tp.Topic, "partition", tp.Partition)
	}
	p.missingDirs = plan.MissingDirs
	return plan, nil
}

// replaced reports whether the copy of a partition in the directory by was created while the directory old was
// offline: the metadata expects the replica in the former, or else the broker last ran with only that one.
func (p *Publisher) replaced(image *metadata.MetadataImage, tp engine.TopicPartition, old, by metadata.UUID) bool {
	if t, ok := image.Topic(tp.Topic); ok && int(tp.Partition) < len(t.Partitions) {
		if dirs := t.Partitions[tp.Partition].Directories; slices.Contains(dirs, old) || slices.Contains(dirs, by) {
			return slices.Contains(dirs, by)
		}
	}
	b, ok := image.Broker(p.cfg.NodeID)
	return ok && !slices.Contains(b.LogDirs, old) && slices.Contains(b.LogDirs, by)
}

// setStraysAside sets aside the logs that are not replicas of this broker. The image must contain the
// broker's new registration. An older image may lack a topic, or contain a topic that has since been
// deleted and created again under the same name. It deletes the logs of the topics whose deletion is in d.
func (p *Publisher) setStraysAside(d *metadata.Delta, image *metadata.MetadataImage) error {
	plan, err := disks.Compare(image, p.cfg.NodeID, disks.TakeInventory(p.cfg.Logs), p.cfg.Live.Current().Storage.LostDirs)
	if err != nil {
		return err
	}
	strays := p.unidentified(image, plan.Strays)
	var deleted []engine.TopicPartition
	for _, tp := range plan.Strays {
		var id metadata.UUID
		if l, ok := p.cfg.Logs.Log(tp); ok {
			id, _ = l.TopicID()
		}
		_, known := p.cfg.Stored().TopicByID(id) // otherwise somebody has put the files back
		if _, restored := image.TopicByID(id); known && d.Removed(id) && !restored {
			deleted = append(deleted, tp)
		} else {
			strays = append(strays, tp)
		}
	}
	if len(deleted) > 0 {
		p.cfg.Logger.Info("deleting the logs of topics that were deleted while this broker was down", "partitions", disks.Names(deleted))
		if err := p.cfg.Logs.Delete(deleted...); err != nil {
			return err
		}
	}
	return p.cfg.Replicas.SetAside(strays)
}

// unidentified lists the logs, other than strays, that have records but no topic id and must not be
// used. A power loss can leave a new log in that state, and its records may belong to a deleted topic
// with the same name. This is certain if the current topic is newer than the metadata that this node
// had on disk. Otherwise the log is kept only if there is no leader to copy it from.
func (p *Publisher) unidentified(image *metadata.MetadataImage, strays []engine.TopicPartition) (out []engine.TopicPartition) {
	stored := p.cfg.Stored()
	for _, l := range p.cfg.Logs.Logs() {
		tp := l.TopicPartition()
		t, ok := image.Topic(tp.Topic)
		if _, identified := l.TopicID(); identified || !ok || int(tp.Partition) >= len(t.Partitions) || slices.Contains(strays, tp) {
			continue
		}
		leader := t.Partitions[tp.Partition].Leader
		_, known := stored.TopicByID(t.ID)
		recreated := !known && stored.Version >= 0
		if (recreated || leader != metadata.NoLeader && leader != p.cfg.NodeID) && l.Load() == nil && l.Err() == nil && l.Size() > 0 {
			out = append(out, tp)
		}
	}
	return out
}

// assignDirs reports the log directory of each local replica to the controller, if the metadata has a
// different directory or none. A broker with one log directory only corrects wrong entries, so that
// the controller does not expect replicas on a disk that was replaced. MoveEnded reports a replica that is moving.
func (p *Publisher) assignDirs(t *metadata.Topic) {
	dirs := p.cfg.Logs.PartitionDirs()
	ids := make(map[string]metadata.UUID, len(dirs))
	unusable := slices.Clone(p.missingDirs)
	for _, d := range dirs {
		if ids[d.Path] = d.ID; d.Err != nil {
			unusable = append(unusable, d.ID)
		}
	}
	for i, state := range t.Partitions {
		at := slices.Index(state.Replicas, p.cfg.NodeID)
		if at < 0 {
			continue
		}
		if hasNoDirectory(state, at) && len(dirs) == 1 {
			continue
		}
		if !hasNoDirectory(state, at) && len(state.Replicas) > 1 && slices.Contains(unusable, state.Directories[at]) {
			continue // a log in another directory may be an old copy, which must not take the replica's place
		}
		if on, err := p.cfg.Replicas.Partition(t.Name, int32(i)); err == nil && !engine.Switching(on.Log()) {
			id := ids[on.Log().Dir()]
			if on.Log().DirOffline() {
				candidate := state.MayBeComplete(p.cfg.NodeID)
				if len(state.Replicas) == 1 || !hasNoDirectory(state, at) && !candidate { // the latter is created again in that directory
					continue
				}
				// The metadata names no disk, or one that works. The controller must still learn that the replica is offline.
				id = cmp.Or(id, cmp.Or(p.missingDirs...), metadata.DirectoryLost)
			}
			if !id.IsZero() && (state.Directories == nil || state.Directories[at] != id) {
				p.cfg.AssignDir(t.ID, int32(i), id)
			}
		}
	}
}
