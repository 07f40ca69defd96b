package console

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"kserver/protocol/operations"
)

// storage describes the disk usage of the cluster.
type storage struct {
	Dirs []logDir
	// Topics holds the size of each topic in bytes, summed over all replicas.
	Topics map[string]int64
	// Moves lists the replicas that are moving between the log directories of their broker.
	Moves operations.List[dirMove]
	// Err explains why some brokers did not respond; it is nil if all did.
	Err error
}

// logDir is a log directory of a broker. Sizes are in bytes, -1 if unknown.
type logDir struct {
	Broker     int32
	Path       string
	Partitions int
	Size       int64
	VolumeSize int64
	VolumeFree int64
	// Failure is the error of an offline directory, or nil.
	Failure error
}

// dirMove is a replica that its broker is copying to another log directory.
type dirMove struct {
	operations.Partition
	Broker   int32
	From, To string
	operations.Progress
}

// currentReplica finds a broker's replica of a partition, ignoring a copy in another log directory.
func currentReplica(dirs kadm.DescribedLogDirs, topic string, partition int32) (p kadm.DescribedLogDirPartition, ok bool) {
	for _, d := range dirs {
		if p, ok := d.Topics[topic][partition]; ok && !p.IsFuture {
			return p, true
		}
	}
	return p, false
}

// nearlyFull is the fraction of free space below which the console warns.
const nearlyFull = 0.1

// Full reports whether the directory has no space for records.
func (d logDir) Full() bool { return d.Failure == nil && d.VolumeFree == 0 && d.VolumeSize > 0 }

// NearlyFull reports whether the directory will soon run out of space.
func (d logDir) NearlyFull() bool {
	return d.Failure == nil && !d.Full() && d.VolumeSize > 0 && float64(d.VolumeFree) < nearlyFull*float64(d.VolumeSize)
}

// Used returns the used space of the volume in percent, or -1 if it is unknown.
func (d logDir) Used() int64 {
	if d.VolumeSize <= 0 || d.VolumeFree < 0 {
		return -1
	}
	return 100 - 100*d.VolumeFree/d.VolumeSize
}

// fetchStorage describes the log directories of all brokers.
func fetchStorage(ctx context.Context, admin *kadm.Client) (*storage, error) {
	dirs, err := admin.DescribeAllLogDirs(ctx, nil)
	if _, some := errors.AsType[*kadm.ShardErrors](err); err != nil && (!some || len(dirs) == 0) {
		return nil, err
	}
	return newStorage(dirs, err), nil
}

// newStorage summarizes log directories. err says why some brokers are missing.
func newStorage(dirs kadm.DescribedAllLogDirs, err error) *storage {
	s := &storage{Topics: make(map[string]int64), Err: err}
	dirs.Each(func(d kadm.DescribedLogDir) {
		dir := logDir{Broker: d.Broker, Path: d.Dir, VolumeSize: d.TotalBytes, VolumeFree: d.UsableBytes, Failure: d.Err}
		for topic, partitions := range d.Topics {
			dir.Partitions += len(partitions)
			var size int64
			for _, p := range partitions {
				size += p.Size
				if p.IsFuture {
					current, _ := currentReplica(dirs[d.Broker], topic, p.Partition)
					s.Moves.Add(dirMove{
						Partition: operations.Partition{Topic: topic, Index: p.Partition}, Broker: d.Broker, From: current.Dir, To: d.Dir,
						Progress: operations.Progress{CopiedBytes: min(p.Size, current.Size), TotalBytes: current.Size},
					})
				}
			}
			dir.Size += size
			s.Topics[topic] += size
		}
		s.Dirs = append(s.Dirs, dir)
	})
	slices.SortFunc(s.Dirs, func(a, b logDir) int { return cmp.Or(cmp.Compare(a.Broker, b.Broker), strings.Compare(a.Path, b.Path)) })
	slices.SortFunc(s.Moves.Items, func(a, b dirMove) int { // those in progress first
		return cmp.Or(cmp.Compare(b.CopiedBytes, a.CopiedBytes), comparePartitions(a.Partition, b.Partition), cmp.Compare(a.Broker, b.Broker))
	})
	return s
}
