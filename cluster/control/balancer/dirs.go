package balancer

import (
	"math"
	"slices"

	"kserver/cluster/control/balancer/planner"
	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/internal/idset"
)

// dirID names a log directory. Its id is zero for a broker that reports only the sum of its directories.
type dirID struct {
	broker int32
	id     metadata.UUID
}

// dirsOf returns the log directories in a broker's report, which may be missing.
func dirsOf(u *metadata.Usage) []metadata.DirUsage {
	if u == nil {
		return nil
	}
	return u.Dirs
}

// dirIndex returns the position in dirs of the directory that holds p.Replicas[at] or has been chosen for it,
// or planner.UnknownDir.
func dirIndex(image *metadata.MetadataImage, id metadata.PartitionID, p *metadata.Partition, at int, dirs []metadata.DirUsage) int {
	dir := metadata.DirectoryUnassigned
	if p.Directories != nil {
		dir = p.Directories[at]
	}
	if len(dirs) == 1 && (dirs[0].ID.IsZero() || dir.Reserved()) {
		return 0
	}
	if dir.Reserved() {
		dir = image.MoveNote(id).Dirs[p.Replicas[at]]
	}
	return slices.IndexFunc(dirs, func(d metadata.DirUsage) bool { return d.ID == dir })
}

// diskAbove reports whether a directory is full, or fuller than percent.
func diskAbove(d metadata.DirUsage, percent int) bool {
	return d.Free == 0 || d.Used+d.Deleted > d.Capacity()/100*int64(percent)
}

// onFailedDisk reports whether p.Replicas[at] is in an offline log directory of a broker that is running.
func onFailedDisk(image *metadata.MetadataImage, p *metadata.Partition, at int) bool {
	b, ok := image.Broker(p.Replicas[at])
	return ok && b.Active() && !elect.Eligible(image, p, at)
}

// rebuildingOf returns those of MetadataImage.Unbuilt that are copying now, and that the balancer still waits for.
func rebuildingOf(image *metadata.MetadataImage, id metadata.PartitionID, p *metadata.Partition) []int32 {
	return idset.Select(image.Unbuilt(id, p), func(broker int32) bool {
		_, awaited := image.MoveNote(id).Dirs[broker]
		return awaited && elect.Eligible(image, p, slices.Index(p.Replicas, broker))
	})
}

// describeDirs converts the directories of a broker to the planner's type.
func (s *survey) describeDirs(broker int32) (dirs []planner.Dir) {
	b, registered := s.image.Broker(broker)
	for _, d := range dirsOf(s.usage[broker]) {
		failed := registered && !slices.Contains(b.LogDirs, d.ID) // since the report
		if d.ID.IsZero() {                                        // the report had no room to name the directories
			failed = slices.Contains(s.disksLost, broker)
		}
		dirs = append(dirs, planner.Dir{
			Capacity: d.Capacity(), Used: d.Capacity() - d.Free, Leaving: d.Deleted,
			Closed: d.Cordoned || failed || slices.Contains(s.closed, dirID{broker, d.ID}),
		})
	}
	return dirs
}

// locate sets in.Dirs, and adds to the directories what the partition's replicas will add or free without
// another move. dirs holds the directories by broker.
func (s *survey) locate(in *planner.Partition, id metadata.PartitionID, p *metadata.Partition, dirs map[int32][]planner.Dir) {
	in.Dirs = make([]int, 0, len(in.Replicas))
	for at, broker := range p.Replicas {
		index, stays := dirIndex(s.image, id, p, at, dirsOf(s.usage[broker])), !slices.Contains(p.Removing, broker)
		if stays {
			in.Dirs = append(in.Dirs, index)
		}
		if index == planner.UnknownDir || dirs[broker] == nil { // a broker may have joined since the last tick
			continue
		}
		d, size := &dirs[broker][index], s.usage[broker].Size(id)
		switch missing := max(0, in.Bytes-size); {
		case !stays && copying(p): // a move that only waits for other replicas may wait for this very space
			d.Leaving += size
		case !stays:
		case slices.Contains(p.ISR, broker): // the report may be older than the copy: keep the space, but move nothing for it
			d.Used, d.Leaving = d.Used+missing, d.Leaving+missing
		default:
			d.Used += missing
		}
	}
}

// DirChooser chooses the log directories for the new replicas of an operator's reassignments.
type DirChooser struct {
	usage    map[int32]*metadata.Usage
	promised map[dirID]int64 // the bytes that moves have yet to copy
}

// NewDirChooser returns a DirChooser that knows of the moves in progress.
func NewDirChooser(image *metadata.MetadataImage, usage map[int32]*metadata.Usage) *DirChooser {
	c := &DirChooser{usage, map[dirID]int64{}}
	for name := range image.Configs(metadata.MoveNotes) {
		id := metadata.ParsePartitionID(name)
		if _, p := image.Partition(id); p != nil {
			for broker, dir := range image.MoveNote(id).Dirs {
				c.promised[dirID{broker, dir}] += max(0, SizeOf(usage, id, p)-usage[broker].Size(id))
			}
		}
	}
	return c
}

// choose returns the directory of a broker that is the least full with a new replica. ok is false if the broker
// knows as much as the controller.
func (c *DirChooser) choose(broker int32, bytes int64) (dir metadata.UUID, ok bool) {
	dirs := dirsOf(c.usage[broker])
	if len(dirs) < 2 || bytes == 0 {
		return dir, false
	}
	var lowest float64
	for _, d := range dirs {
		share := float64(d.Capacity()-d.Free+c.promised[dirID{broker, d.ID}]+bytes) / float64(d.Capacity())
		if !d.Cordoned && (!ok || share < lowest) {
			dir, lowest, ok = d.ID, share, true
		}
	}
	c.promised[dirID{broker, dir}] += bytes
	return dir, ok
}

// DiskRoom returns the bytes that the balancer may add to the roomiest log directory of each of the brokers, and
// to all directories together. A disk of unknown size counts as large enough.
func (b *Balancer) DiskRoom(brokers []int32) (room map[int32]int64, total int64) {
	percent := int64(100)
	if b.cfg.Settings != nil {
		percent = int64(b.cfg.Settings().MaxDiskPercent)
	}
	room = map[int32]int64{}
	for _, id := range brokers {
		dirs, ample := dirsOf(b.cfg.Evidence.Usage()[id]), math.MaxInt64/int64(len(brokers))
		if dirs == nil {
			room[id], total = ample, total+ample
		}
		for _, d := range dirs {
			if !d.Cordoned {
				left := min(ample/int64(len(dirs)), max(0, d.Capacity()/100*percent-d.Used))
				room[id], total = max(room[id], left), total+left
			}
		}
	}
	return room, total
}
