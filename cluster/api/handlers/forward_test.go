package handlers

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/cluster/control/quorum"
	"kserver/cluster/peer"
	"kserver/protocol"
)

// fakeControl is the control plane of one node.
type fakeControl struct {
	leads    bool
	ask      func(kmsg.Request) (kmsg.Response, error)
	awaited  []int64
	timeout  time.Duration
	received *protocol.RaftMessagesRequest
	gone     []int32
	changed  []quorum.Change
	refusal  error  // returned for changes
	missing  func() // runs while a request waits for a suspected broker; nil if there is none
}

// newForwardingBroker returns a broker that can only forward requests to the active controller.
func newForwardingBroker(cfg *configs.Broker, control ControlPlane) *Broker {
	return &Broker{Identity: Identity{Configs: cfg}, Metadata: Metadata{Control: control}, Security: Security{Quotas: quota.NewManager()}}
}

func (c *fakeControl) Leads() bool { return c.leads }

func (c *fakeControl) Ask(_ string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	c.timeout = timeout
	done(c.ask(req))
}

func (c *fakeControl) Offset() int64 { return 77 }

func (c *fakeControl) Await(offset int64, done func(error)) {
	c.awaited = append(c.awaited, offset)
	done(nil)
}

func (c *fakeControl) Controllers() []peer.Node {
	return []peer.Node{{ID: 1, Host: "one", Port: 1}, {ID: 2, Host: "two", Port: 2}}
}

func (c *fakeControl) FetchSnapshot(*kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse {
	return kmsg.NewPtrFetchSnapshotResponse()
}

func (c *fakeControl) AwaitLeaders(known func()) bool {
	if c.missing == nil {
		return false
	}
	go func() {
		c.missing()
		known()
	}()
	return true
}

func (c *fakeControl) FetchMetadata(_ *kmsg.FetchRequest, done func(*kmsg.FetchResponse)) func() {
	resp := kmsg.NewPtrFetchResponse()
	resp.SessionID = 5
	done(resp)
	return func() {}
}

func (c *fakeControl) Serve(req kmsg.Request, done func(kmsg.Response)) {
	done(Refusal(req, protocol.StaleBrokerEpoch))
}

func (c *fakeControl) Disconnected(broker int32) { c.gone = append(c.gone, broker) }

func (c *fakeControl) ChangeControllers(change quorum.Change, done func(refused, err error)) {
	c.changed = append(c.changed, change)
	done(c.refusal, nil)
}

func (*fakeControl) MetadataState(string) *protocol.MetadataState { return nil }

func (c *fakeControl) Receive(req *protocol.RaftMessagesRequest, done func(*protocol.RaftMessagesResponse)) {
	if c.received = req; req.ClusterID == "" {
		done(&protocol.RaftMessagesResponse{})
		return
	}
	done(&protocol.RaftMessagesResponse{ErrorCode: int16(protocol.InconsistentClusterID)})
}

// run dispatches a request through the API table on behalf of client.
func run(t *testing.T, b *Broker, client *Client, req kmsg.Request) kmsg.Response {
	t.Helper()
	w := &adminResponder{done: make(chan error, 1)}
	id := "the client"
	h := protocol.RequestHeader{Key: req.Key(), Version: req.GetVersion(), CorrelationID: 5, ClientID: &id}
	Lookup(req.Key()).Run(b, NewRequest(h, req.AppendTo(nil), client, w, slog.New(slog.DiscardHandler)))
	if err := <-w.done; err != nil {
		t.Fatal(err)
	}
	resp := req.ResponseKind()
	head := len(protocol.AppendResponseHeader(nil, req.Key(), req.GetVersion(), 5))
	if err := resp.ReadFrom(w.bytes[head:]); err != nil {
		t.Fatal(err)
	}
	return resp
}

func createRequest(name string) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 7, 10000
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 2, ReplicationFactor: 1}}
	return req
}

// TestForward: a broker that is not the active controller forwards the request, and responds once it
// has applied the change itself.
func TestForward(t *testing.T) {
	leader := newAdminBroker(t, nil)
	leader.Quotas, leader.Control = quota.NewManager(), &fakeControl{leads: true}
	envelopes := &Client{From: Controllers, Host: "/broker", Principal: protocol.Anonymous}
	control := &fakeControl{ask: func(req kmsg.Request) (kmsg.Response, error) { return run(t, leader, envelopes, req), nil }}
	asked := newForwardingBroker(&configs.Broker{}, control)
	client := &Client{From: Clients, Addr: netip.MustParseAddrPort("10.0.0.9:1234"), Principal: protocol.Principal{Type: "User", Name: "ann"}}

	got := run(t, asked, client, createRequest("t")).(*kmsg.CreateTopicsResponse)
	if len(got.Topics) != 1 || got.Topics[0].ErrorCode != 0 || got.Topics[0].NumPartitions != 2 {
		t.Errorf("%+v", got)
	}
	if _, ok := leader.Image().Topic("t"); !ok {
		t.Error("the topic is not there")
	}
	if !slices.Equal(control.awaited, []int64{77}) || control.timeout != 10*time.Second {
		t.Errorf("waited for %v, and %v for the answer", control.awaited, control.timeout)
	}

	// The broker that received the request has become the active controller.
	control.ask = func(req kmsg.Request) (kmsg.Response, error) {
		answer := make(chan kmsg.Response, 1)
		leader.Serve(req, envelopes, func(resp kmsg.Response) { answer <- resp })
		return <-answer, nil
	}
	if got := run(t, asked, client, createRequest("here")).(*kmsg.CreateTopicsResponse); got.Topics[0].ErrorCode != 0 {
		t.Errorf("%+v", got)
	}

	// No controller responds in time.
	control.ask = func(kmsg.Request) (kmsg.Response, error) { return nil, errors.New("none") }
	if got := run(t, asked, client, createRequest("u")).(*kmsg.CreateTopicsResponse); got.Topics[0].ErrorCode != int16(protocol.RequestTimedOut) {
		t.Errorf("%+v", got)
	}
	// A request sent directly to the former controller gets NOT_CONTROLLER.
	if got := run(t, asked, envelopes, createRequest("u")).(*kmsg.CreateTopicsResponse); got.Topics[0].ErrorCode != int16(protocol.NotController) {
		t.Errorf("%+v", got)
	}
}

// TestEnvelope: an envelope may contain only a client request that the controller handles.
func TestEnvelope(t *testing.T) {
	control := &fakeControl{leads: true}
	b := newForwardingBroker(&configs.Broker{}, control)
	envelope := func(change func(*kmsg.EnvelopeRequest)) protocol.ErrorCode {
		req := kmsg.NewPtrEnvelopeRequest()
		inner := createRequest("t")
		req.RequestData = inner.AppendTo(protocol.AppendRequestHeader(nil, protocol.RequestHeader{Key: inner.Key(), Version: inner.Version}))
		req.RequestPrincipal = protocol.Anonymous.Append(nil)
		req.ClientHostAddress = []byte{10, 0, 0, 1}
		change(req)
		return protocol.ErrorCode(run(t, b, &Client{From: Controllers}, req).(*kmsg.EnvelopeResponse).ErrorCode)
	}
	for name, change := range map[string]func(*kmsg.EnvelopeRequest){
		"no request":   func(r *kmsg.EnvelopeRequest) { r.RequestData = nil },
		"no principal": func(r *kmsg.EnvelopeRequest) { r.RequestPrincipal = nil },
		"no address":   func(r *kmsg.EnvelopeRequest) { r.ClientHostAddress = []byte{1} },
		"not the controller's": func(r *kmsg.EnvelopeRequest) {
			r.RequestData = kmsg.NewPtrMetadataRequest().AppendTo(protocol.AppendRequestHeader(nil, protocol.RequestHeader{Key: 3}))
		},
		"a broker's": func(r *kmsg.EnvelopeRequest) {
			heartbeat := kmsg.NewPtrBrokerHeartbeatRequest()
			r.RequestData = heartbeat.AppendTo(protocol.AppendRequestHeader(nil, protocol.RequestHeader{Key: heartbeat.Key()}))
		},
	} {
		if code := envelope(change); code != protocol.InvalidRequest {
			t.Errorf("%s: %s", name, code)
		}
	}
	control.leads = false
	if code := envelope(func(*kmsg.EnvelopeRequest) {}); code != protocol.NotController {
		t.Errorf("not active: %s", code)
	}
}

// TestBetweenNodes: requests from brokers and voters reach the control plane.
func TestBetweenNodes(t *testing.T) {
	control := &fakeControl{leads: true}
	b := newForwardingBroker(&configs.Broker{}, control)
	from := &Client{From: Controllers}
	heartbeat := kmsg.NewPtrBrokerHeartbeatRequest()
	heartbeat.Version, heartbeat.BrokerID = 1, 4
	if got := run(t, b, from, heartbeat).(*kmsg.BrokerHeartbeatResponse); got.ErrorCode != int16(protocol.StaleBrokerEpoch) {
		t.Errorf("%+v", got)
	}
	from.Disconnected(b, false)
	from.Disconnected(b, true) // idle
	(&Client{}).Disconnected(b, false)
	if !slices.Equal(control.gone, []int32{4}) {
		t.Errorf("told that brokers %v are gone", control.gone)
	}
	messages := &protocol.RaftMessagesRequest{ClusterID: "c", From: 3, Messages: [][]byte{{1}}}
	if got := run(t, b, from, messages).(*protocol.RaftMessagesResponse); got.ErrorCode != int16(protocol.InconsistentClusterID) {
		t.Errorf("%+v", got)
	}
	from.Disconnected(b, false) // node 3 of another cluster says nothing about ours
	run(t, b, from, &protocol.RaftMessagesRequest{From: 3, Messages: messages.Messages})
	if from.Disconnected(b, false); !slices.Equal(control.gone, []int32{4, 3}) {
		t.Errorf("told that nodes %v are gone", control.gone)
	}
	if !reflect.DeepEqual(control.received.Messages, messages.Messages) || control.received.From != 3 {
		t.Errorf("%+v", control.received)
	}
}

// TestRefusal: every entry of a refused request gets the error.
func TestRefusal(t *testing.T) {
	name := "b"
	for _, c := range []struct {
		req  kmsg.Request
		want kmsg.Response
	}{
		{
			&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"a"}},
			&kmsg.DeleteTopicsResponse{Version: 5, Topics: []kmsg.DeleteTopicsResponseTopic{{Topic: str("a"), ErrorCode: 41}}},
		},
		{
			&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}, {TopicID: [16]byte{1}}}},
			&kmsg.DeleteTopicsResponse{Version: 6, Topics: []kmsg.DeleteTopicsResponseTopic{{Topic: &name, ErrorCode: 41}, {TopicID: [16]byte{1}, ErrorCode: 41}}},
		},
		{
			&kmsg.ElectLeadersRequest{Version: 2, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "a", Partitions: []int32{3}}}},
			&kmsg.ElectLeadersResponse{Version: 2, ErrorCode: 41, Topics: []kmsg.ElectLeadersResponseTopic{{Topic: "a", Partitions: []kmsg.ElectLeadersResponseTopicPartition{{Partition: 3, ErrorCode: 41}}}}},
		},
		{
			&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: 2, ResourceName: "a", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "x"}}}}},
			&kmsg.AlterConfigsResponse{Resources: []kmsg.AlterConfigsResponseResource{{ResourceType: 2, ResourceName: "a", ErrorCode: 41}}},
		},
		{
			&kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "a", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: 1, Replicas: []int32{2}}}}}},
			&kmsg.AlterPartitionAssignmentsResponse{ErrorCode: 41, Topics: []kmsg.AlterPartitionAssignmentsResponseTopic{{Topic: "a", Partitions: []kmsg.AlterPartitionAssignmentsResponseTopicPartition{{Partition: 1, ErrorCode: 41}}}}},
		},
		{
			&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &name}}}}},
			&kmsg.AlterClientQuotasResponse{Entries: []kmsg.AlterClientQuotasResponseEntry{{ErrorCode: 41, Entity: []kmsg.AlterClientQuotasResponseEntryEntity{{Type: "user", Name: &name}}}}},
		},
		{&kmsg.UnregisterBrokerRequest{BrokerID: 1}, &kmsg.UnregisterBrokerResponse{ErrorCode: 41}},
		{&kmsg.UnregisterControllerRequest{ControllerID: 1}, &kmsg.UnregisterControllerResponse{ErrorCode: 41}},
	} {
		got := Refusal(c.req, protocol.NotController)
		if a, b := got.AppendTo(nil), c.want.AppendTo(nil); !slices.Equal(a, b) {
			t.Errorf("%s: got %+v, want %+v", protocol.APIName(c.req.Key()), got, c.want)
		}
	}
	// Every controller API in the table is covered.
	for i := range table {
		if !table[i].Controller {
			continue
		}
		req := protocol.NewRequest(table[i].Key, table[i].Max)
		fillOne(reflect.ValueOf(req).Elem())
		if !hasCode(Refusal(req, protocol.NotController), protocol.NotController) {
			t.Errorf("%s is refused without an error", protocol.APIName(table[i].Key))
		}
	}
}

// fillOne gives every list of a request one element.
func fillOne(v reflect.Value) {
	for i := range v.NumField() {
		f := v.Field(i)
		if f.Kind() != reflect.Slice || !f.CanSet() {
			continue
		}
		f.Set(reflect.MakeSlice(f.Type(), 1, 1))
		if f.Type().Elem().Kind() == reflect.Struct {
			fillOne(f.Index(0))
		}
	}
}

// Under an older controller, clients are offered only the versions of forwarded APIs that it understands.
func TestVersionsOfAnOlderController(t *testing.T) {
	b := newAdminBroker(t, nil)
	b.ControllerAPIs = func() map[int16]protocol.VersionRange {
		return map[int16]protocol.VersionRange{
			19: {Key: 19, Min: 2, Max: 7}, 45: {Key: 45}, 20: {Key: 20, Min: 7, Max: 7}, 1: {Key: 1, Max: 17},
		}
	}
	got := map[int16]string{}
	for _, v := range b.advertised(Clients, true) {
		got[v.Key] = fmt.Sprint(v.Min, "-", v.Max)
	}
	for key, want := range map[int16]string{1: "4-18", 19: "2-7", 45: "0-0", 20: "", 57: "", protocol.KeyAlterNodeState: "0-0"} {
		if got[key] != want {
			t.Errorf("%s: %q, want %q", protocol.APIName(key), got[key], want)
		}
	}
}
