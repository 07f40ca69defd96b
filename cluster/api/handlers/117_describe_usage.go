package handlers

import (
	"encoding/json"
	"slices"

	"kserver/protocol"
	"kserver/protocol/operations"
	"kserver/security/acl"
)

// usageMemory estimates the bytes that a response to DescribeUsage needs.
const usageMemory = 1 << 20

// DescribeUsage (key 117), version 0. Kafka has no such request.
//
// Returns one view of the operations.Usage of this broker. Topics that the client may not describe are not named.
func handle117DescribeUsage(b *Broker, r *Request) {
	var req protocol.DescribeUsageRequest
	if !r.Decode(&req) {
		return
	}
	var what operations.DescribeUsage
	if err := decodeArguments(req.Arguments, &what); err != nil {
		r.refuseUsage(err)
		return
	}
	if r.visibleUsageTopic(what.Topic) != what.Topic {
		r.refuseUsage(errRefusedTopic)
		return
	}
	if b.Usage == nil || b.Load == nil {
		r.replyUsage(operations.Usage{})
		return
	}
	r.ChargeMemory(usageMemory)
	switch load := b.Load(); what.View {
	case operations.ViewClients:
		b.Usage(func(rows []operations.UsageRow) { r.replyUsage(operations.Usage{Rows: rows}) })
	case operations.ViewBrokers:
		b.Usage(func(rows []operations.UsageRow) {
			rows = slices.DeleteFunc(rows, func(row operations.UsageRow) bool { return row.Topic != "" || row.Throttled == 0 })
			r.replyUsage(operations.Usage{Rows: rows, Brokers: load.Brokers})
		})
	case operations.ViewBatches:
		b.Usage(func(rows []operations.UsageRow) {
			rows = slices.DeleteFunc(rows, func(row operations.UsageRow) bool { return row.Batches.Count == 0 })
			r.replyUsage(operations.Usage{Rows: rows})
		})
	case operations.ViewPartitions:
		r.replyUsage(operations.Usage{Brokers: load.Brokers, Partitions: namePartitions(load.Partitions, what.Topic, r.visibleUsageTopic)})
	case operations.ViewPast:
		r.replyUsage(operations.Usage{Past: load.Past, PastSince: load.PastSince})
	default:
		r.refuseUsage(protocol.Errorf(protocol.InvalidRequest, "Invalid arguments: unknown view."))
	}
}

func (r *Request) refuseUsage(err *protocol.Error) {
	resp := &protocol.DescribeUsageResponse{}
	resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
	r.Reply(resp)
}

func (r *Request) replyUsage(u operations.Usage) {
	for i := range u.Rows {
		row := &u.Rows[i]
		row.Client, _ = acl.SplitOrigin(row.Client) // as quotas see it
		row.Topic = r.visibleUsageTopic(row.Topic)
	}
	result, err := json.Marshal(u)
	if err != nil {
		panic(err)
	}
	r.Reply(&protocol.DescribeUsageResponse{Result: result})
}

// namePartitions returns the first visible partitions of a topic, or of all topics if it is "", and sums of the rest.
func namePartitions(all []operations.PartitionLoad, topic string, visible func(string) string) (named []operations.PartitionLoad) {
	hidden := operations.PartitionLoad{Topic: operations.UsageHidden, Partition: -1}
	others := operations.PartitionLoad{Topic: operations.UsageOthers, Partition: -1}
	for _, p := range all {
		switch {
		case topic != "" && p.Topic != topic:
		case len(named) == operations.MaxPartitionLoads:
			others.Broker, others.Traffic = p.Broker, others.Plus(p.Traffic)
		case visible(p.Topic) != p.Topic:
			hidden.Broker, hidden.Traffic = p.Broker, hidden.Plus(p.Traffic)
		default:
			named = append(named, p)
		}
	}
	return slices.DeleteFunc(append(named, hidden, others), func(p operations.PartitionLoad) bool { return p.Bytes() == 0 })
}
