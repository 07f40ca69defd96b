package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"kserver/cluster/disks"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/vfs"
)

const (
	// metadataPointer is a file in each of log.dirs with the path of a separate metadata.log.dir.
	metadataPointer = "kserver-metadata-dir"
	maxPointerBytes = 4096
)

// checkMetadataDir fails a start that would create an empty metadata log although the node has one
// elsewhere. It runs before the directories are opened, so such a start changes nothing.
func (b *Node) checkMetadataDir() error {
	s := &b.cfg.Broker.Storage
	stat := func(dir, name string) error {
		_, err := b.cfg.fs().Stat(filepath.Join(dir, name))
		return err
	}
	const log, identity = metadataTopic + "-0", "meta.properties"
	if b.separateMetadataDir() == "" && !slices.ContainsFunc(s.Dirs, func(dir string) bool { return stat(dir, log) == nil }) {
		for _, dir := range s.Dirs {
			if last := b.readMetadataPointer(dir); last != "" {
				return fmt.Errorf("the metadata log is not in log.dirs, and was in %s at the last start: set metadata.log.dir=%[1]s. "+
					"If it is gone for good, delete the file %s in each of log.dirs", last, metadataPointer)
			}
		}
	}
	if s.MetadataDir == "" {
		return nil
	}
	others := s.AllDirs()[1:]
	for _, dir := range others {
		if stat(dir, log) == nil {
			return fmt.Errorf("metadata.log.dir is %s, but the metadata log is in %s: set metadata.log.dir=%[2]s, or move %s there after a clean stop",
				s.MetadataDir, dir, filepath.Join(dir, log))
		}
	}
	// A separate directory gets its meta.properties first, so an interrupted first start does not look like this.
	unused := errors.Is(stat(s.MetadataDir, identity), fs.ErrNotExist) && errors.Is(stat(s.MetadataDir, log), fs.ErrNotExist)
	if !unused || b.separateMetadataDir() == "" {
		return nil
	}
	for _, dir := range others {
		var ifGone string
		switch {
		case !b.joins() && stat(dir, identity) == nil:
			ifGone = "a new cluster can begin in empty directories"
		case !b.cfg.Broker.Roles.Broker && b.readMetadataPointer(dir) != "":
			// A dedicated controller has no partitions to stop it from forming an empty cluster
			// with the old id.
			ifGone = "and another controller has it, delete the file " + metadataPointer + " in each of log.dirs"
		default:
			continue
		}
		return fmt.Errorf("metadata.log.dir %s is empty, but this node has used %s before: is its disk mounted? "+
			"If the metadata is gone for good, %s", s.MetadataDir, dir, ifGone)
	}
	return nil
}

// separateMetadataDir returns metadata.log.dir, or "" if that is not set or one of log.dirs.
func (b *Node) separateMetadataDir() string {
	if s := &b.cfg.Broker.Storage; !slices.Contains(s.Dirs, s.MetadataDir) {
		return s.MetadataDir
	}
	return ""
}

// readMetadataPointer returns "" if there is no pointer. The engine reports a directory that cannot be read.
func (b *Node) readMetadataPointer(dir string) string {
	text, _ := vfs.ReadFile(b.cfg.fs(), filepath.Join(dir, metadataPointer), maxPointerBytes)
	return string(text)
}

// updateMetadataPointers records where the metadata log is. A failure only weakens
// checkMetadataDir, so it is not fatal.
func (b *Node) updateMetadataPointers() {
	want := b.separateMetadataDir()
	for _, d := range b.logs.PartitionDirs() {
		var err error
		switch path := filepath.Join(d.Path, metadataPointer); {
		case d.Err != nil || b.readMetadataPointer(d.Path) == want:
		case want == "":
			err = b.cfg.fs().Remove(path)
		default:
			err = vfs.ReplaceFileDurably(b.cfg.fs(), d.Path, path, []byte(want))
		}
		if err != nil {
			b.logger.Warn("cannot record the place of the metadata log", "dir", d.Path, "err", err)
		}
	}
}

// metadataGone returns an error if the node has partitions but no metadata log. A single node must
// not form a new cluster in that state. A node with other controllers gets the metadata from them.
func (b *Node) metadataGone() error {
	log, found := b.logs.Log(engine.TopicPartition{Topic: metadataTopic})
	// In a cluster, an earlier start without the metadata leaves an empty log. openControl reports one that does not load.
	if found && !errors.Is(log.Err(), engine.ErrCorrupt) && (!b.joins() || log.Load() != nil || log.LogEndOffset() > 0) {
		return nil
	}
	_, err := disks.Compare(metadata.NewImage(""), b.cfg.Broker.NodeID, holding(b.logs), nil)
	return err
}

// holding lists the log directories and their partitions for disks.Compare.
func holding(logs *engine.LogManager) disks.Holding {
	h := disks.Holding{Logs: make(map[engine.TopicPartition]metadata.UUID)}
	at := make(map[string]int)
	for i, d := range logs.PartitionDirs() {
		h.Dirs = append(h.Dirs, disks.Dir{Path: d.Path, ID: d.ID, Offline: d.Err != nil, New: d.New})
		at[d.Path] = i
	}
	for _, l := range logs.Logs() {
		tp := l.TopicPartition()
		if tp.Topic == metadataTopic {
			continue
		}
		d := &h.Dirs[at[l.Dir()]]
		d.Logs++
		var id metadata.UUID
		if !d.Offline { // an offline directory cannot be read
			id, _ = l.TopicID()
		}
		h.Logs[tp] = id
	}
	return h
}

// logDirs compares the metadata with the log directories, before this start changes either, and
// returns the plan for the differences.
func (p *publisher) logDirs(image *metadata.MetadataImage) (disks.Plan, error) {
	plan, err := disks.Compare(image, p.nodeID, holding(p.logs), p.live.Current().Storage.LostDirs)
	if err != nil {
		return plan, err
	}
	if image.Version < 0 {
		p.logger.Info("a new cluster begins: the log directories are empty", "dirs", p.live.Current().Storage.Dirs)
	}
	if len(plan.Away) > 0 {
		p.logger.Error("partitions are offline: their log directory is not there or cannot be used. If it is gone for good, start with its id in lost.log.dirs",
			"partitions", disks.Names(plan.Away), "directory.id", plan.Gone)
		p.logs.AssumeAway()
	}
	p.onLostDisk = make(map[engine.TopicPartition]bool)
	for _, tp := range plan.Anew {
		p.onLostDisk[tp] = true
		p.logger.Warn("a partition begins anew: the log directory it was in is given up", "topic", tp.Topic, "partition", tp.Partition)
	}
	return plan, nil
}

// setStraysAside moves away the logs that are not replicas of this broker. The image must have the
// registration of this start: an older one may lack a topic, or have one that was deleted and
// created again under the same name.
func (p *publisher) setStraysAside(image *metadata.MetadataImage) error {
	plan, err := disks.Compare(image, p.nodeID, holding(p.logs), p.live.Current().Storage.LostDirs)
	if err != nil {
		return err
	}
	return p.replicas.SetAside(append(plan.Strays, p.unidentified(image, plan.Strays)...))
}

// unidentified lists the logs, other than strays, that have records but no topic id and must not be
// used. A power loss can leave a new log in that state, and its records may belong to a deleted
// topic with the same name. They do if the topic is newer than the metadata that this node had on
// disk. Otherwise the log is kept only if there is no leader to copy it from.
func (p *publisher) unidentified(image *metadata.MetadataImage, strays []engine.TopicPartition) (out []engine.TopicPartition) {
	stored := p.stored()
	for _, l := range p.logs.Logs() {
		tp := l.TopicPartition()
		t, ok := image.Topic(tp.Topic)
		if _, identified := l.TopicID(); identified || !ok || int(tp.Partition) >= len(t.Partitions) || slices.Contains(strays, tp) {
			continue
		}
		leader := t.Partitions[tp.Partition].Leader
		_, known := stored.TopicByID(t.ID)
		recreated := !known && stored.Version >= 0
		if (recreated || leader != metadata.NoLeader && leader != p.nodeID) && l.Load() == nil && l.Err() == nil && l.Size() > 0 {
			out = append(out, tp)
		}
	}
	return out
}
