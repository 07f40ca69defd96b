//go:build e2e

package cluster

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/cluster/configs"
)

// withGroups are the settings of nodes that take unsigned tokens with groups. The nodes are the user x.
var withGroups = []string{
	"listeners", "SASL_PLAINTEXT://127.0.0.1:0", "listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
	"sasl.enabled.mechanisms", "OAUTHBEARER,SCRAM-SHA-256", saslListener + "oauthbearer.sasl.jaas.config", unsecuredTokens,
	"sasl.mechanism.inter.broker.protocol", "OAUTHBEARER", configs.GroupsClaim, "groups", "delegation.token.secret.key", "secret",
	"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users", "User:x;User:ANONYMOUS;User:admin;Group:platform",
}

func memberToken(user string, expires time.Time, groups ...string) string {
	claims, _ := json.Marshal(map[string]any{"sub": user, "exp": expires.Unix(), "groups": groups})
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(claims) + "."
}

func asMember(user string, expires time.Time, groups ...string) kgo.Opt {
	return kgo.SASL(oauth.Auth{Token: memberToken(user, expires, groups...)}.AsMechanism())
}

// sendToken logs in, and returns the broker's refusal, or "".
func (c *rawConn) sendToken(token string) string {
	c.send(1, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OAUTHBEARER"})
	c.receive(1, kmsg.NewPtrSASLHandshakeResponse())
	c.send(2, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("n,,\x01auth=Bearer " + token + "\x01\x01")})
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	c.receive(2, resp)
	return string(resp.SASLAuthBytes)
}

// teamACLs lets the group shop and the user ann use the topics shop-*, and denies them to the group guests.
func teamACLs(t *testing.T, nodes ...*Broker) {
	admin := kadm.NewClient(client(t, nodes[0], asMember("pat", time.Now().Add(time.Hour), "platform")))
	acls := kadm.NewACLs().Topics("shop-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll)
	results, err := admin.CreateACLs(testContext(t), acls.Allow("Group:shop", "User:ann").Deny("Group:guests"))
	for _, r := range results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitMetadata(t, nodes)
}

// mayCreate asks the client's seed broker to validate the creation of a topic.
func mayCreate(t *testing.T, cl *kgo.Client, topic string) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly, req.Topics = true, []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}
	resp, err := req.RequestWith(testContext(t), cl.SeedBrokers()[0])
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// TestGroupsReachTheController: two of the three nodes forward the requests.
func TestGroupsReachTheController(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3, withGroups...)
	teamACLs(t, nodes...)
	expires := time.Now().Add(time.Hour).Truncate(time.Second)
	for i, b := range nodes {
		if err := mayCreate(t, client(t, b, asMember("bob", expires, "a,b", "shop")), "shop-carts"); err != nil {
			t.Errorf("node %d, a member: %v", i+1, err)
		}
		guest := client(t, b, asMember("ann", expires, "guests"))
		if err := mayCreate(t, guest, "shop-carts"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("node %d, a user with an ACL in a group that is denied: %v", i+1, err)
		}

		token, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(testContext(t), guest.SeedBrokers()[0])
		if err != nil || token.ErrorCode != 0 || token.MaxTimestamp != expires.UnixMilli() || token.ExpiryTimestamp > token.MaxTimestamp {
			t.Fatalf("node %d: the groups end at %d, and the delegation token is %+v, %v", i+1, expires.UnixMilli(), token, err)
		}
		job := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
		asJob := client(t, b, kgo.SASL(job.AsSha256Mechanism()))
		if err := mayCreate(t, asJob, "shop-carts"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("node %d, with the delegation token: %v", i+1, err)
		}
	}
}

// TestGroupsEndWithTheToken: a connection has the groups of its last login.
func TestGroupsEndWithTheToken(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 1, withGroups...)
	teamACLs(t, nodes...)
	c := dialRaw(t, nodes[0])
	for _, groups := range [][]string{{"shop"}, nil, {"shop"}, {"shop", "guests"}} {
		c.sendToken(memberToken("bob", time.Now().Add(time.Hour), groups...))
		c.send(3, &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: new("shop-carts")}}})
		resp := &kmsg.MetadataResponse{Version: 4}
		c.receive(3, resp)
		if denied := resp.Topics[0].ErrorCode == kerr.TopicAuthorizationFailed.Code; denied == (len(groups) == 1) {
			t.Errorf("in the groups %q: error %d", groups, resp.Topics[0].ErrorCode)
		}
	}
}

func TestTokenTakesNoSuperUsersName(t *testing.T) {
	t.Parallel()
	b, expires := startNodes(t, 1, withGroups...)[0], time.Now().Add(time.Hour)
	refusal := func(user string) string { return dialRaw(t, b).sendToken(memberToken(user, expires)) }
	earlier := dialRaw(t, b)
	if text := earlier.sendToken(memberToken("admin", expires)); text != "" {
		t.Errorf("a super user without a password: %s", text)
	}
	admin := client(t, b, asMember("pat", expires, "platform"))
	err := errors.Join(alterPassword(t, admin, "admin", "1"), alterPassword(t, admin, "x", "1"), alterPassword(t, admin, "ann", "1"))
	if err != nil {
		t.Fatal(err)
	}
	earlier.send(3, &kmsg.MetadataRequest{Version: 4})
	if _, err := earlier.Read(make([]byte, 1)); err == nil {
		t.Error("a token that has logged in before the password was known is still a super user")
	}
	for user, want := range map[string]string{
		"admin": "with a password", " admin": "with a password", "ANONYMOUS": "no login", "x": "", "ann": "",
	} {
		if text := refusal(user); !strings.Contains(text, want) || (text == "") != (want == "") {
			t.Errorf("a token for %q: %q, want %q", user, text, want)
		}
	}
}
