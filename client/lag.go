package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/lag"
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
func (s lagSource) Commits(ctx context.Context, groups []lag.Group) (map[string]map[lag.TopicPartition]lag.Commit, error) {
	commits := make(map[string]map[lag.TopicPartition]lag.Commit, len(groups))
	var names, shares []string
	for _, g := range groups {
		if g.Share() {
			shares = append(shares, g.Name)
		} else {
			names = append(names, g.Name)
		}
	}
	var errs []error
	for name, resp := range s.admin.FetchManyOffsets(ctx, names...) {
		if resp.Err != nil {
			errs = append(errs, fmt.Errorf("offsets of group %q: %w", name, resp.Err))
			continue
		}
		partitions := make(map[lag.TopicPartition]lag.Commit)
		resp.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.At >= 0 {
				partitions[lag.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = lag.Commit{Offset: o.At, Records: lag.Unknown}
			}
		})
		commits[name] = partitions
	}
	errs = append(errs, lag.AddAssigned(ctx, groups, commits, s.describe))
	if len(shares) == 0 {
		return commits, errors.Join(errs...)
	}
	described, err := s.admin.DescribeShareGroupOffsets(ctx, shares...)
	errs = append(errs, err)
	for name, resp := range described {
		if resp.Err != nil {
			errs = append(errs, fmt.Errorf("offsets of share group %q: %w", name, resp.Err))
			continue
		}
		partitions := make(map[lag.TopicPartition]lag.Commit)
		for topic, offsets := range resp.Offsets {
			for partition, o := range offsets {
				if o.Err == nil && o.StartOffset >= 0 {
					partitions[lag.TopicPartition{Topic: topic, Partition: partition}] = lag.Commit{Offset: o.StartOffset, Records: o.Lag}
				}
			}
		}
		commits[name] = partitions
	}
	return commits, errors.Join(errs...)
}

// describe sends a request of lag.AddAssigned. kgo finds the coordinators, except for streams groups.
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
