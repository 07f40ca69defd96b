//go:build e2e

package cluster

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/handlers"
	"kserver/cluster/control/controller"
	"kserver/internal/testkit"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
	"kserver/security/acl"
)

// The permissions that requests need, in the notation of TestEveryRequestIsJudged: an operation, a
// resource type and a name.
const (
	action, alterCluster, describe = "CLUSTER_ACTION CLUSTER kafka-cluster", "ALTER CLUSTER kafka-cluster", "DESCRIBE CLUSTER kafka-cluster"
	describeConfigs, alterConfigs  = "DESCRIBE_CONFIGS CLUSTER kafka-cluster", "ALTER_CONFIGS CLUSTER kafka-cluster"
	readGroup, describeGroup       = "READ GROUP g", "DESCRIBE GROUP g"
	deleteGroup, writeTransaction  = "DELETE GROUP g", "WRITE TRANSACTIONAL_ID x"
	readTopic, writeTopic          = "READ TOPIC t", "WRITE TOPIC t"
	describeTopic, deleteTopic     = "DESCRIBE TOPIC t", "DELETE TOPIC t"
	open                           = protocol.None
	noTopic, noGroup               = protocol.TopicAuthorizationFailed, protocol.GroupAuthorizationFailed
	noCluster, noTransaction       = protocol.ClusterAuthorizationFailed, protocol.TransactionalIDAuthorizationFailed
)

// judged lists the permissions that a request needs when it names topic t, group g and transactional
// id x, and the error that is returned when each one is missing. A permission without an error only
// controls what the response lists.
type judged struct {
	rights []string
	errors []protocol.ErrorCode
	change func(req kmsg.Request, version int16)
	lists  string // text that is in the response only when the permissions are granted
}

func needs(pairs ...any) (j judged) {
	for i := 0; i < len(pairs); i += 2 {
		j.rights, j.errors = append(j.rights, pairs[i].(string)), append(j.errors, pairs[i+1].(protocol.ErrorCode))
	}
	return j
}

func (j judged) listing(what string) judged { j.lists = what; return j }

func (j judged) with(change func(kmsg.Request, int16)) judged { j.change = change; return j }

// onlyNames is for requests that take either names or ids.
func onlyNames(req kmsg.Request, _ int16) {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		req.Topics[0].TopicID = [16]byte{}
	case *kmsg.DeleteTopicsRequest:
		req.Topics[0].TopicID = [16]byte{}
	}
}

var everyAPI = map[int16]judged{
	0: needs(writeTransaction, noTransaction, writeTopic, noTopic).with(func(req kmsg.Request, _ int16) {
		p := req.(*kmsg.ProduceRequest)
		records := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 1}, Transactional: true})
		records.Append(0, nil, nil)
		batch, err := records.Build()
		if err != nil {
			panic(err)
		}
		p.Acks, p.TransactionID, p.Topics[0].Partitions[0].Records = -1, new("x"), batch
	}),
	1:  needs(readTopic, noTopic),
	2:  needs(describeTopic, noTopic),
	3:  needs(describeTopic, noTopic).with(onlyNames),
	8:  needs(readGroup, noGroup, readTopic, noTopic),
	9:  needs(describeGroup, noGroup, describeTopic, noTopic),
	10: needs(describeGroup, noGroup),
	11: needs(readGroup, noGroup),
	12: needs(readGroup, noGroup),
	13: needs(readGroup, noGroup),
	14: needs(readGroup, noGroup).with(func(req kmsg.Request, _ int16) {
		s := req.(*kmsg.SyncGroupRequest)
		s.ProtocolType, s.Protocol = new("consumer"), new("range")
	}),
	15: needs(describeGroup, noGroup),
	16: needs(describeGroup, open).listing("g"),
	17: {}, 18: {},
	19: needs("CREATE TOPIC new", noTopic).with(func(req kmsg.Request, _ int16) {
		c := req.(*kmsg.CreateTopicsRequest)
		c.Topics[0].Topic, c.Topics[0].ReplicaAssignment, c.Topics[0].Configs, c.ValidateOnly = "new", nil, nil, true
	}),
	20: needs("DELETE TOPIC gone", noTopic).with(func(req kmsg.Request, _ int16) {
		d := req.(*kmsg.DeleteTopicsRequest)
		onlyNames(req, 0)
		d.TopicNames[0], d.Topics[0].Topic = "gone", new("gone")
	}),
	21: needs(deleteTopic, noTopic),
	22: needs(writeTransaction, noTransaction),
	23: needs(describeTopic, noTopic),
	24: needs(writeTransaction, noTransaction, writeTopic, noTopic),
	25: needs(writeTransaction, noTransaction, readGroup, noGroup),
	26: needs(writeTransaction, noTransaction),
	27: needs(action, noCluster),
	28: needs(writeTransaction, noTransaction, readGroup, noGroup, readTopic, noTopic),
	29: needs(describe, noCluster).with(anyACL),
	30: needs(alterCluster, noCluster).with(anyACL),
	31: needs(alterCluster, noCluster).with(anyACL),
	32: needs("DESCRIBE_CONFIGS TOPIC t", noTopic).with(ofTopic),
	33: needs("ALTER_CONFIGS TOPIC t", noTopic).with(ofTopic),
	34: needs(alterCluster, noCluster),
	35: needs(describe, noCluster),
	36: {},
	37: needs("ALTER TOPIC t", noTopic),
	38: {}, 39: {}, 40: {}, 41: {},
	42: needs("DELETE GROUP other", noGroup).with(func(req kmsg.Request, _ int16) { req.(*kmsg.DeleteGroupsRequest).Groups[0] = "other" }),
	43: needs(alterCluster, noCluster),
	44: needs("ALTER_CONFIGS TOPIC t", noTopic).with(ofTopic),
	45: needs(alterCluster, noCluster),
	46: needs(describe, noCluster),
	47: needs(deleteGroup, noGroup, readTopic, noTopic),
	48: needs(describeConfigs, noCluster),
	49: needs(alterConfigs, noCluster),
	50: needs(describe, noCluster),
	51: needs(alterCluster, noCluster),
	55: needs(describe, noCluster),
	56: needs(action, noCluster),
	57: needs(alterCluster, noCluster),
	58: needs(action, noCluster),
	59: needs(action, noCluster),
	60: {},
	61: needs(readTopic, noTopic),
	62: needs(action, noCluster),
	63: needs(action, noCluster),
	64: needs(alterCluster, noCluster).with(func(req kmsg.Request, _ int16) { req.(*kmsg.UnregisterBrokerRequest).BrokerID = 99 }),
	65: needs("DESCRIBE TRANSACTIONAL_ID x", noTransaction),
	66: needs("DESCRIBE TRANSACTIONAL_ID x", open).listing("x"),
	67: needs(action, noCluster),
	68: needs(readGroup, noGroup, describeTopic, noTopic),
	69: needs(describeGroup, noGroup),
	71: {}, 72: {},
	73: needs(action, noCluster),
	74: needs(describeConfigs, noCluster).with(func(req kmsg.Request, _ int16) { req.(*kmsg.ListConfigResourcesRequest).ResourceTypes = nil }),
	75: needs(describeTopic, noTopic).with(func(req kmsg.Request, _ int16) { req.(*kmsg.DescribeTopicPartitionsRequest).Cursor = nil }),
	76: needs(readGroup, noGroup, describeTopic, noTopic),
	77: needs(describeGroup, noGroup),
	78: needs(readGroup, noGroup, readTopic, noTopic).with(func(req kmsg.Request, _ int16) {
		f := req.(*kmsg.ShareFetchRequest)
		f.MaxRecords, f.MaxBytes, f.ForgottenTopicsData, f.Topics[0].Partitions[0].AcknowledgementBatches = 1, 1, nil, nil
	}),
	79: needs(readGroup, noGroup),
	80: needs(alterCluster, noCluster),
	81: needs(alterCluster, noCluster),
	82: needs(action, noCluster),
	83: needs(action, noCluster),
	84: needs(action, noCluster),
	85: needs(action, noCluster),
	86: needs(action, noCluster),
	87: needs(action, noCluster),
	88: needs(readGroup, noGroup, describeTopic, noTopic),
	89: needs(describeGroup, noGroup),
	90: needs(describeGroup, noGroup, describeTopic, noTopic),
	91: needs(readGroup, noGroup),
	92: needs(deleteGroup, noGroup),
	93: needs(readGroup, noGroup),
	94: needs(alterCluster, noCluster),

	protocol.KeyCheckRestore:     needs(alterCluster, noCluster),
	protocol.KeyLinkNodes:        needs(action, noCluster),
	protocol.KeyAlterLink:        needs(alterCluster, noCluster),
	protocol.KeyDescribeLinks:    needs(describe, noCluster),
	protocol.KeyTakePoint:        needs(action, noCluster),
	protocol.KeySchemaLog:        needs(action, noCluster),
	protocol.KeyRestore:          needs(alterCluster, noCluster),
	protocol.KeyDescribeUsage:    needs(describe, noCluster),
	protocol.KeyDescribeIdentity: {},
	protocol.KeyDescribeHistory:  needs(describe, noCluster),
	protocol.KeyAlterBalancer:    needs(alterCluster, noCluster),
	protocol.KeyDescribeStatus:   needs(describe, noCluster),
	protocol.KeyAlterNodeState:   needs(alterCluster, noCluster),
	protocol.KeyDescribeTakeover: needs(action, noCluster),
	protocol.KeyDescribeLogs:     needs(action, noCluster),
	protocol.KeyRaftMessages:     needs(action, noCluster),
	protocol.KeyReadLinkSource: needs(alterCluster, noCluster, readTopic, noTopic).with(func(req kmsg.Request, _ int16) {
		req.(*protocol.ReadLinkSourceRequest).Arguments = []byte(`{"topic":"t"}`)
	}),
}

func anyACL(req kmsg.Request, _ int16) {
	switch req := req.(type) {
	case *kmsg.DescribeACLsRequest:
		req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 1, 1, 1, 1
	case *kmsg.CreateACLsRequest:
		c := &req.Creations[0]
		c.ResourceType, c.ResourcePatternType, c.Operation, c.PermissionType, c.Principal, c.Host = 2, 3, 3, 3, "User:nobody", "*"
	case *kmsg.DeleteACLsRequest:
		f := &req.Filters[0]
		f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType, f.Principal = 1, 1, 1, 1, new("User:nobody")
	}
}

func ofTopic(req kmsg.Request, _ int16) {
	switch req := req.(type) {
	case *kmsg.DescribeConfigsRequest:
		req.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
	case *kmsg.AlterConfigsRequest:
		req.Resources[0].ResourceType, req.Resources[0].Configs, req.ValidateOnly = kmsg.ConfigResourceTypeTopic, nil, true
	case *kmsg.IncrementalAlterConfigsRequest:
		req.Resources[0].ResourceType, req.Resources[0].Configs, req.ValidateOnly = kmsg.ConfigResourceTypeTopic, nil, true
	}
}

// fill sets every topic, group and transactional id field of a request to t (with the given id), g and x.
func fill(v reflect.Value, field string, id [16]byte) {
	names := map[string]string{
		"Topic": "t", "TopicNames": "t", "ResourceName": "t", "SubscribedTopicNames": "t", "SourceTopics": "t",
		"Group": "g", "Groups": "g", "GroupID": "g", "GroupIDs": "g", "CoordinatorKey": "g", "CoordinatorKeys": "g",
		"TransactionalID": "x", "TransactionalIDs": "x", "MemberID": "m",
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() && v.CanSet() && (v.Type().Elem().Kind() == reflect.Struct || names[field] != "") {
			v.Set(reflect.New(v.Type().Elem()))
		}
		if !v.IsNil() {
			fill(v.Elem(), field, id)
		}
	case reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok && field != "" {
			d.Default()
		}
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "UnknownTags" && name != "Version" {
				fill(v.Field(i), name, id)
			}
		}
	case reflect.Slice:
		if kind := v.Type().Elem().Kind(); kind == reflect.Struct || kind == reflect.Int32 || names[field] != "" {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			fill(v.Index(0), field, id)
		}
	case reflect.String:
		v.SetString(names[field])
	case reflect.Int32:
		if field == "TimeoutMillis" {
			v.SetInt(10_000)
		}
	case reflect.Array:
		if field == "TopicID" {
			v.Set(reflect.ValueOf(id))
		}
	}
}

// judge is a broker with an authorizer, and the test state that belongs to it.
type judge struct {
	*Broker
	t  *testing.T
	id [16]byte // of topic t
}

// allow replaces all ACLs with ones that grant everybody these permissions.
func (j *judge) allow(rights ...string) {
	j.t.Helper()
	all := acl.Filter{Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation, Permission: acl.AnyPermission}
	done := make(chan struct{})
	j.Node.control.Controller().DeleteACLs(time.Minute, []acl.Filter{all}, func([]controller.DeletedACLs) { done <- struct{}{} })
	<-done
	var rules []acl.Binding
	for _, right := range rights {
		f := strings.Fields(right)
		r := acl.Binding{Name: f[2], Pattern: acl.Literal, Principal: "User:*", Host: "*", Permission: acl.Allow}
		for r.Operation.String() != f[0] {
			r.Operation++
		}
		for r.Resource.String() != f[1] {
			r.Resource++
		}
		rules = append(rules, r)
	}
	j.Node.control.Controller().CreateACLs(time.Minute, rules, func(errs []*protocol.Error) {
		for i, err := range errs {
			if err != nil {
				j.t.Errorf("%v: %v", rules[i], err)
			}
		}
		done <- struct{}{}
	})
	<-done
}

// own sends a request as the node itself, which has all permissions.
func (j *judge) own(req kmsg.Request) kmsg.Response {
	return j.asks(req, &handlers.Client{From: handlers.Clients, Listener: "PLAINTEXT", Principal: protocol.Anonymous, Own: true})
}

// prepare creates topic t, group g with a committed offset, and transactional id x.
func (j *judge) prepare() {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version, create.TimeoutMillis = 7, 30_000
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}}
	topic := j.own(create).(*kmsg.CreateTopicsResponse).Topics[0]
	if topic.ErrorCode != 0 {
		j.t.Fatalf("topic t: %d", topic.ErrorCode)
	}
	j.id = topic.TopicID
	for _, kind := range []int8{0, 1} {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version, find.CoordinatorType, find.CoordinatorKey = 3, kind, "any"
		testkit.Slow.WaitFor(j.t, "coordinator", func() bool { return j.own(find).(*kmsg.FindCoordinatorResponse).ErrorCode == 0 })
	}
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Version, commit.Group, commit.Generation = 8, "g", -1
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
	testkit.Slow.WaitFor(j.t, "offset", func() bool {
		return j.own(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0
	})
	begin := kmsg.NewPtrInitProducerIDRequest()
	begin.Version, begin.TransactionalID, begin.TransactionTimeoutMillis, begin.ProducerID, begin.ProducerEpoch = 4, new("x"), 60_000, -1, -1
	testkit.Slow.WaitFor(j.t, "transactional id", func() bool { return j.own(begin).(*kmsg.InitProducerIDResponse).ErrorCode == 0 })
}

// overTheWire sends a request over a network connection.
func (j *judge) overTheWire(req kmsg.Request) kmsg.Response {
	c := dialRaw(j.t, j.Broker)
	defer c.Close()
	resp := req.ResponseKind()
	c.send(1, req)
	c.receive(1, resp)
	return resp
}

func (j *judge) asks(req kmsg.Request, from *handlers.Client) kmsg.Response {
	answer := make(chan kmsg.Response, 1)
	j.Requests().Serve(req, from, func(resp kmsg.Response) { answer <- resp })
	select {
	case resp := <-answer:
		return resp
	case <-time.After(30 * time.Second):
		j.t.Fatalf("%s v%d: no answer", protocol.APIName(req.Key()), req.GetVersion())
		return nil
	}
}

// ask sends the request of an API. It returns the authorization errors in the response, and whether
// the response contains e.lists.
func (j *judge) ask(api *handlers.API, e judged, version int16) (refused []protocol.ErrorCode, listed bool) {
	req := protocol.NewRequest(api.Key, version)
	fill(reflect.ValueOf(req).Elem(), "", j.id)
	if e.change != nil {
		e.change(req, version)
	}
	from := handlers.Clients
	if api.From&handlers.Clients == 0 {
		from = handlers.Controllers
	}
	var resp kmsg.Response
	switch api.Key {
	case 0, 1, 78: // these handlers encode their own responses
		resp = j.overTheWire(req)
	default:
		resp = j.asks(req, &handlers.Client{From: from, Listener: "PLAINTEXT", Principal: protocol.Anonymous, Addr: netip.MustParseAddrPort("127.0.0.1:5")})
	}
	walk(reflect.ValueOf(resp), func(name string, v reflect.Value) {
		if v.Kind() == reflect.Int16 && strings.HasSuffix(name, "ErrorCode") {
			if code := protocol.ErrorCode(v.Int()); slices.Contains([]protocol.ErrorCode{noTopic, noGroup, noCluster, noTransaction}, code) {
				refused = append(refused, code)
			}
		}
		listed = listed || v.Kind() == reflect.String && v.String() == e.lists
	})
	return refused, listed
}

// walk visits all fields of a response.
func walk(v reflect.Value, visit func(string, reflect.Value)) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			walk(v.Elem(), visit)
		}
	case reflect.Slice:
		for i := range v.Len() {
			walk(v.Index(i), visit)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "UnknownTags" {
				visit(f.Name, v.Field(i))
				walk(v.Field(i), visit)
			}
		}
	}
}

// TestEveryRequestIsJudged sends every version of every API with no permissions, with all but one, and
// with all. A new API needs an entry in everyAPI.
func TestEveryRequestIsJudged(t *testing.T) {
	t.Parallel()
	b := startBroker(t, "epoll", t.TempDir(), "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	defer stopBroker(t, b)
	j := &judge{Broker: b, t: t}
	j.prepare()
	for key := range int16(128) {
		api := handlers.Lookup(key)
		if api == nil {
			continue
		}
		t.Run(protocol.APIName(key), func(t *testing.T) {
			j.t = t
			e, ok := everyAPI[key]
			if !ok {
				t.Fatal("there is no line in everyAPI that says what this request needs")
			}
			check := func(version int16, want protocol.ErrorCode, listed bool, rights string) {
				t.Helper()
				got, lists := j.ask(api, e, version)
				if want == open && len(got) > 0 || want != open && !slices.Contains(got, want) || e.lists != "" && lists != listed {
					t.Errorf("v%d with %s: refused %v, want %v; lists %q: %v", version, rights, got, want, e.lists, lists)
				}
			}
			if len(e.rights) > 0 {
				j.allow()
				for v := api.Min; v <= api.Max; v++ {
					switch {
					case key == 35 && v < 3: // the response has no field for the error
					case key == 24 && v >= 4: // only brokers send these versions
						check(v, noCluster, false, "no rights")
					default:
						check(v, e.errors[0], false, "no rights")
					}
				}
			}
			for i := 1; i < len(e.rights); i++ {
				j.allow(slices.Delete(slices.Clone(e.rights), i, i+1)...)
				for v := api.Min; v <= api.Max; v++ {
					if key != 24 || v < 4 {
						check(v, e.errors[i], false, "all but "+e.rights[i])
					}
				}
			}
			j.allow(e.rights...)
			if key == 24 {
				j.allow(append(e.rights, action)...)
			}
			for v := api.Min; v <= api.Max; v++ {
				check(v, open, true, fmt.Sprint(e.rights))
			}
		})
	}
}

// TestAudit checks what the audit log records: denied requests, with their counts, and metadata changes.
func TestAudit(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "audit.log")
	b := startBroker(t, "epoll", t.TempDir(), "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "audit.log", file)
	j := &judge{Broker: b, t: t}
	j.prepare()
	j.allow("ALTER CLUSTER kafka-cluster")
	client := &handlers.Client{From: handlers.Clients, Listener: "PLAINTEXT", Principal: protocol.Principal{Type: "User", Name: "ann"}, Addr: netip.MustParseAddrPort("10.0.0.1:5")}
	create := kmsg.NewPtrCreateACLsRequest()
	create.Version, create.Creations = 3, make([]kmsg.CreateACLsRequestCreation, 1)
	anyACL(create, 3)
	create.Creations[0].ResourceName = "orders"
	j.asks(create, client)
	remove := kmsg.NewPtrDeleteTopicsRequest()
	remove.Version, remove.TopicNames, remove.TimeoutMillis = 5, []string{"t"}, 10_000
	for range 3 {
		j.asks(remove, client)
	}
	j.allow("DELETE TOPIC t")
	j.asks(&kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
	}}, client)
	stopBroker(t, b)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(string(text)) {
		var e struct {
			Principal, Address, Event, Request, Operation, Resource, Values, Result string
			Repeated                                                                int
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if e.Principal == "User:ann" && e.Address == "10.0.0.1" {
			fields := strings.Fields(fmt.Sprintln(e.Event, e.Request, e.Operation, e.Resource, e.Values, e.Result, e.Repeated))
			got = append(got, strings.Join(fields, " "))
		}
	}
	slices.Sort(got)
	want := []string{
		"change CreateACLs ALLOW User:nobody * READ TOPIC LITERAL orders NONE 0",
		"change DeleteRecords t topic t: 0.before=-1 NONE 0",
		"change DeleteTopics t TOPIC_AUTHORIZATION_FAILED 0",
		"change DeleteTopics t TOPIC_AUTHORIZATION_FAILED 2",
		"refusal DeleteTopics DELETE TOPIC t TOPIC_AUTHORIZATION_FAILED 0",
		"refusal DeleteTopics DELETE TOPIC t TOPIC_AUTHORIZATION_FAILED 2",
	}
	if !slices.Equal(got, want) {
		t.Errorf("\ngot  %q\nwant %q", got, want)
	}
}
