package link

import (
	"cmp"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/peer"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// Kafka stores a share group's start offset before it applies an acknowledgement, so the one that it reports lacks the last of them:
// after 30 jobs that were acknowledged at once, it is still 0. The lag counts those jobs as done, but does not say which they are.
// Only a lag of 0 proves more: all records are done that the partition had before.

// startsAtEarliest ends the notice about a share group whose start offsets are not copied.
const startsAtEarliest = ", so this share group starts here at the earliest record, unless you set its offsets or share.auto.offset.reset"

// shareProgress is what the source reports about one partition. lag is -1 before Kafka 4.2.
type shareProgress struct{ start, lag int64 }

// fetchShareStarts is fetchOffsets for a share group.
func (s *source) fetchShareStarts(t *serial.Task, g *sourceGroup, topics map[string]*mirror) (code int16, _ error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: g.name}}}
	resp, err := ask[*kmsg.DescribeShareGroupOffsetsResponse](t, s, channel{g.broker, groupsClass}, req)
	switch {
	case errors.Is(err, peer.ErrUnsupported):
		g.untold = true
		return 0, nil
	case err != nil || len(resp.Groups) != 1:
		return 0, cmp.Or(err, errOmitted)
	case protocol.ErrorCode(resp.Groups[0].ErrorCode) == protocol.UnsupportedVersion:
		g.untold = true
		return 0, nil
	}
	g.progress = map[operations.Partition]shareProgress{}
	code, g.committed = resp.Groups[0].ErrorCode, len(resp.Groups[0].Topics) > 0
	for _, topic := range resp.Groups[0].Topics {
		for i := 0; i < len(topic.Partitions) && topics[topic.Topic] != nil; i++ {
			p := &topic.Partitions[i]
			code = cmp.Or(code, p.ErrorCode)
			if p.StartOffset >= 0 && p.Partition >= 0 {
				g.offsets = append(g.offsets, group.CopiedOffset{Topic: topic.Topic, Partition: p.Partition, Offset: p.StartOffset})
				g.progress[operations.Partition{Topic: topic.Topic, Index: p.Partition}] = shareProgress{p.StartOffset, p.Lag}
			}
		}
	}
	return code, nil
}

// passFinished moves the start offsets of the partitions without lag to the ends that they had before the offsets were read.
func (g *sourceGroup) passFinished(before offsets) {
	for i, o := range g.offsets {
		key := operations.Partition{Topic: o.Topic, Index: o.Partition}
		if end, err := before.get(key); err == nil && g.progress[key].lag == 0 {
			g.offsets[i].Offset = max(o.Offset, end)
		}
	}
}

// withProgress returns the offsets of a group with group.CopiedOffset.Share, given the ends that the source had afterwards.
func (g *sourceGroup) withProgress(after offsets) []group.CopiedOffset {
	if !g.share {
		return g.offsets
	}
	all := slices.Clone(g.offsets)
	for i, o := range all {
		key := operations.Partition{Topic: o.Topic, Index: o.Partition}
		p := g.progress[key]
		if end, err := after.get(key); err == nil && p.lag >= 0 {
			all[i].Share = group.ShareReport{Start: p.start, Done: end - p.lag - p.start}
		}
	}
	return all
}
