package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client"
)

// logDirLine is a log directory of a broker; sizes are in bytes, -1 if unknown.
type logDirLine struct {
	Broker     int32  `json:"broker"`
	Dir        string `json:"dir"`
	Error      string `json:"error,omitempty"`
	Full       bool   `json:"full"`     // the directory rejects writes
	Stalled    bool   `json:"stalled"`  // its disk hangs, or did so recently
	Cordoned   bool   `json:"cordoned"` // the directory gets no new replicas
	Partitions int    `json:"partitions"`
	MovingIn   int    `json:"moving_in"` // replicas that are moving into it; Size includes their copies
	Size       int64  `json:"size"`
	VolumeSize int64  `json:"volume_size"`
	VolumeFree int64  `json:"volume_free"`
}

func newLogDirLine(broker int32, d *kmsg.DescribeLogDirsResponseDir) logDirLine {
	line := logDirLine{Broker: broker, Dir: d.Dir, Cordoned: d.IsCordoned, VolumeSize: d.TotalBytes, VolumeFree: d.UsableBytes}
	err := kerr.ErrorForCode(d.ErrorCode)
	if err != nil {
		line.Error = err.Error()
	}
	line.Full = isFull(kadm.DescribedLogDir{Err: err, TotalBytes: d.TotalBytes, UsableBytes: d.UsableBytes})
	line.Stalled = client.DirStalled(d)
	for _, t := range d.Topics {
		for _, p := range t.Partitions {
			if line.Size += p.Size; p.IsFuture {
				line.MovingIn++
			} else {
				line.Partitions++
			}
		}
	}
	return line
}

func (d *logDirLine) health() string {
	state := cmp.Or(d.Error, "ok")
	if d.Full {
		state = "full"
	}
	if d.Stalled {
		state = "stalled"
	}
	if d.Cordoned {
		state += ", cordoned"
	}
	if d.MovingIn > 0 {
		state += fmt.Sprintf(", %d moving in", d.MovingIn)
	}
	return state
}

func newLogDirsCommand(c *connection) *cobra.Command {
	cmd := parent(&cobra.Command{
		Use:   "log-dirs",
		Short: "Show the brokers' log directories, and move replicas between them",
	})
	cmd.AddCommand(newDirMoveCommand(c), newDirBalanceCommand(c), newDirEmptyCommand(c), newDirCancelCommand(c))
	cmd.RunE = c.admin(nil, func(ctx context.Context, s *session, _ []string) error {
		if err := s.cluster.need(ctx, "describing log directories", kmsg.DescribeLogDirs); err != nil {
			return err
		}
		list := []logDirLine{}
		for _, shard := range s.cluster.cl.RequestSharded(ctx, kmsg.NewPtrDescribeLogDirsRequest()) { // kadm drops the tags
			if shard.Err != nil {
				return shard.Err
			}
			resp := shard.Resp.(*kmsg.DescribeLogDirsResponse)
			if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
				return err
			}
			for i := range resp.Dirs {
				list = append(list, newLogDirLine(shard.Meta.NodeID, &resp.Dirs[i]))
			}
		}
		slices.SortFunc(list, func(a, b logDirLine) int {
			return cmp.Or(cmp.Compare(a.Broker, b.Broker), strings.Compare(a.Dir, b.Dir))
		})
		return s.out.show(list, func(w io.Writer) error {
			rows := make([][]string, len(list))
			for i, d := range list {
				rows[i] = []string{
					fmt.Sprint(d.Broker), d.Dir, fmt.Sprint(d.Partitions), byteSize(d.Size), byteSize(d.VolumeSize), byteSize(d.VolumeFree), d.health(),
				}
			}
			return Table(w, "BROKER DIRECTORY PARTITIONS SIZE VOLUME FREE HEALTH", rows)
		})
	})
	return cmd
}

// byteSize formats a size with a unit, or as "" if it is unknown.
func byteSize(n int64) string {
	if n < 0 {
		return ""
	}
	return humanize.IBytes(uint64(n))
}

// isFull reports whether a log directory rejects writes because its disk is full.
func isFull(d kadm.DescribedLogDir) bool {
	return d.Err == nil && d.UsableBytes == 0 && d.TotalBytes > 0
}

// logDirs asks each broker for its log directories, with the replicas of the given partitions. It
// omits brokers that do not respond.
func (cc *clusterClient) logDirs(ctx context.Context, partitions kadm.TopicsSet) []kadm.DescribedLogDir {
	m, err := cc.adm.BrokerMetadata(ctx)
	if err != nil {
		return nil
	}
	answers := make(kadm.DescribedAllLogDirs, len(m.Brokers))
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, b := range m.Brokers {
		wg.Go(func() {
			dirs, err := cc.adm.DescribeBrokerLogDirs(ctx, b.NodeID, partitions)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			answers[b.NodeID] = dirs
		})
	}
	wg.Wait()
	return answers.Sorted()
}

// onFullDisks counts the partitions of each topic that have a replica on a full disk.
func (cc *clusterClient) onFullDisks(ctx context.Context) map[string]int {
	noPartitions := kadm.TopicsSet{"": nil} // an empty set means all partitions, which is slow in a large cluster
	brief, cancel := cc.optional(ctx)
	defer cancel()
	if !slices.ContainsFunc(cc.logDirs(brief, noPartitions), isFull) {
		return nil
	}
	found := make(map[partitionID]bool)
	count := make(map[string]int)
	for _, d := range cc.logDirs(ctx, nil) {
		if !isFull(d) {
			continue
		}
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if id := (partitionID{p.Topic, p.Partition}); !found[id] && !p.IsFuture {
				found[id] = true
				count[p.Topic]++
			}
		})
	}
	return count
}
