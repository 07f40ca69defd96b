package lag

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddShareOffsets does the work of Source.Commits for the share groups among groups. ask is as for AddAssigned.
func AddShareOffsets(ctx context.Context, groups []GroupLag, ask func(context.Context, kmsg.Request) (kmsg.Response, error)) error {
	req, byName := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), map[string]*GroupLag{}
	for i := range groups {
		if g := &groups[i]; g.Share() {
			req.Groups, byName[g.Name] = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.Name}), g
		}
	}
	if len(byName) == 0 {
		return nil
	}
	resp, failure := ask(ctx, req)
	described, _ := resp.(*kmsg.DescribeShareGroupOffsetsResponse)
	if described == nil {
		return failure
	}
	for _, d := range described.Groups {
		if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
			failure = errors.Join(failure, fmt.Errorf("offsets of share group %q: %w", d.GroupID, err))
		} else if g := byName[d.GroupID]; g != nil {
			g.addShares(d.Topics)
		}
	}
	return failure
}

func (g *GroupLag) addShares(topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) {
	g.Found = true
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.StartOffset >= 0 {
				g.Add(t.Topic, p.Partition, p.StartOffset).Records = p.Lag
			}
		}
	}
}
