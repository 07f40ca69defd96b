package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"kserver/cluster/metadata"
	"kserver/engine/vfs"
	"kserver/protocol/recordbatch"
)

// A broker may delete the files of a replica only if other replicas have all the committed records in them, or the
// operator has given those up: by deleting the topic, or with an unclean election. The check reads the disks.

// watchedDisk tells the checks which directories of replicas a broker deletes.
type watchedDisk struct {
	vfs.FS
	r *running
}

// deletion is a directory of a replica that a broker has removed, or renamed for removal.
type deletion struct {
	node    int32
	dir     string
	batches []recordbatch.Batch
	image   *metadata.MetadataImage // what the broker knew; nil at startup
}

// Rename implements vfs.FS.
func (d watchedDisk) Rename(from, to string) error {
	if !strings.HasSuffix(to, "-delete") {
		return d.FS.Rename(from, to)
	}
	return d.deletes(from, func() error { return d.FS.Rename(from, to) })
}

// RemoveAll implements vfs.FS.
func (d watchedDisk) RemoveAll(dir string) error {
	return d.deletes(dir, func() error { return d.FS.RemoveAll(dir) })
}

func (d watchedDisk) deletes(dir string, do func() error) error {
	m := d.r.machine
	if _, ok := replicaIn(dir); !ok {
		return do()
	}
	deleted := deletion{m.id, dir, m.batchesIn(dir), cmp.Or(d.r.applying, d.r.checked.image)}
	err := do()
	if err == nil {
		m.w.checks.deletions = append(m.w.checks.deletions, deleted)
	}
	return err
}

// replicaIn returns the partition whose log, or log that was set aside, is in a directory.
func replicaIn(dir string) (_ partition, ok bool) {
	name, retired, _ := strings.Cut(path.Base(dir), ".") // no topic of the simulation has a dot
	at := strings.LastIndex(name, "-")
	index, err := strconv.Atoi(name[at+1:])
	if at < 0 || err != nil || strings.Count(dir, "/") != 2 || retired != "" && !strings.HasSuffix(retired, "-stray") {
		return partition{}, false
	}
	return partition{name[:at], int32(index)}, true
}

// deleted checks the deletions of the last event.
func (c *checks) deleted() {
	for _, d := range c.deletions {
		name, _ := replicaIn(d.dir)
		known := c.logNamed(name)
		if known == nil || known.lost || known.givenUp {
			continue
		}
		d.batches = slices.DeleteFunc(d.batches, func(b recordbatch.Batch) bool { return !known.has(b) || badChecksum(b) })
		if len(d.batches) == 0 {
			continue
		}
		c.w.counts.Deletions++
		if known.mayLose && hasLeader(d.image, name) { // the broker does not know yet that the others have lost records
			continue
		}
		if only := c.onlyIn(d, name, known); len(only) > 0 {
			c.w.failf("%s: node %d deletes %s, but no replica has its committed offsets %d to %d: %+v",
				name, d.node, d.dir, only[0].BaseOffset(), only[len(only)-1].LastOffset(), *known.state)
		}
	}
	c.deletions = nil
}

func hasLeader(image *metadata.MetadataImage, name partition) bool {
	if image == nil {
		return false
	}
	t, ok := image.Topic(name.topic)
	return ok && int(name.index) < len(t.Partitions) && t.Partitions[name.index].Leader != metadata.NoLeader
}

// onlyIn returns the deleted batches that are on no disk of the partition's replicas. A damaged batch counts until
// the deleting broker knows of the damage. A compacted log counts for all offsets up to its end.
func (c *checks) onlyIn(d deletion, name partition, known *committedLog) []recordbatch.Batch {
	t, _ := c.newest.Topic(name.topic)
	held, end := map[int64]bool{}, int64(0)
	for _, id := range known.state.Replicas {
		m, damaged := c.w.machine(id), d.image != nil && d.image.Damaged(t.ID, name.index, id)
		for _, dir := range m.replicaDirs() {
			if other, _ := replicaIn(dir); other != name {
				continue
			}
			for _, b := range m.batchesIn(dir) {
				if known.has(b) && !(damaged && badChecksum(b)) {
					held[b.BaseOffset()], end = true, max(end, b.NextOffset())
				}
			}
			for _, file := range m.segmentsIn(dir) {
				base, _ := strconv.ParseInt(strings.TrimSuffix(path.Base(file), ".log"), 10, 64) // 0 for another name
				end = max(end, base)
			}
		}
	}
	return slices.DeleteFunc(d.batches, func(b recordbatch.Batch) bool {
		return held[b.BaseOffset()] || known.compacted && b.LastOffset() < end
	})
}

// has reports whether the header of a batch is that of a committed one.
func (l *committedLog) has(b recordbatch.Batch) bool {
	at, ok := l.find(b.BaseOffset())
	return ok && l.batches[at].PartitionLeaderEpoch() == b.PartitionLeaderEpoch() &&
		(l.compacted || l.batches[at].MaxTimestamp() == b.MaxTimestamp())
}

// beginsAfter reports whether the first committed batch is of a later leader epoch than the last of batches.
func (l *committedLog) beginsAfter(batches []recordbatch.Batch) bool {
	return len(batches) > 0 && l.batches[0].PartitionLeaderEpoch() > batches[len(batches)-1].PartitionLeaderEpoch()
}

// leftovers is met when no broker keeps files of a partition besides its replica. It may keep those of a topic that
// no longer exists, and those that may have records which the partition has lost.
func (w *world) leftovers() string {
	unproven := false
	for _, m := range w.withRole(brokerRole) {
		for _, dir := range m.replicaDirs() {
			name, _ := replicaIn(dir)
			known := w.checks.logNamed(name)
			if known == nil || known.lost || known.givenUp || known.flipped != nil || w.quorumRecovered {
				continue
			}
			// A leader without a record from a stray's epochs is no evidence against its uncommitted records.
			isStray := strings.HasSuffix(dir, "-stray")
			if isStray && (known.end() == 0 || known.beginsAfter(m.batchesIn(dir))) {
				continue
			}
			t, _ := w.checks.newest.Topic(name.topic)
			id, _ := vfs.ReadFile(m.disk, path.Join(dir, "partition.metadata"), 1<<10) // empty if it is missing
			current := slices.Contains(known.state.Replicas, m.id) && path.Base(dir) == name.String()
			if current || !bytes.Contains(id, []byte(t.ID.String())) {
				continue
			}
			if !isStray || !m.hasUnprovenTail(dir, metadata.PartitionID{TopicID: t.ID, Index: name.index}, known) {
				return fmt.Sprintf("node %d has %s: %+v", m.id, dir, *known.state)
			}
			unproven = true
		}
	}
	if unproven {
		w.excuse(strayUnproven)
	}
	return ""
}

// hasUnprovenTail reports whether a stray log ends in records that the leader may lack, and an election after their epoch is
// noted as unclean. The broker then cannot know that they were never committed, even if that election has lost nothing.
func (m *machine) hasUnprovenTail(dir string, id metadata.PartitionID, known *committedLog) bool {
	batches, lastEpoch, tornBytes := m.batchesIn(dir), int32(-1), int64(0)
	for _, file := range m.segmentsIn(dir) {
		info, err := m.disk.Stat(file)
		m.w.must(err)
		tornBytes += info.Size
	}
	for _, b := range batches {
		lastEpoch, tornBytes = b.PartitionLeaderEpoch(), tornBytes-int64(len(b))
	}
	// A leader that has copied a compacted log may not know the stray's last epoch.
	leaderMayLack := len(batches) > 0 && (known.compacted || !known.has(batches[len(batches)-1]))
	return (tornBytes > 0 || leaderMayLack) && m.w.checks.newest.UncleanSince(id, lastEpoch)
}

// replicaDirs lists the directories on the node's working disks for which replicaIn is true.
func (m *machine) replicaDirs() (dirs []string) {
	for _, logDir := range m.dirs() {
		entries, _ := m.disk.List(logDir) // a new disk has no directory yet
		for _, e := range entries {
			if _, ok := replicaIn(path.Join(logDir, e.Name)); ok && logDir != m.deadDir {
				dirs = append(dirs, path.Join(logDir, e.Name))
			}
		}
	}
	return dirs
}

// segmentsIn lists the segment files in a directory, which need not exist.
func (m *machine) segmentsIn(dir string) (files []string) {
	entries, _ := m.disk.List(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ".log") {
			files = append(files, path.Join(dir, e.Name))
		}
	}
	return files
}

// batchesIn reads the batches in a directory, each segment up to a torn write.
func (m *machine) batchesIn(dir string) (batches []recordbatch.Batch) {
	for _, file := range m.segmentsIn(dir) {
		rest, err := vfs.ReadFile(m.disk, file, 1<<30)
		for m.w.must(err); len(rest) > 0; {
			var b recordbatch.Batch
			if b, rest, err = recordbatch.Next(rest); err != nil {
				break
			}
			batches = append(batches, b)
		}
	}
	return batches
}
