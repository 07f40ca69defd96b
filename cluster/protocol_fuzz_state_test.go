//go:build e2e

package cluster

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/protocol"
)

// stateFact names one thing that a node knows.
type stateFact struct {
	kind     string // "topic", "log", "group", "transaction", "token", "producer ids" or "cluster"
	name     string // of the resource, or of a token's requester
	what     string
	volatile bool // a restart may change it
}

// nodeState is everything that a node knows, as text.
type nodeState map[stateFact]string

// changes describes the facts that differ in after, except for those that may change.
func (s nodeState) changes(after nodeState, mayChange func(stateFact) bool) string {
	both := maps.Clone(s)
	maps.Copy(both, after)
	var lines []string
	for f := range both {
		if s[f] != after[f] && !mayChange(f) {
			values := fmt.Sprintf("\n    before %.1000s\n    after  %.1000s", s[f], after[f])
			lines = append(lines, fmt.Sprintf("%s %s, %.200s:%s", f.kind, abridge(f.name), f.what, values))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines[:min(len(lines), 5)], "\n")
}

// state reads the metadata and the logs, and queries the coordinators.
func (r *fuzzRound) state() nodeState {
	s := nodeState{}
	s.addMetadata(r.node.image())
	r.addLogs(s)
	r.addGroups(s)
	var ids []string
	for _, txn := range askAsAdmin[*kmsg.ListTransactionsResponse](r, &kmsg.ListTransactionsRequest{}).TransactionStates {
		ids = append(ids, txn.TransactionalID)
	}
	describe := &kmsg.DescribeTransactionsRequest{TransactionalIDs: ids}
	for _, txn := range askAsAdmin[*kmsg.DescribeTransactionsResponse](r, describe).TransactionStates {
		s[stateFact{kind: "transaction", name: txn.TransactionalID}] = dumpValue(txn)
	}
	return s
}

func (s nodeState) addMetadata(image *metadata.MetadataImage) {
	for topic := range image.Topics() {
		s[stateFact{kind: "topic", name: topic.Name, what: "id"}] = fmt.Sprint(topic.ID, len(topic.Partitions))
	}
	for _, record := range metadata.Changes(metadata.NewImage(""), image) {
		text := dumpValue(record)
		fact := stateFact{kind: "cluster", what: fmt.Sprintf("%T %s", record, text)}
		switch record := record.(type) {
		case *metadata.TopicRecord:
			continue
		case *metadata.PartitionRecord:
			topic, _ := image.TopicByID(record.TopicID)
			s[stateFact{kind: "topic", name: topic.Name, what: fmt.Sprint("replicas ", record.Index)}] = fmt.Sprint(record.Replicas)
			fact = stateFact{"topic", topic.Name, fmt.Sprint("partition ", record.Index), true}
		case *metadata.ConfigRecord:
			kinds := map[metadata.ResourceType]string{metadata.ResourceTopic: "topic", metadata.ResourceGroup: "group"}
			fact.kind, fact.name = cmp.Or(kinds[record.Resource.Type], fact.kind), record.Resource.Name
			if id, err := metadata.ParseUUID(fact.name); err == nil && record.Resource.Type == metadata.ResourceNotes {
				if topic, ok := image.TopicByID(id); ok { // such as the pins that an explicit assignment leaves
					fact.kind, fact.name = "topic", topic.Name
					fact.volatile = record.Name == "grows.to" && *record.Value == "1" // a finished task, which the next heartbeat removes
				}
			}
		case *metadata.DelegationTokenRecord:
			if record.Expires <= time.Now().UnixMilli() {
				continue // any request for a token may remove it
			}
			fact.kind, fact.name = "token", record.Requester
		case *metadata.ProducerIDsRecord:
			fact.kind, fact.volatile = "producer ids", true
		case *metadata.RegisterBrokerRecord:
			fact.volatile = true
		}
		s[fact] = text
	}
}

func (r *fuzzRound) addLogs(s nodeState) {
	fact := func(topic string, partition int32) stateFact {
		return stateFact{"log", topic, fmt.Sprint("partition ", partition), protocol.IsInternalTopic(topic)}
	}
	stable := &kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1, IsolationLevel: 1}
	for topic := range r.node.image().Topics() {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic.Name}
		for i := range topic.Partitions {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32(i), Timestamp: -1})
		}
		stable.Topics = append(stable.Topics, t)
	}
	for _, t := range askAsAdmin[*kmsg.ListOffsetsResponse](r, stable).Topics {
		for _, p := range t.Partitions {
			if log, ok := r.node.logs.Log(engine.TopicPartition{Topic: t.Topic, Partition: p.Partition}); ok && p.ErrorCode == 0 {
				s[fact(t.Topic, p.Partition)] = fmt.Sprintf("from %d to %d, stable %d", log.LogStartOffset(), log.LogEndOffset(), p.Offset)
			}
		}
	}
}

func (r *fuzzRound) addGroups(s nodeState) {
	list := askAsAdmin[*kmsg.ListGroupsResponse](r, &kmsg.ListGroupsRequest{Version: 5})
	if list.ErrorCode != 0 {
		r.failf("the groups cannot be listed", "%v", protocol.ErrorCode(list.ErrorCode))
	}
	byType := map[string][]string{}
	offsets, shares := &kmsg.OffsetFetchRequest{Version: 8, RequireStable: true}, &kmsg.DescribeShareGroupOffsetsRequest{}
	for _, g := range list.Groups {
		kind := strings.ToLower(g.GroupType)
		if byType[kind] = append(byType[kind], g.Group); kind == "share" {
			shares.Groups = append(shares.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.Group})
		} else {
			offsets.Groups = append(offsets.Groups, kmsg.OffsetFetchRequestGroup{Group: g.Group})
		}
	}
	add := func(group, what string, value any) {
		s[stateFact{kind: "group", name: group, what: what}] = dumpValue(value)
	}
	for _, g := range askAsAdmin[*kmsg.OffsetFetchResponse](r, offsets).Groups {
		if len(g.Topics) > 0 {
			add(g.Group, "offsets", g)
		}
	}
	describe := &kmsg.DescribeGroupsRequest{Version: 5, Groups: byType["classic"]}
	for _, g := range askAsAdmin[*kmsg.DescribeGroupsResponse](r, describe).Groups {
		// The members of a classic group are stored only at the end of a rebalance.
		s[stateFact{"group", g.Group, "members", true}] = dumpValue(g)
	}
	features := r.node.image().Features()
	if features[metadata.GroupFeature] > 0 {
		describe := &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: byType["consumer"]}
		for _, g := range askAsAdmin[*kmsg.ConsumerGroupDescribeResponse](r, describe).Groups {
			add(g.Group, "members", g)
		}
	}
	if features[metadata.StreamsFeature] > 0 {
		describe := &kmsg.StreamsGroupDescribeRequest{Groups: byType["streams"]}
		for _, g := range askAsAdmin[*kmsg.StreamsGroupDescribeResponse](r, describe).Groups {
			// The partitions of internal topics are computed at the first heartbeat.
			eachLeaf(reflect.ValueOf(g.Topology), "", func(field string, v reflect.Value) {
				if field == "NumPartitions" {
					v.SetZero()
				}
			})
			add(g.Group, "members", g)
		}
	}
	if features[metadata.ShareFeature] > 0 {
		describe := &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: byType["share"]}
		for _, g := range askAsAdmin[*kmsg.ShareGroupDescribeResponse](r, describe).Groups {
			add(g.GroupID, "members", g)
		}
		for _, g := range askAsAdmin[*kmsg.DescribeShareGroupOffsetsResponse](r, shares).Groups {
			add(g.GroupID, "offsets", g)
		}
	}
}

// askAsAdmin sends a request that has to be answered without any time passing.
func askAsAdmin[R kmsg.Response](r *fuzzRound, req kmsg.Request) R {
	h := protocol.RequestHeader{Key: req.Key(), Version: req.GetVersion()}
	x := r.node.connect(adminUser, handlers.Clients).send(h, req.AppendTo(nil))
	synctest.Wait()
	resp := req.ResponseKind()
	if len(x.response) == 0 || x.decode(resp) != nil {
		r.failf("no response to the test's own "+protocol.APIName(req.Key()), "closed: %v", x.closed)
	}
	return resp.(R)
}

// dumpValue formats v without its zero fields. The result does not depend on the order of array entries.
func dumpValue(v any) string { return dumpReflected(reflect.ValueOf(v), true) }

func dumpReflected(v reflect.Value, sorted bool) string {
	var parts []string
	switch v = reflect.Indirect(v); {
	case !v.IsValid():
		return "null"
	case v.Kind() == reflect.String:
		return abridge(v.String())
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); !f.IsZero() && f.CanInterface() && (f.Kind() != reflect.Slice || f.Len() > 0 || !sorted) {
				parts = append(parts, v.Type().Field(i).Name+":"+dumpReflected(f, sorted))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case v.Kind() != reflect.Slice && v.Kind() != reflect.Array:
		return fmt.Sprint(v)
	case v.Type().Elem().Kind() == reflect.Uint8:
		return abridge(fmt.Sprintf("%x", v.Interface()))
	}
	for i := range v.Len() {
		if !sorted && i == 3 {
			parts = append(parts, fmt.Sprintf("... %d entries", v.Len()))
			break
		}
		parts = append(parts, dumpReflected(v.Index(i), sorted))
	}
	if sorted {
		slices.Sort(parts)
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// abridge quotes s. Of a long string it keeps the beginning, the length and a checksum.
func abridge(s string) string {
	if len(s) <= 60 {
		return strconv.Quote(s)
	}
	return fmt.Sprintf("%q...(%d bytes, %08x)", s[:30], len(s), crc32.ChecksumIEEE([]byte(s)))
}
