// Package waystest tries the ways into a node that docs/security.md lists, without a credential and as a user without ACLs. The tests of
// the manual run it on the production checklist's cluster, and those of the chart on the chart's. TrySignOn tries
// the ways that single sign-on and groups add.
package waystest

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/client"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// The cluster must have this topic, and these users. Stranger has no ACL, and Scraper has what the manual gives to Prometheus.
const (
	Topic    = "orders"
	Stranger = "mallory"
	Scraper  = "prometheus"
	Password = "the-password" // of both
)

const timeout = time.Minute

// Node has the addresses of a node that uses SASL_SSL with SCRAM-SHA-512. A service that the node lacks is empty.
type Node struct {
	Clients           []string // host:port
	Controller        string   // host:port
	Metrics           []string // base URLs
	Console, Registry string   // base URLs
}

// Try fails the test if a way into the node serves more than the manual says.
func Try(t *testing.T, n Node) {
	for _, address := range n.Clients {
		tryListener(t, address)
		tryTopicsAndLinks(t, connect(t, address, Stranger), address)
	}
	if n.Controller != "" {
		tryListener(t, n.Controller)
	}
	for _, base := range n.Metrics {
		ask(t, "GET", base+"/metrics", "", http.StatusUnauthorized)
		ask(t, "GET", base+"/metrics", Stranger, http.StatusForbidden)
		if !strings.Contains(ask(t, "GET", base+"/metrics", Scraper, http.StatusOK), "kserver_log_dir_online") {
			t.Errorf("%s gives the scraper no metrics", base)
		}
		for _, path := range []string{"/livez", "/readyz?verbose"} {
			ask(t, "GET", base+path, "", http.StatusOK)
		}
		for _, path := range []string{"/", "/readyz/in-sync?verbose", "/healthz/cluster", "/healthz/safe-to-stop"} {
			ask(t, "GET", base+path, "", anyStatus)
		}
		ask(t, "GET", base+"/debug/pprof/heap", Stranger, http.StatusNotFound)
	}
	if n.Console != "" {
		tryConsole(t, n.Console)
	}
	if n.Registry != "" {
		tryRegistry(t, n.Registry)
	}
}

// unverified suits a client that does not care whom it talks to.
func unverified() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// connect returns a client of one listener. The user "" does not log in.
func connect(t *testing.T, address, user string) *kgo.Broker {
	options := append(client.PrivateAPIs(), kgo.SeedBrokers(address), kgo.DialTLSConfig(unverified()))
	if user != "" {
		options = append(options, kgo.SASL(scram.Auth{User: user, Pass: Password}.AsSha512Mechanism()))
	}
	c, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c.SeedBrokers()[0]
}

// tryListener sends the requests that brokers and controllers both serve.
func tryListener(t *testing.T, address string) {
	acls := &kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny}
	acls.Operation, acls.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	if resp, err := acls.RequestWith(t.Context(), connect(t, address, "")); err == nil {
		t.Errorf("%s responds without a login: %+v", address, resp)
	}
	stranger := connect(t, address, Stranger)
	if resp, err := acls.RequestWith(t.Context(), stranger); err != nil || resp.ErrorCode != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("%s, the ACLs: %+v, %v", address, resp, err)
	}
	users, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(t.Context(), stranger)
	if err == nil && len(users.Results) > 0 {
		t.Errorf("%s, the users: %+v", address, users)
	}
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Topics = []kmsg.FetchRequestTopic{
		{Topic: protocol.ClusterMetadataTopic, TopicID: [16]byte{15: 1}, Partitions: []kmsg.FetchRequestTopicPartition{partition}},
	}
	log, err := fetch.RequestWith(t.Context(), stranger)
	if err != nil || log.ErrorCode == 0 && log.Topics[0].Partitions[0].ErrorCode == 0 {
		t.Errorf("%s, the metadata log: %+v, %v", address, log, err)
	}
}

func tryTopicsAndLinks(t *testing.T, stranger *kgo.Broker, address string) {
	if resp, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), stranger); err != nil || len(resp.Topics) > 0 {
		t.Errorf("%s, the topics: %+v, %v", address, resp, err)
	}
	offsets := kmsg.NewPtrListOffsetsRequest()
	offsets.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}}}
	resp, err := offsets.RequestWith(t.Context(), stranger)
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		t.Errorf("%s, the offsets: %+v, %v", address, resp, err)
	}
	_, err = client.AlterLink(t.Context(), stranger, operations.AlterLink{
		Action: operations.LinkCreate, Name: "copy", Settings: &operations.LinkSettings{SourceConfig: "prod.properties", Topics: []string{".*"}},
	})
	if !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("%s, the file of a link: %v", address, err)
	}
}

func tryConsole(t *testing.T, base string) {
	for _, path := range []string{
		"/", "/health", "/topics", "/groups", "/top", "/brokers", "/node", "/links", "/schemas", "/transactions", "/users", "/rules", "/quotas",
	} {
		ask(t, "GET", base+path, "", http.StatusSeeOther)
		ask(t, "GET", base+path, Stranger, anyStatus)
	}
	for _, path := range []string{"/messages?topic=" + Topic, "/schema?subject=" + Topic + "-value"} {
		ask(t, "GET", base+path, "", http.StatusSeeOther)
		ask(t, "GET", base+path, Stranger, http.StatusForbidden)
	}
	ask(t, "GET", base+"/topics", Stranger, http.StatusOK)
	ask(t, "GET", base+"/debug/pprof/heap", Stranger, http.StatusNotFound)
}

func tryRegistry(t *testing.T, base string) {
	const subject = "/subjects/" + Topic + "-value"
	for request, status := range map[string]int{
		"GET /subjects": http.StatusOK, "GET /schemas": http.StatusOK, "GET /config": http.StatusForbidden,
		"GET " + subject + "/versions": http.StatusForbidden, "DELETE " + subject: http.StatusForbidden,
	} {
		method, path, _ := strings.Cut(request, " ")
		ask(t, method, base+path, "", http.StatusUnauthorized)
		ask(t, method, base+path, Stranger, status)
	}
	ask(t, "GET", base+"/debug/pprof/heap", Stranger, http.StatusNotFound)
}

const anyStatus = 0

// remote connects from an address that a node treats like another machine's.
var remote = http.Client{
	Timeout:       timeout,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: unverified(),
		DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).DialContext,
	},
}

// ask sends a request as a user, or without a credential for "". Only the scraper may learn a name from the response.
func ask(t *testing.T, method, url, user string, status int) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, Password)
	}
	resp, err := remote.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || status != anyStatus && resp.StatusCode != status {
		t.Errorf("%s %s as %q: status %d, want %d: %.200s (%v)", method, url, user, resp.StatusCode, status, body, err)
	}
	for _, name := range []string{Topic, Scraper} {
		if _, after, shown := strings.Cut(string(body), name); shown && user != Scraper && !strings.Contains(url, name) {
			t.Errorf("%s %s as %q shows %s%.100s", method, url, user, name, after)
		}
	}
	return string(body)
}
