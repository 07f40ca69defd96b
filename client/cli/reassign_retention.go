package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/retention"
)

// shorterRetention returns a finding for each topic that moves to a broker whose defaults would delete records that its leader
// keeps. Once no node runs Kafka, the cluster prevents that itself.
func (cc *clusterClient) shorterRetention(ctx context.Context, l *layout, moves []move) (risks []string) {
	if l.hasStates {
		return nil
	}
	type transfer struct {
		topic    string
		from, to int32
	}
	var transfers []transfer
	topics := map[int32][]string{}
	for _, m := range moves {
		leader := l.detail(m.topicPartition).Leader
		for _, id := range without(m.to, m.from) {
			if l.runs(leader) && l.runs(id) { // the others have their own findings
				transfers = append(transfers, transfer{m.topic, leader, id})
				topics[leader], topics[id] = append(topics[leader], m.topic), append(topics[id], m.topic)
			}
		}
	}
	limits := map[int32]map[string]retention.Limits{}
	for _, id := range slices.Sorted(maps.Keys(topics)) {
		var err error
		if limits[id], err = cc.retentionOn(ctx, id, slices.Compact(slices.Sorted(slices.Values(topics[id])))); err != nil {
			return []string{fmt.Sprintf("the retention of the topics on broker %d is unknown: %v", id, err)}
		}
	}
	for _, t := range transfers {
		if lowered := retention.Lowered(limits[t.from][t.topic], limits[t.to][t.topic]); lowered != retention.All {
			risks = append(risks, fmt.Sprintf("topic %s: broker %d would delete %s, which broker %d keeps; give both the same settings",
				t.topic, t.to, lowered.Removes(), t.from))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(risks)))
}

// retentionOn returns what topics keep on one broker, with its defaults.
func (cc *clusterClient) retentionOn(ctx context.Context, broker int32, topics []string) (map[string]retention.Limits, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: retention.Keys,
		})
	}
	resp, err := req.RequestWith(ctx, cc.cl.Broker(int(broker)))
	if err != nil {
		return nil, err
	}
	limits := map[string]retention.Limits{}
	for _, r := range resp.Resources {
		values := map[string]string{}
		for _, c := range r.Configs {
			values[c.Name] = *cmp.Or(c.Value, new(""))
		}
		limits[r.ResourceName], err = retention.Of(values), cmp.Or(err, kerr.ErrorForCode(r.ErrorCode))
	}
	return limits, err
}
