package cli

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
)

const (
	// replicaWeight is added to the size of each replica, so that empty replicas are spread too.
	replicaWeight = 1 << 20
	// dirTolerance is the difference between the loads of two directories, relative to the mean load, that
	// counts as balanced.
	dirTolerance = 0.1
)

// dirLayout is the placement of one broker's replicas in its log directories.
type dirLayout struct {
	broker   int32
	dirs     []*logDir     // sorted by path
	replicas []*dirReplica // largest first
}

// logDir is a log directory as it will be after all moves.
type logDir struct {
	path     string
	err      error // why it is offline
	cordoned bool
	capacity float64 // the size of its volume, or 1 if that is unknown for any directory
	room     int64   // free bytes; the space that moves free later does not count
	weight   int64   // of its replicas
}

// dirReplica is a replica of a dirLayout.
type dirReplica struct {
	topicPartition
	size, copied int64
	// dir is where the replica is, heading where it is moving (dir if it is not), and goal where the plan puts it.
	dir, heading, goal *logDir
}

func newDirLayout(broker int32, described kadm.DescribedLogDirs) *dirLayout {
	l := &dirLayout{broker: broker}
	replicas, futures := map[topicPartition]*dirReplica{}, map[topicPartition]dirReplica{}
	for _, d := range described.Sorted() {
		dir := &logDir{path: d.Dir, err: d.Err, cordoned: d.IsCordoned, capacity: float64(d.TotalBytes), room: d.UsableBytes}
		l.dirs = append(l.dirs, dir)
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if name := (topicPartition{p.Topic, p.Partition}); p.IsFuture {
				futures[name] = dirReplica{copied: p.Size, heading: dir}
			} else {
				replicas[name] = &dirReplica{topicPartition: name, size: p.Size, dir: dir, heading: dir}
			}
		})
	}
	if slices.ContainsFunc(l.dirs, func(d *logDir) bool { return d.err == nil && d.capacity <= 0 }) {
		for _, d := range l.dirs {
			d.capacity, d.room = 1, 1<<62
		}
	}
	l.replicas = slices.SortedFunc(maps.Values(replicas), func(a, b *dirReplica) int {
		return cmp.Or(cmp.Compare(b.size, a.size), a.compare(b.topicPartition))
	})
	for _, r := range l.replicas {
		if f, ok := futures[r.topicPartition]; ok {
			r.copied, r.heading = f.copied, f.heading
		}
		r.goal = r.heading
		r.goal.weight += r.weight()
		r.goal.room -= r.needs(r.goal)
	}
	return l
}

func (r *dirReplica) weight() int64 { return r.size + replicaWeight }

// needs returns the free bytes that the replica needs in a directory.
func (r *dirReplica) needs(d *logDir) int64 {
	switch d {
	case r.dir:
		return 0
	case r.heading:
		return max(0, r.size-r.copied)
	}
	return r.size
}

// fits reports whether a directory can take the replica.
func (r *dirReplica) fits(d *logDir) bool { return d.open() && r.needs(d) <= max(0, d.room) }

func (r *dirReplica) assign(to *logDir) {
	r.goal.weight, r.goal.room = r.goal.weight-r.weight(), r.goal.room+r.needs(r.goal)
	to.weight, to.room = to.weight+r.weight(), to.room-r.needs(to)
	r.goal = to
}

// open reports whether the directory takes replicas.
func (d *logDir) open() bool { return d.err == nil && !d.cordoned }

// load returns how full the directory would be with extra more weight.
func (d *logDir) load(extra int64) float64 { return float64(d.weight+extra) / d.capacity }

// dir finds an online directory by its path.
func (l *dirLayout) dir(path string) (*logDir, error) {
	var paths []string
	for _, d := range l.dirs {
		switch paths = append(paths, d.path); {
		case d.path != path && d.path+"/" != path:
		case d.err != nil:
			return nil, client.Failf(client.ExitFailed, "log directory %s of broker %d is offline", d.path, l.broker)
		default:
			return d, nil
		}
	}
	return nil, client.Failf(client.ExitNotFound, "broker %d has no log directory %.200q; it has %s",
		l.broker, path, strings.Join(paths, ", "))
}

// moveTo assigns the replicas of the partitions to a directory. It skips those that the broker does not have.
func (l *dirLayout) moveTo(to *logDir, partitions []kadm.PartitionDetail) error {
	wanted := map[topicPartition]bool{}
	for _, p := range partitions {
		wanted[nameOf(p)] = true
	}
	found := false
	for _, r := range l.replicas {
		if !wanted[r.topicPartition] {
			continue
		}
		switch found = true; {
		case r.goal == to:
		case r.dir == to || r.fits(to):
			r.assign(to)
		case to.cordoned:
			return client.Failf(client.ExitFailed, "log directory %s is cordoned (%s)", to.path, cordonedDirsKey)
		default:
			return client.Failf(client.ExitFailed, "log directory %s has no room for %s (%s); nothing was moved", to.path, r, byteSize(r.size))
		}
	}
	if !found {
		return client.Failf(client.ExitNotFound, "broker %d has no online replica of these partitions", l.broker)
	}
	return nil
}

// empty assigns the replicas of a directory to the others, each to the one that is then the least loaded.
func (l *dirLayout) empty(from *logDir) error {
	from.cordoned = true
	if !slices.ContainsFunc(l.dirs, (*logDir).open) {
		return client.Failf(client.ExitFailed, "broker %d has no other log directory that is online and not cordoned; "+
			"add one to log.dirs, or move the replicas to other brokers with kserver cluster decommission", l.broker)
	}
	for _, r := range l.replicas {
		if r.goal != from {
			continue
		}
		var best *logDir
		for _, d := range l.dirs {
			if r.fits(d) && (best == nil || d == r.dir || best != r.dir && d.load(r.weight()) < best.load(r.weight())) {
				best = d
			}
		}
		if best == nil {
			return client.Failf(client.ExitFailed, "the other log directories have no room for %s (%s); nothing was moved", r, byteSize(r.size))
		}
		r.assign(best)
	}
	return nil
}

// balance assigns replicas so that the open directories are filled in proportion to their volumes.
// Each step lowers the sum of weight²/capacity as much as one move can, so the search ends.
func (l *dirLayout) balance() {
	var weight, capacity float64
	for _, d := range l.dirs {
		if d.open() {
			weight, capacity = weight+float64(d.weight), capacity+d.capacity
		}
	}
	for tolerated := dirTolerance * weight / capacity; ; {
		var best *dirReplica
		var bestDir *logDir
		bestGain := 0.0
		for _, r := range l.replicas {
			from, w := r.goal, r.weight()
			for _, to := range l.dirs {
				if !from.open() || !r.fits(to) || from.load(0)-to.load(0) <= tolerated {
					continue
				}
				// Nearly swapping two loads is not worth a copy.
				if gap := from.load(-w/2) - to.load(w/2); gap > tolerated/2 && float64(w)*gap > bestGain {
					best, bestDir, bestGain = r, to, float64(w)*gap
				}
			}
		}
		if best == nil {
			return
		}
		best.assign(bestDir)
	}
}

// cancel assigns all replicas to the directories that they are in.
func (l *dirLayout) cancel() {
	for _, r := range l.replicas {
		r.assign(r.dir)
	}
}

// changes returns the replicas that are moving, or that the plan moves, sorted by name.
func (l *dirLayout) changes() []*dirReplica {
	list := slices.DeleteFunc(slices.Clone(l.replicas), func(r *dirReplica) bool { return r.goal == r.dir && r.heading == r.dir })
	slices.SortFunc(list, func(a, b *dirReplica) int { return a.compare(b.topicPartition) })
	return list
}

// hasAll reports whether the broker has an online replica of each partition.
func (l *dirLayout) hasAll(partitions map[topicPartition]string) bool {
	n := 0
	for _, r := range l.replicas {
		if _, ok := partitions[r.topicPartition]; ok {
			n++
		}
	}
	return n == len(partitions)
}
