package client

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/lag"
	"kserver/protocol"
)

// metadataAge is the maximum age of cached metadata. After a leader change one round may fail; a later
// round uses the new leader.
const metadataAge = 5 * time.Second

// lagSource implements lag.Source. Its methods Extents and Times come from lag.Leaders.
type lagSource struct {
	lag.Leaders
	cl    *kgo.Client
	admin *kadm.Client
}

// NewLagSource returns a lag.Source that queries any Kafka cluster through cl. It does not close cl.
func NewLagSource(cl *kgo.Client) lag.Source {
	return lagSource{lag.Leaders{Cluster: lagCluster{cl}}, cl, kadm.NewClient(cl)}
}

// Commits implements lag.Source.
func (s lagSource) Commits(ctx context.Context, groups []lag.GroupLag) error {
	byName := make(map[string]*lag.GroupLag, len(groups))
	for i := range groups {
		if !groups[i].Share() {
			byName[groups[i].Name] = &groups[i]
		}
	}
	var errs []error
	for name, resp := range s.admin.FetchManyOffsets(ctx, slices.Collect(maps.Keys(byName))...) {
		if resp.Err != nil {
			errs = append(errs, fmt.Errorf("offsets of group %q: %w", name, resp.Err))
		} else if g := byName[name]; g != nil {
			g.Found = true
			resp.Fetched.Each(func(o kadm.OffsetResponse) {
				if o.Err == nil && o.At >= 0 {
					g.Add(o.Topic, o.Partition, o.At)
				}
			})
		}
	}
	return errors.Join(errors.Join(errs...), lag.AddAssigned(ctx, groups, s.describe), lag.AddShareOffsets(ctx, groups, s.describe))
}

// describe sends a request of package lag. kgo finds the coordinators, except for streams groups.
func (s lagSource) describe(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	streams, ok := req.(*kmsg.StreamsGroupDescribeRequest)
	if !ok {
		return s.cl.Request(ctx, req)
	}
	coordinator := s.admin.FindGroupCoordinators(ctx, streams.Groups...)[streams.Groups[0]]
	if coordinator.Err != nil {
		return nil, coordinator.Err
	}
	return s.Cluster.Send(ctx, coordinator.NodeID, req)
}

// lagCluster implements lag.Cluster.
type lagCluster struct{ cl *kgo.Client }

// Topics implements lag.Cluster.
func (c lagCluster) Topics(ctx context.Context, names []string) (map[string]lag.Topic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = make([]kmsg.MetadataRequestTopic, 0, len(names))
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	resp, err := c.cl.RequestCachedMetadata(ctx, req, metadataAge)
	if err != nil {
		return nil, err
	}
	topics := make(map[string]lag.Topic, len(resp.Topics))
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.Topic == nil || kerr.ErrorForCode(t.ErrorCode) != nil {
			continue // for example a deleted topic, for which a group may still have offsets
		}
		leaders := make(map[int32]int32, len(t.Partitions))
		for j := range t.Partitions {
			if p := &t.Partitions[j]; p.Leader >= 0 {
				leaders[p.Partition] = p.Leader
			}
		}
		topics[*t.Topic] = lag.Topic{ID: t.TopicID, Leaders: leaders}
	}
	return topics, nil
}

// Send implements lag.Cluster.
func (c lagCluster) Send(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	return c.cl.Broker(int(broker)).RetriableRequest(ctx, req)
}

// offsetsByName is an OffsetFetch in the last version that names its topics.
type offsetsByName struct{ *kmsg.OffsetFetchRequest }

// MaxVersion implements kmsg.Request.
func (offsetsByName) MaxVersion() int16 { return 9 }

// Unmoved asks a group's coordinator for how long the group has had each of its offsets. Only kserver says that.
func Unmoved(ctx context.Context, coordinator kmsg.Requestor, group string) (map[lag.Position]time.Duration, error) {
	asked := kmsg.NewOffsetFetchRequestGroup()
	asked.Group = group
	asked.UnknownTags.Set(protocol.TagUnmoved, nil)
	resp, err := coordinator.Request(ctx, offsetsByName{&kmsg.OffsetFetchRequest{Group: group, Groups: []kmsg.OffsetFetchRequestGroup{asked}}})
	if err != nil {
		return nil, err
	}
	ages := make(map[lag.Position]time.Duration)
	for _, g := range resp.(*kmsg.OffsetFetchResponse).Groups {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if ms, _ := protocol.Tag(&p.UnknownTags, protocol.TagUnmoved); len(ms) == 8 {
					at := lag.Position{TopicPartition: lag.TopicPartition{Topic: t.Topic, Partition: p.Partition}, Offset: p.Offset}
					ages[at] = time.Duration(binary.BigEndian.Uint64(ms)) * time.Millisecond
				}
			}
		}
	}
	return ages, nil
}
