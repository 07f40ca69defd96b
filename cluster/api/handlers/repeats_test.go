package handlers

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/cluster/replica/session"
	"kserver/protocol"
	"kserver/security/acl"
)

// A handler looks up a repeated entry a few times at most, and every entry still gets a result.
func TestRepeatedEntriesAreLimited(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Configs.Authorizer = nil
	const n = 100
	groups := slices.Repeat([]string{"repeated"}, n)
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "repeated"}
	for _, req := range []kmsg.Request{
		&kmsg.OffsetFetchRequest{Version: 8, Groups: slices.Repeat([]kmsg.OffsetFetchRequestGroup{{Group: "repeated"}}, n)},
		&kmsg.DescribeGroupsRequest{Version: 5, Groups: groups},
		&kmsg.DescribeConfigsRequest{Version: 4, Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{resource}, n)},
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: groups},
		&kmsg.ConsumerGroupDescribeRequest{Groups: groups},
		&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: groups},
		&kmsg.StreamsGroupDescribeRequest{Groups: groups},
		&kmsg.DescribeShareGroupOffsetsRequest{
			Groups: slices.Repeat([]kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "repeated"}}, n),
		},
	} {
		received := 0
		resp := authorized[kmsg.Response](t, b, req, req.GetVersion(), spy(func(got kmsg.Request) {
			received = strings.Count(string(got.AppendTo(nil)), "repeated")
		}))
		if refused := strings.Count(string(resp.AppendTo(nil)), "repeated"); received < 2 || received > 4 || received+refused != n {
			t.Errorf("%T: the handler received %d entries, and %d were refused", req, received, refused)
		}
	}
}

// The share coordinator gets a request of its own, with the group id, for each partition entry.
func TestShareGroupIDIsNotMultiplied(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Configs.Authorizer = nil
	const n = 10_000
	for id, want := range map[string]bool{"g": true, strings.Repeat("g", 4096): false} {
		described := kmsg.DescribeShareGroupOffsetsRequestGroup{
			GroupID: id, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "open", Partitions: make([]int32, n/2)}},
		}
		altered := kmsg.AlterShareGroupOffsetsRequestTopic{
			Topic: "open", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, n),
		}
		for _, req := range []kmsg.Request{
			&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{described, described}},
			&kmsg.AlterShareGroupOffsetsRequest{GroupID: id, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{altered}},
		} {
			handled, code := false, int16(0)
			switch resp := authorized[kmsg.Response](t, b, req, 0, spy(func(kmsg.Request) { handled = true })).(type) {
			case *kmsg.DescribeShareGroupOffsetsResponse:
				for _, g := range resp.Groups {
					code = g.ErrorCode
				}
			case *kmsg.AlterShareGroupOffsetsResponse:
				code = resp.ErrorCode
			}
			if handled != want || !want && code != invalidRequest {
				t.Errorf("%T with an id of %d bytes: handled %v, code %d", req, len(id), handled, code)
			}
		}
	}
}

func TestOffsetMetadataIsNotMultiplied(t *testing.T) {
	b, _, _ := guardedBroker(t)
	partitions := slices.Repeat([]kmsg.OffsetFetchResponseGroupTopicPartition{{Metadata: new(strings.Repeat("m", 4096))}}, 100)
	req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{{Group: "g"}}}
	resp := authorized[*kmsg.OffsetFetchResponse](t, b, req, 8, func(_ *Broker, r *Request) {
		if r.Decode(new(kmsg.OffsetFetchRequest)) {
			topics := []kmsg.OffsetFetchResponseGroupTopic{{Topic: "open", Partitions: partitions}}
			r.Reply(&kmsg.OffsetFetchResponse{Groups: []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: topics}}})
		}
	})
	if size := len(resp.AppendTo(nil)); size > 5*4096 {
		t.Errorf("the response has %d bytes", size)
	}
}

func TestDescribeProducersTellsALongNameOnce(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Configs.Authorizer = nil
	topic := kmsg.DescribeProducersRequestTopic{Topic: strings.Repeat("t", 30_000), Partitions: make([]int32, 100)}
	for i := range topic.Partitions {
		topic.Partitions[i] = int32(i)
	}
	resp := authorized[kmsg.Response](t, b, &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{topic}}, 0, nil)
	if size := len(resp.AppendTo(nil)); size > 100_000 {
		t.Errorf("the response has %d bytes", size)
	}
}

func TestLongFiltersAreRefused(t *testing.T) {
	b, _, _ := guardedBroker(t)
	var states []string
	for i := range 1000 {
		states = append(states, fmt.Sprint(i))
	}
	for _, req := range []kmsg.Request{
		&kmsg.ListGroupsRequest{Version: 5, StatesFilter: states}, &kmsg.ListGroupsRequest{Version: 5, TypesFilter: states},
		&kmsg.ListTransactionsRequest{StateFilters: states},
	} {
		authorized[kmsg.Response](t, b, req, req.GetVersion(), spy(func(kmsg.Request) { t.Errorf("the handler received the %T", req) }))
	}
}

func TestNoFetchSessionWithoutPermission(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Replicas, b.Sessions = replica.NewManager(replica.Config{Image: b.Image}), session.NewCache(session.Config{Slots: 10, Now: time.Now})
	fetch := func(replicaID int32, topic string) *kmsg.FetchResponse {
		req := kmsg.NewPtrFetchRequest()
		req.ReplicaID, req.SessionEpoch = replicaID, 0
		req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{}}}}
		return authorized[*kmsg.FetchResponse](t, b, req, 12, nil)
	}
	for _, resp := range []*kmsg.FetchResponse{fetch(7, "open"), fetch(-1, "secret")} {
		if code := protocol.ErrorCode(resp.Topics[0].Partitions[0].ErrorCode); code != refusedTopic || b.Sessions.Len() != 0 {
			t.Errorf("%v, and %d sessions", code, b.Sessions.Len())
		}
	}
	if fetch(-1, "open").SessionID == 0 {
		t.Error("no session for a consumer with Read")
	}
	b.Configs.Authorizer.SuperUsers = []acl.Principal{{Type: protocol.Anonymous.Type, Name: protocol.Anonymous.Name}}
	if fetch(7, "secret").SessionID == 0 {
		t.Error("no session for a follower with ClusterAction")
	}
}

func TestAuthorizingATopologyIsLinear(t *testing.T) {
	b, _, _ := guardedBroker(t)
	const n = 5000
	topology := &kmsg.StreamsGroupDescribeResponseGroupTopology{
		Subtopologies: slices.Repeat([]kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{{SourceTopics: []string{"open"}}}, n),
	}
	topology.Subtopologies[n-1].SourceTopics = []string{"secret"}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{"g"}}
	resp := authorized[*kmsg.StreamsGroupDescribeResponse](t, b, req, 0, func(_ *Broker, r *Request) {
		if r.Decode(new(kmsg.StreamsGroupDescribeRequest)) {
			r.Reply(&kmsg.StreamsGroupDescribeResponse{Groups: []kmsg.StreamsGroupDescribeResponseGroup{{Group: "g", Topology: topology}}})
		}
	})
	runtime.ReadMemStats(&after)
	if code := protocol.ErrorCode(resp.Groups[0].ErrorCode); code != refusedTopic {
		t.Error(code)
	}
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 2000*n {
		t.Errorf("%d subtopologies took %d bytes", n, bytes)
	}
}

// The share coordinator makes a key, and perhaps a record, with the group id for each partition entry.
func TestShareStateGroupIDIsNotMultiplied(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Configs.Authorizer = nil
	for key := int16(83); key <= 87; key++ {
		for _, c := range []struct {
			idBytes, partitions int
			want                bool
		}{{1, 10_000, true}, {32_767, 1, true}, {4096, 10_000, false}} {
			req := kmsg.RequestForKey(key)
			v := reflect.ValueOf(req).Elem()
			v.FieldByName("GroupID").SetString(strings.Repeat("g", c.idBytes))
			topics := v.FieldByName("Topics")
			topics.Set(reflect.MakeSlice(topics.Type(), 1, 1))
			partitions := topics.Index(0).FieldByName("Partitions")
			partitions.Set(reflect.MakeSlice(partitions.Type(), c.partitions, c.partitions))
			handled := false
			resp := authorized[kmsg.Response](t, b, req, 0, spy(func(kmsg.Request) { handled = true }))
			if handled != c.want {
				t.Errorf("%T, %+v: handled %v", req, c, handled)
			} else if !handled {
				first := reflect.ValueOf(resp).Elem().FieldByName("Topics").Index(0).FieldByName("Partitions").Index(0)
				if code := first.FieldByName("ErrorCode").Int(); code != int64(invalidRequest) {
					t.Errorf("%T: code %d", req, code)
				}
			}
		}
	}
}
