package handlers

import (
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/quota"
	"kserver/cluster/configs"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/audit"
)

// leading is the control plane of the active controller.
type leading struct{ ControlPlane }

func (leading) Leads() bool { return true }

// following is the control plane of a broker that cannot reach the active controller.
type following struct{ ControlPlane }

func (following) Leads() bool { return false }

func (following) Ask(_ string, _ kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	done(nil, errors.New("no controller"))
}

// guardedBroker has an authorizer, the topics "open" and "secret", and ACLs that allow everything on
// topic "open" and group "g".
func guardedBroker(t *testing.T) (b *Broker, open, secret [16]byte) {
	b = newAdminBroker(t, nil)
	open, secret = makeTopic(t, b, "open", 1), makeTopic(t, b, "secret", 1)
	var rules []acl.Binding
	for kind, name := range map[acl.Resource]string{acl.Topic: "open", acl.Group: "g", acl.TransactionalID: "x"} {
		rules = append(rules, acl.Binding{
			Resource: kind, Name: name, Pattern: acl.Literal, Principal: "User:*", Host: "*", Operation: acl.All, Permission: acl.Allow,
		})
	}
	done := make(chan []*protocol.Error, 1)
	b.Controller.CreateACLs(time.Minute, rules, func(errs []*protocol.Error) { done <- errs })
	for _, err := range <-done {
		if err != nil {
			t.Fatal(err)
		}
	}
	b.Configs.Authorizer, b.Control, b.Quotas = &acl.Authorizer{}, leading{b.Control}, quota.NewManager()
	b.ACLs = func(int16) *acl.Set { return b.Image().ACLs() }
	return b, open, secret
}

// authorized passes a request through authorization to handle, or to its own handler if handle is nil.
func authorized[R kmsg.Response](t *testing.T, b *Broker, req kmsg.Request, version int16, handle func(*Broker, *Request)) R {
	t.Helper()
	req.SetVersion(version)
	api := *Lookup(req.Key())
	if handle != nil {
		api.Handle = handle
	}
	w := &adminResponder{done: make(chan error, 1)}
	client := &Client{Listener: "PLAINTEXT", From: Clients, Principal: protocol.Anonymous, Addr: netip.MustParseAddrPort("127.0.0.1:5")}
	h := protocol.RequestHeader{Key: req.Key(), Version: version}
	api.Run(b, NewRequest(h, req.AppendTo(nil), client, w, slog.New(slog.DiscardHandler)))
	if err := <-w.done; err != nil {
		t.Fatal(err)
	}
	resp := req.ResponseKind()
	resp.SetVersion(version)
	if err := resp.ReadFrom(w.bytes[len(protocol.AppendResponseHeader(nil, req.Key(), version, 0)):]); err != nil {
		t.Fatal(err)
	}
	return resp.(R)
}

// spy returns a handler that passes each request to see and sends an empty response.
func spy(see func(kmsg.Request)) func(*Broker, *Request) {
	return func(_ *Broker, r *Request) {
		if req := protocol.NewRequest(r.Key, r.Version); r.Decode(req) {
			see(req)
			r.Reply(req.ResponseKind())
		}
	}
}

// No combination of up to three entries deletes a topic without permission.
func TestDeleteTopicsAuthorizesEveryEntry(t *testing.T) {
	b, _, secret := guardedBroker(t)
	entries := []kmsg.DeleteTopicsRequestTopic{
		{Topic: new("secret")}, {TopicID: secret}, {Topic: new("secret"), TopicID: secret}, {Topic: new("secret"), TopicID: [16]byte{9}},
		{Topic: new("open"), TopicID: secret}, {TopicID: [16]byte{9}}, {},
	}
	var try func(topics []kmsg.DeleteTopicsRequestTopic)
	try = func(topics []kmsg.DeleteTopicsRequestTopic) {
		resp := authorized[*kmsg.DeleteTopicsResponse](t, b, &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: topics}, 6, nil)
		if _, ok := b.Image().Topic("secret"); !ok {
			t.Fatalf("%+v deleted the topic: %+v", topics, resp.Topics)
		}
		for _, e := range entries {
			if len(topics) < 3 {
				try(append(topics, e))
			}
		}
	}
	try(nil)

	twice := &kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, TopicNames: []string{"secret", "open", "secret"}}
	codes := map[string][]protocol.ErrorCode{}
	for _, topic := range authorized[*kmsg.DeleteTopicsResponse](t, b, twice, 5, nil).Topics {
		codes[*topic.Topic] = append(codes[*topic.Topic], protocol.ErrorCode(topic.ErrorCode))
	}
	want := map[string][]protocol.ErrorCode{"secret": {protocol.InvalidRequest}, "open": {protocol.None}}
	if !reflect.DeepEqual(codes, want) {
		t.Errorf("got %v, want %v", codes, want)
	}
}

// A handler receives no entry that was not authorized, not even one that it would refuse itself.
func TestHandlersReceiveOnlyAuthorizedEntries(t *testing.T) {
	b, _, _ := guardedBroker(t)
	unknown := [16]byte{9} // a topic may have this id by the time the handler runs
	topic := kmsg.ConfigResourceTypeTopic
	for _, req := range []kmsg.Request{
		&kmsg.OffsetCommitRequest{Version: 10, Group: "g", Topics: []kmsg.OffsetCommitRequestTopic{{TopicID: unknown}}},
		&kmsg.FindCoordinatorRequest{Version: 5, CoordinatorType: 2, CoordinatorKeys: []string{"secret"}},
		&kmsg.FindCoordinatorRequest{Version: 4},
		&kmsg.SyncGroupRequest{Version: 5, Group: "secret"},
		&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "secret"}, {Topic: "secret"}}},
		&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: protocol.ClusterMetadataTopic}}},
		&kmsg.DeleteTopicsRequest{Version: 6, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: unknown}, {Topic: new("missing")}}},
		&kmsg.AddPartitionsToTxnRequest{
			Version: 3, TransactionalID: "x", Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "__consumer_offsets"}},
		},
		&kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: topic}}},
		&kmsg.AlterConfigsRequest{Version: 2, Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: topic, ResourceName: "secret"}}},
		&kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "secret"}, {Topic: "secret"}}},
		&kmsg.CreateDelegationTokenRequest{Version: 3, OwnerPrincipalName: new("secret")},
		&kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: topic}}},
		&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "secret"}}},
		// These features are disabled, but may be enabled by the time the handler runs.
		&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "secret"},
		&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "secret"},
		&kmsg.ShareFetchRequest{Version: 1, GroupID: new("secret")},
		&kmsg.ShareAcknowledgeRequest{Version: 1, GroupID: new("secret")},
		&kmsg.StreamsGroupHeartbeatRequest{Group: "secret"},
		&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "secret"}}},
		&kmsg.AlterShareGroupOffsetsRequest{GroupID: "secret"},
		&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "secret"},
	} {
		authorized[kmsg.Response](t, b, req, req.GetVersion(), spy(func(got kmsg.Request) { t.Errorf("the handler got %#v", got) }))
	}
}

// offsetsOfAll is an OffsetFetch handler for groups that have offsets of "open" and "secret".
func offsetsOfAll(_ *Broker, r *Request) {
	var req kmsg.OffsetFetchRequest
	if !r.Decode(&req) {
		return
	}
	var resp kmsg.OffsetFetchResponse
	for _, g := range req.Groups {
		out := kmsg.OffsetFetchResponseGroup{Group: g.Group}
		if g.Topics == nil {
			out.Topics = []kmsg.OffsetFetchResponseGroupTopic{{Topic: "open"}, {Topic: "secret"}}
		}
		for _, topic := range g.Topics {
			out.Topics = append(out.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: topic.Topic, TopicID: topic.TopicID})
		}
		resp.Groups = append(resp.Groups, out)
	}
	r.Reply(&resp)
}

func TestOffsetFetchHidesTopicsOfRepeatedGroup(t *testing.T) {
	b, _, _ := guardedBroker(t)
	req := &kmsg.OffsetFetchRequest{Groups: []kmsg.OffsetFetchRequestGroup{
		{Group: "g"}, {Group: "g", Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "open"}}},
	}}
	for _, g := range authorized[*kmsg.OffsetFetchResponse](t, b, req, 8, offsetsOfAll).Groups {
		if len(g.Topics) != 1 || g.Topics[0].Topic != "open" {
			t.Errorf("got %+v, want only the topic open", g.Topics)
		}
	}
}

func TestOffsetFetchRefusesEachEntryOnce(t *testing.T) {
	b, _, _ := guardedBroker(t)
	req := new(kmsg.OffsetFetchRequest)
	for range 200 {
		topics := []kmsg.OffsetFetchRequestGroupTopic{{Topic: "secret", Partitions: []int32{0}}}
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: "g", Topics: topics})
	}
	resp := authorized[*kmsg.OffsetFetchResponse](t, b, req, 8, offsetsOfAll)
	if len(resp.Groups) != len(req.Groups) {
		t.Fatalf("%d groups, want %d", len(resp.Groups), len(req.Groups))
	}
	for _, g := range resp.Groups {
		if len(g.Topics) != 1 || g.Topics[0].Partitions[0].ErrorCode != int16(refusedTopic) {
			t.Fatalf("%d topics in a group, want one that is refused", len(g.Topics))
		}
	}
}

// A forwarding broker opens no certificate file for a client that lacks permission to change its settings.
func TestForwardingTriesCertificatesOnlyWithPermission(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Control = following{b.Control}
	b.CheckSecurity = func(map[string]configs.Security) error {
		t.Error("the broker loaded the certificates")
		return nil
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "listener.name.plaintext.ssl.keystore.location", Value: new("x")},
		},
	}}}
	resp := authorized[*kmsg.IncrementalAlterConfigsResponse](t, b, req, 1, nil)
	if code := protocol.ErrorCode(resp.Resources[0].ErrorCode); code != protocol.RequestTimedOut {
		t.Errorf("the request was not forwarded: %v", code)
	}
}

func TestOnlyAccessFilesAuthorize(t *testing.T) {
	decides := regexp.MustCompile(`\.(may|maySee|mayTopic|mayCluster|permitted|Permitted\w*)\(|access\.broker`)
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if call := decides.Find(text); call != nil && !strings.HasPrefix(name, "access") && name != "audit.go" {
			t.Errorf("%s has %s: authorization belongs in access*.go", name, call)
		}
	}
}

func TestFollowerListsOffsetsWithClusterAction(t *testing.T) {
	b, _, _ := guardedBroker(t)
	passes := func(replicaID int32) (passed bool) {
		req := &kmsg.ListOffsetsRequest{ReplicaID: replicaID, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "secret"}}}
		authorized[kmsg.Response](t, b, req, 7, spy(func(kmsg.Request) { passed = true }))
		return passed
	}
	if passes(2) {
		t.Error("a replica id is enough")
	}
	rule := acl.Binding{
		Resource: acl.Cluster, Name: acl.ClusterName, Pattern: acl.Literal, Principal: "User:*", Host: "*",
		Operation: acl.ClusterAction, Permission: acl.Allow,
	}
	done := make(chan []*protocol.Error, 1)
	b.Controller.CreateACLs(time.Minute, []acl.Binding{rule}, func(errs []*protocol.Error) { done <- errs })
	<-done
	if follower, consumer := passes(2), passes(-1); !follower || consumer {
		t.Errorf("with ClusterAction a follower passes: %v, a consumer: %v", follower, consumer)
	}
}

// The audit log keeps recent events in memory, so a refused name must not be kept whole.
func TestAuditClipsRefusedNames(t *testing.T) {
	b, _, _ := guardedBroker(t)
	size := 0
	b.Audit = audit.New(clock.System, func(line []byte) { size += len(line) })
	authorized[kmsg.Response](t, b, &kmsg.HeartbeatRequest{Group: strings.Repeat("g", 30_000)}, 4, nil)
	if b.Audit.Close(); size == 0 || size > 2000 {
		t.Errorf("the audit log has %d bytes", size)
	}
}

// A token authenticates as the user with its owner's name, whatever the owner's principal type.
func TestTokenOwnerTypeDoesNotEvadeACL(t *testing.T) {
	b, _, _ := guardedBroker(t)
	rule := acl.Binding{
		Resource: acl.User, Name: "*", Pattern: acl.Literal, Principal: "User:*", Host: "*", Operation: acl.CreateTokens, Permission: acl.Allow,
	}
	set := acl.Set{}.With(acl.ID{1}, rule)
	rule.Name, rule.Permission = "User:admin", acl.Deny
	set = set.With(acl.ID{2}, rule)
	b.ACLs = func(int16) *acl.Set { return &set }
	for _, c := range []struct {
		kind, name string
		want       bool
	}{{"User", "ann", true}, {"Group", "ann", true}, {"User", "admin", false}, {"Group", "admin", false}} {
		passed := false
		req := &kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: &c.kind, OwnerPrincipalName: &c.name}
		if authorized[kmsg.Response](t, b, req, 3, spy(func(kmsg.Request) { passed = true })); passed != c.want {
			t.Errorf("a token for %s:%s is allowed: %v", c.kind, c.name, passed)
		}
	}
}

// Older brokers forward strings that are too long. Closing the connection would affect the requests of
// other clients, and the broker would resend the same request.
func TestEnvelopeWithMalformedRequestIsAnswered(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Configs.Authorizer = nil
	inner := &kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: strings.Repeat("t", 40_000)}}}
	req := &kmsg.EnvelopeRequest{
		RequestData:      inner.AppendTo(protocol.AppendRequestHeader(nil, protocol.RequestHeader{Key: inner.Key(), Version: inner.Version})),
		RequestPrincipal: protocol.Anonymous.Append(nil), ClientHostAddress: []byte{127, 0, 0, 1},
	}
	if resp := authorized[*kmsg.EnvelopeResponse](t, b, req, 0, nil); resp.ErrorCode != int16(protocol.InvalidRequest) {
		t.Errorf("error %d", resp.ErrorCode)
	}
}

// Only the broker can read its certificate files, so it validates them before it forwards either kind of request.
func TestForwardingRefusesUnusableCertificates(t *testing.T) {
	b, _, _ := guardedBroker(t)
	b.Configs.Authorizer, b.Control = nil, following{b.Control}
	b.CheckSecurity = func(map[string]configs.Security) error { return errors.New("no such file") }
	const broker, key = kmsg.ConfigResourceTypeBroker, "listener.name.plaintext.ssl.keystore.location"
	for _, req := range []kmsg.Request{
		&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: broker, ResourceName: "1", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: new("x")}}},
		}},
		&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: broker, ResourceName: "1", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: new("x")}}},
		}},
	} {
		resp := authorized[kmsg.Response](t, b, req, 1, nil)
		if code := firstError(reflect.ValueOf(resp).Elem()); code != protocol.InvalidRequest {
			t.Errorf("%T was forwarded: %v", req, code)
		}
	}
}
