package console

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// storage is what the disks of the cluster hold.
type storage struct {
	Dirs []logDir
	// Topics has the bytes of each topic, of all replicas together.
	Topics map[string]int64
	// Silent is why some brokers did not answer, nil if all did.
	Silent error
}

// logDir is a log directory of a broker. Sizes are in bytes, -1 if unknown.
type logDir struct {
	Broker     int32
	Path       string
	Partitions int
	Size       int64
	VolumeSize int64
	VolumeFree int64
	// Failure is why it is not used, nil if it is.
	Failure error
}

// nearlyFull is the share of a volume that is left when a person should look at it.
const nearlyFull = 0.1

// Full reports whether it takes no records for want of room.
func (d logDir) Full() bool { return d.Failure == nil && d.VolumeFree == 0 && d.VolumeSize > 0 }

// Scarce reports whether there will soon be no room.
func (d logDir) Scarce() bool {
	return d.Failure == nil && !d.Full() && d.VolumeSize > 0 && float64(d.VolumeFree) < nearlyFull*float64(d.VolumeSize)
}

// Used is the used share of the volume in per cent, -1 if unknown.
func (d logDir) Used() int64 {
	if d.VolumeSize <= 0 || d.VolumeFree < 0 {
		return -1
	}
	return 100 - 100*d.VolumeFree/d.VolumeSize
}

// askStorage asks all brokers what they hold.
func askStorage(ctx context.Context, admin *kadm.Client) (*storage, error) {
	answers, err := admin.DescribeAllLogDirs(ctx, nil)
	if _, some := errors.AsType[*kadm.ShardErrors](err); err != nil && (!some || len(answers) == 0) {
		return nil, err
	}
	s := &storage{Topics: make(map[string]int64), Silent: err}
	answers.Each(func(d kadm.DescribedLogDir) {
		dir := logDir{Broker: d.Broker, Path: d.Dir, VolumeSize: d.TotalBytes, VolumeFree: d.UsableBytes, Failure: d.Err}
		for topic, partitions := range d.Topics {
			dir.Partitions += len(partitions)
			var size int64
			for _, p := range partitions {
				size += p.Size
			}
			dir.Size += size
			s.Topics[topic] += size
		}
		s.Dirs = append(s.Dirs, dir)
	})
	slices.SortFunc(s.Dirs, func(a, b logDir) int { return cmp.Or(cmp.Compare(a.Broker, b.Broker), strings.Compare(a.Path, b.Path)) })
	return s, nil
}
