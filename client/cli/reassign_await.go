package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/client"
)

// cancelAll is the command that cancels every reassignment.
const cancelAll = "kserver partition reassign --cancel --all"

// cancelCommand returns a command that cancels the reassignments of the topics.
func cancelCommand(topics []string) string {
	const maxNamed = 5
	if len(topics) > maxNamed {
		return cancelAll
	}
	return "kserver partition reassign --cancel " + strings.Join(topics, " ")
}

// awaitMoves waits until no partition is pending, however long copying takes. It fails if partitions
// are still pending but none has had a reassignment in progress for the duration of --timeout. cancel
// is the command that cancels the moves.
func awaitMoves(s *session, cancel string, pending func(*layout, kadm.PartitionDetail) bool) error {
	idle := s.cluster.idleTimer()
	return s.await(task{name: "the reassignment", unit: "partition", cancel: cancel, poll: func(ctx context.Context) (remaining, error) {
		l, err := s.cluster.layout(ctx)
		if err != nil {
			return remaining{}, err
		}
		left := l.partitions(func(p kadm.PartitionDetail) bool { return pending(l, p) })
		if idle(len(left) == 0 || slices.ContainsFunc(left, l.isMoving)) {
			return remaining{}, client.Failf(client.ExitFailed, "%s left, but no reassignment is in progress: a partition is new, "+
				"or someone has cancelled or replaced its reassignment; run the command again", count(len(left), "partition"))
		}
		return s.cluster.movesRemaining(ctx, l, left), nil
	}})
}

// movesRemaining measures what the moves of the partitions have left to copy.
func (cc *clusterClient) movesRemaining(ctx context.Context, l *layout, partitions []kadm.PartitionDetail) remaining {
	return l.remaining(partitions, cc.disks(ctx, partitions))
}

// remaining measures what the moves of the partitions have left to copy. A partition whose move has
// not begun counts as one copy.
func (l *layout) remaining(partitions []kadm.PartitionDetail, d disks) remaining {
	r := remaining{items: len(partitions)}
	running, reasons := l.running(), map[string]bool{}
	for _, p := range partitions {
		size := d.partitionSize(p)
		if p.Leader < 0 {
			reasons[fmt.Sprintf("%s has no leader to copy from; start a broker that has a replica (%s)", nameOf(p), ids(p.Replicas))] = true
		}
		if !l.isMoving(p) {
			r.size, r.left = r.size+size, r.left+size
			continue
		}
		adding := l.adding[nameOf(p)]
		r.size += int64(len(adding)) * size
		awaited := without(adding, p.ISR)
		for _, id := range awaited {
			r.left += max(0, size-d.replicas[replica{nameOf(p), id}].Size)
		}
		if len(awaited) == 0 { // the old replicas stay until enough of the others are in sync
			awaited = without(l.target(p), p.ISR)
		}
		for _, id := range l.keptFor(p) {
			reasons[fmt.Sprintf("broker %d is down, and may have records that an unclean election has lost; start it, "+
				"or give them up: kserver cluster decommission %[1]d --force", id)] = true
		}
		for _, id := range awaited {
			switch {
			case !slices.Contains(running, id):
				reasons[fmt.Sprintf("broker %d is down; start it, or cancel the moves that need it", id)] = true
			case d.isFull(id):
				reasons[fmt.Sprintf("the disk of broker %d is full; free some space, or cancel the moves that need it", id)] = true
			}
		}
	}
	r.waiting = slices.Sorted(maps.Keys(reasons))
	return r
}

// keptFor returns the brokers that are down and hold up a move whose new replicas are all in sync. That happens only
// after an unclean election.
func (l *layout) keptFor(p kadm.PartitionDetail) []int32 {
	if p.Leader < 0 || len(without(l.target(p), p.ISR)) > 0 {
		return nil
	}
	return without(p.Replicas, l.running())
}

// replica is the copy of a partition on one broker.
type replica struct {
	topicPartition
	broker int32
}

// disks holds the log directories of the brokers that responded.
type disks struct {
	dirs map[int32][]kadm.DescribedLogDir
	// replicas has the logs in use, and futures their copies during a move to another log directory.
	replicas, futures map[replica]kadm.DescribedLogDirPartition
}

// disks returns the brokers' log directories, with the replicas of the given partitions.
func (cc *clusterClient) disks(ctx context.Context, partitions []kadm.PartitionDetail) disks {
	if len(partitions) == 0 {
		return disks{}
	}
	brief, cancel := cc.optional(ctx)
	defer cancel()
	return newDisks(cc.logDirs(brief, setOf(partitions)))
}

func setOf(partitions []kadm.PartitionDetail) (set kadm.TopicsSet) {
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	return set
}

func newDisks(dirs []kadm.DescribedLogDir) disks {
	d := disks{
		dirs:     map[int32][]kadm.DescribedLogDir{},
		replicas: map[replica]kadm.DescribedLogDirPartition{}, futures: map[replica]kadm.DescribedLogDirPartition{},
	}
	for _, dir := range dirs {
		d.dirs[dir.Broker] = append(d.dirs[dir.Broker], dir)
		dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if r := (replica{topicPartition{p.Topic, p.Partition}, dir.Broker}); p.IsFuture {
				d.futures[r] = p
			} else {
				d.replicas[r] = p
			}
		})
	}
	return d
}

// partitionSize returns the bytes that a new replica has to copy: the size of the leader's log, or
// else that of the largest replica.
func (d disks) partitionSize(p kadm.PartitionDetail) (size int64) {
	if leader, ok := d.replicas[replica{nameOf(p), p.Leader}]; ok {
		return leader.Size
	}
	for _, id := range p.Replicas {
		size = max(size, d.replicas[replica{nameOf(p), id}].Size)
	}
	return size
}

// knowsSize reports whether a broker has reported a replica of the partition.
func (d disks) knowsSize(p kadm.PartitionDetail) bool {
	return slices.ContainsFunc(p.Replicas, func(id int32) bool {
		_, known := d.replicas[replica{nameOf(p), id}]
		return known
	})
}

// isFull reports whether a broker has a log directory that rejects writes.
func (d disks) isFull(broker int32) bool { return slices.ContainsFunc(d.dirs[broker], isFull) }
