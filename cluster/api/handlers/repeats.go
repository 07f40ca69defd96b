package handlers

import (
	"reflect"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// A few bytes of a request can name something large, such as a group with all its members. Kafka
// returns it for every repetition of the entry, so a small request can cause a huge response. Here a
// response holds each stored object at most maxRepeats times, and further repetitions get
// INVALID_REQUEST.

const (
	maxRepeats = 4
	// maxFilterNames limits the states or types in a filter, because each is compared with every
	// listed item. There are only about ten valid names of either kind.
	maxFilterNames = 64
	// maxUnstoredResources limits the groups and client metrics subscriptions in one DescribeConfigs,
	// because any name returns a full list of configs, even if nothing is stored for it.
	maxUnstoredResources = 2_000
	// maxShareGroupIDBytes limits the group id bytes in a request for share group offsets or state,
	// counted once per partition entry. Each entry becomes a share coordinator operation, and perhaps
	// a record, that contains the id. kserver's brokers send one entry per state request.
	maxShareGroupIDBytes = 32 << 20
)

const invalidRequest = int16(protocol.InvalidRequest)

var errRepeated = protocol.Errorf(protocol.InvalidRequest, "The request has too many entries of this kind.")

// repeats counts the entries of a request by key.
type repeats[K comparable] map[K]int

// excess counts an entry and reports whether its key has occurred more than maxRepeats times.
func (n repeats[K]) excess(key K) bool {
	n[key]++
	return n[key] > maxRepeats
}

// limitRepeats removes excess entries from an authorized request. If it returns a response, the whole
// request is rejected.
func (r *Request) limitRepeats(req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.OffsetFetchRequest:
		limitOffsetFetch(r, req)
	case *kmsg.DescribeConfigsRequest:
		limitDescribeConfigs(r, req)
	case *kmsg.DescribeGroupsRequest:
		type result = kmsg.DescribeGroupsResponseGroup
		limitNames(r, &req.Groups, func(resp *kmsg.DescribeGroupsResponse) *[]result { return &resp.Groups },
			func(g *result, name string) { g.Group, g.ErrorCode = name, invalidRequest })
	case *kmsg.ConsumerGroupDescribeRequest:
		type result = kmsg.ConsumerGroupDescribeResponseGroup
		limitNames(r, &req.Groups, func(resp *kmsg.ConsumerGroupDescribeResponse) *[]result { return &resp.Groups },
			func(g *result, name string) { g.Group, g.ErrorCode = name, invalidRequest })
	case *kmsg.ShareGroupDescribeRequest:
		type result = kmsg.ShareGroupDescribeResponseGroup
		limitNames(r, &req.GroupIDs, func(resp *kmsg.ShareGroupDescribeResponse) *[]result { return &resp.Groups },
			func(g *result, name string) { g.GroupID, g.ErrorCode = name, invalidRequest })
	case *kmsg.StreamsGroupDescribeRequest:
		type result = kmsg.StreamsGroupDescribeResponseGroup
		limitNames(r, &req.Groups, func(resp *kmsg.StreamsGroupDescribeResponse) *[]result { return &resp.Groups },
			func(g *result, name string) { g.Group, g.ErrorCode = name, invalidRequest })
	case *kmsg.DescribeTransactionsRequest:
		type result = kmsg.DescribeTransactionsResponseTransactionState
		limitNames(r, &req.TransactionalIDs, func(resp *kmsg.DescribeTransactionsResponse) *[]result { return &resp.TransactionStates },
			func(s *result, id string) { s.TransactionalID, s.ErrorCode = id, invalidRequest })
	case *kmsg.DescribeShareGroupOffsetsRequest:
		if describedGroupIDBytes(req) > maxShareGroupIDBytes {
			return refused(req, protocol.InvalidRequest)
		}
		limitShareGroupOffsets(r, req)
	case *kmsg.AlterShareGroupOffsetsRequest:
		if groupIDBytes(req) > maxShareGroupIDBytes {
			return failed(req, protocol.InvalidRequest)
		}
	case *kmsg.InitializeShareGroupStateRequest, *kmsg.ReadShareGroupStateRequest, *kmsg.WriteShareGroupStateRequest,
		*kmsg.DeleteShareGroupStateRequest, *kmsg.ReadShareGroupStateSummaryRequest:
		if groupIDBytes(req) > maxShareGroupIDBytes {
			return refused(req, protocol.InvalidRequest)
		}
	case *kmsg.ListGroupsRequest:
		if max(len(req.StatesFilter), len(req.TypesFilter)) > maxFilterNames {
			return failed(req, protocol.InvalidRequest)
		}
	case *kmsg.ListTransactionsRequest:
		if len(req.StateFilters) > maxFilterNames {
			return failed(req, protocol.InvalidRequest)
		}
	}
	return nil
}

// limitNames limits a list of names. refuse fills in the result for each excess name.
func limitNames[A any, P interface {
	*A
	Default()
}, R kmsg.Response](r *Request, names *[]string, results func(R) *[]A, refuse func(P, string)) {
	seen := repeats[string]{}
	filterEntries(r, names, results, func(name *string) *A {
		if !seen.excess(*name) {
			return nil
		}
		result := P(new(A))
		result.Default()
		refuse(result, *name)
		return result
	})
}

func limitDescribeConfigs(r *Request, req *kmsg.DescribeConfigsRequest) {
	type result = kmsg.DescribeConfigsResponseResource
	type resource struct {
		kind kmsg.ConfigResourceType
		name string
	}
	seen, unstored := repeats[resource]{}, 0
	results := func(resp *kmsg.DescribeConfigsResponse) *[]result { return &resp.Resources }
	filterEntries(r, &req.Resources, results, func(e *kmsg.DescribeConfigsRequestResource) *result {
		key, tooMany := resource{e.ResourceType, e.ResourceName}, false
		switch e.ResourceType {
		case kmsg.ConfigResourceTypeBroker:
			if id, err := strconv.ParseInt(key.name, 10, 32); err == nil { // "01" is broker 1, too
				key.name = strconv.FormatInt(id, 10)
			}
		case kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigResourceTypeClientMetrics:
			unstored++
			tooMany = unstored > maxUnstoredResources
		}
		if !tooMany && !seen.excess(key) {
			return nil
		}
		return &result{
			ResourceType: e.ResourceType, ResourceName: e.ResourceName, ErrorCode: invalidRequest, ErrorMessage: &errRepeated.Message,
		}
	})
}

func describedGroupIDBytes(req *kmsg.DescribeShareGroupOffsetsRequest) (n int64) {
	for _, g := range req.Groups {
		for _, t := range g.Topics {
			n += int64(len(g.GroupID)) * int64(len(t.Partitions))
		}
	}
	return n
}

// groupIDBytes returns the length of a request's GroupID times the number of its partition entries.
func groupIDBytes(req kmsg.Request) (n int64) {
	v := reflect.ValueOf(req).Elem()
	id, topics := v.FieldByName("GroupID"), v.FieldByName("Topics")
	for i := range topics.Len() {
		n += int64(id.Len()) * int64(topics.Index(i).FieldByName("Partitions").Len())
	}
	return n
}

// limitShareGroupOffsets limits the entries that ask for all topics of a group.
func limitShareGroupOffsets(r *Request, req *kmsg.DescribeShareGroupOffsetsRequest) {
	type result = kmsg.DescribeShareGroupOffsetsResponseGroup
	seen := repeats[string]{}
	results := func(resp *kmsg.DescribeShareGroupOffsetsResponse) *[]result { return &resp.Groups }
	filterEntries(r, &req.Groups, results, func(g *kmsg.DescribeShareGroupOffsetsRequestGroup) *result {
		if g.Topics != nil || !seen.excess(g.GroupID) {
			return nil
		}
		return &result{GroupID: g.GroupID, ErrorCode: invalidRequest}
	})
}

// limitOffsetFetch limits the entries that ask for all topics of a group, and the copies of an
// offset's metadata. These copies share memory until the response is encoded.
func limitOffsetFetch(r *Request, req *kmsg.OffsetFetchRequest) {
	type result = kmsg.OffsetFetchResponseGroup
	seen := repeats[string]{}
	results := func(resp *kmsg.OffsetFetchResponse) *[]result { return &resp.Groups }
	filterEntries(r, &req.Groups, results, func(g *kmsg.OffsetFetchRequestGroup) *result {
		if g.Topics != nil || !seen.excess(g.Group) {
			return nil
		}
		return &result{Group: g.Group, ErrorCode: invalidRequest}
	})
	r.editResponse(func(resp kmsg.Response) { limitOffsetMetadata(resp.(*kmsg.OffsetFetchResponse)) })
}

func limitOffsetMetadata(resp *kmsg.OffsetFetchResponse) {
	type offset struct {
		group, topic string
		partition    int32
	}
	seen := repeats[offset]{}
	limit := func(group, topic string, p *kmsg.OffsetFetchResponseGroupTopicPartition) {
		if p.Metadata != nil && *p.Metadata != "" && seen.excess(offset{group, topic, p.Partition}) {
			*p = noOffset(p.Partition, protocol.InvalidRequest)
		}
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			limit("", t.Topic, (*kmsg.OffsetFetchResponseGroupTopicPartition)(&t.Partitions[i]))
		}
	}
	for _, g := range resp.Groups {
		for _, t := range g.Topics {
			for i := range t.Partitions {
				limit(g.Group, t.Topic, &t.Partitions[i])
			}
		}
	}
}
