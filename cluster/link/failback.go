package link

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The way back is a link in the other direction. A topic that has had no record since the cut is a prefix of its promoted mirror,
// so it continues in place. Any other is left alone: truncating it would remove committed records.

// maxLinksBytes limits the JSON that a source can make this broker decode.
const maxLinksBytes = 2 << 20

// failback finds the local topics that can become mirrors in place.
type failback struct {
	l        *link
	promoted map[string]operations.PromotedTopic // nil until the source has been asked
	err      error
}

// adopt completes want, or says why the local topic cannot follow the source. A record that arrives between this check and the
// change of the metadata is found when the leader compares its last batch.
func (f *failback) adopt(t *serial.Task, local *metadata.Topic, want *metadata.MirrorTopic) error {
	if f.l.m.image().Mirror(local).Link == f.l.ID { // another broker was faster
		return nil
	}
	if f.promoted == nil && f.l.Settings.Failback {
		f.promoted = map[string]operations.PromotedTopic{}
		f.err = f.askSource(t)
	}
	theirs := f.promoted[local.Name]
	switch {
	case f.err != nil:
		return f.err
	case theirs.SourceID != local.ID.String() || len(local.Partitions) > len(theirs.Cuts):
		return errLocalTopic
	case theirs.Late: // following its start would delete the older records
		return errors.New("only the local topic has the records before the first link's --start-time: keep it with --exclude-topics")
	}
	for i, p := range local.Partitions {
		resp, err := f.l.m.askBroker(t, p.Leader, &NodeRequest{Ends: []operations.Partition{{Topic: local.Name, Index: int32(i)}}})
		switch {
		case err != nil:
			return err
		case resp.Ends[0] == operations.Unknown:
			return fmt.Errorf("partition %d of the local topic has an open transaction or no leader", i)
		case resp.Ends[0] > theirs.Cuts[i]:
			return fmt.Errorf("partition %d of the local topic has the offsets %d to %d, which the source never copied: "+
				"save what lies past the cuts, and delete the local topic for a new copy", i, theirs.Cuts[i], resp.Ends[0]-1)
		}
	}
	want.Adopt, want.CurrentMs = local.ID, theirs.StoppedMs
	return nil
}

func (f *failback) askSource(t *serial.Task) error {
	links, err := f.l.source.describeLinks(t, operations.DescribeLinks{PromotedFrom: f.l.m.image().ClusterID})
	if errors.Is(err, peer.ErrUnsupported) {
		return errors.New("this cluster has a topic of that name, and --failback needs a kserver cluster as the source")
	}
	for i := 0; err == nil && i < len(links.Promoted); i++ {
		f.promoted[links.Promoted[i].Topic] = links.Promoted[i]
	}
	return err
}

// describeLinks fails with peer.ErrUnsupported unless the source is kserver.
func (s *source) describeLinks(t *serial.Task, what operations.DescribeLinks) (*operations.Links, error) {
	arguments, _ := json.Marshal(what) // plain values always encode
	resp, err := askAny[*protocol.DescribeLinksResponse](t, s, "metadata", func() kmsg.Request {
		return &protocol.DescribeLinksRequest{Arguments: arguments}
	})
	switch {
	case err != nil:
		return nil, err
	case resp.ErrorCode != 0:
		return nil, refusal(resp.ErrorCode, "Describe on the cluster")
	case len(resp.Result) > maxLinksBytes:
		return nil, stopf("the source has too many mirrors or promoted topics")
	}
	return resultOf[operations.Links](resp)
}

// promotedFrom is the source's part.
func promotedFrom(image *metadata.MetadataImage, clusterID string) (topics []operations.PromotedTopic) {
	for t := range image.Topics() {
		if m := image.Mirror(t); m.State == operations.MirrorPromoted && m.SourceCluster == clusterID {
			promoted := operations.PromotedTopic{Topic: t.Name, SourceID: m.SourceID.String(), StoppedMs: m.StoppedMs, Late: m.StartMs != 0}
			for _, cut := range image.Cuts(t) {
				promoted.Cuts = append(promoted.Cuts, cut.Offset)
			}
			topics = append(topics, promoted)
		}
	}
	return topics
}

// localEnds is a leader's part; see NodeResponse.Ends.
func (m *Manager) localEnds(t *serial.Task, partitions []operations.Partition) (ends []int64) {
	for _, name := range partitions {
		end := int64(operations.Unknown)
		if p, err := m.cfg.Replicas.Partition(name.Topic, name.Index); err == nil {
			end = serial.Within(t, reportTimeout, end, func(done func(int64)) {
				m.disk(p.Log().Dir()).Post(func() {
					found, _ := p.ListOffset(protocol.LatestTimestamp, replica.AnyEpoch, replica.ReadLogEnd) // -1 after an error
					if p.Log().FirstOpenTxnOffset() != math.MaxInt64 {
						found.Offset = operations.Unknown
					}
					done(found.Offset)
				})
			})
		}
		ends = append(ends, end)
	}
	return ends
}
