//go:build e2e

package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kserver/client/cli"
	"kserver/client/command"
)

func TestUserSeesHerTopicAndWhatSheLacks(t *testing.T) {
	b := open(t, "listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="a" user_ann="b";`,
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:admin")
	admin, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.SASL(plain.Auth{User: "admin", Pass: "a"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	for _, text := range []string{
		"topic create orders in out", "produce in --value x", "produce out --value x", "acl add --user ann --topic orders read write",
		"acl add --user ann --topic in read", "acl add --user ann --topic out write",
	} {
		target, line := command.Target{Client: admin, Timeout: viewTimeout}, command.Line{Command: strings.Fields(text)}
		if _, err := (cli.Runner{}).Run(t.Context(), target, line, ""); err != nil {
			t.Fatal(text, err)
		}
	}
	b.post(http.StatusOK, "/login", url.Values{"user": {"ann"}, "password": {"b"}})
	shows(t, b.get(http.StatusOK, "/topic?name=orders"), "<h2>Partitions</h2>", "DescribeConfigs")
	for path, needs := range map[string]string{
		"/topic/settings?name=orders":             "DescribeConfigs on the topic orders",
		"/topic?name=other":                       "Describe on the topic other",
		"/messages?topic=out":                     "Read on the topic out",
		"/message?topic=out&partition=0&offset=0": "Read on the topic out",
		"/group?name=<b>":                         "Describe on the group &lt;b&gt;",
		"/users":                                  "Describe on the cluster",
		"/rules":                                  "Describe on the cluster",
		"/top":                                    "Describe on the cluster",
		"/quotas":                                 "DescribeConfigs on the cluster",
	} {
		shows(t, b.get(http.StatusForbidden, path), "requires "+needs+".")
	}
	follow(t, b.get(http.StatusForbidden, "/topic/settings?name=orders"), "Messages")
	shows(t, b.post(http.StatusForbidden, "/message?topic=in&partition=0&offset=0", nil), "requires Write on the topic in.")
	for path, needs := range map[string]string{"/messages/send": "Write", "/topic/delete": "Delete", "/topic/partitions": "Alter"} {
		form := url.Values{"topic": {"in"}, "partitions": {"5"}, "key-subject": {""}, "value-subject": {""}}
		shows(t, b.post(http.StatusUnprocessableEntity, path, form), "requires "+needs+" on the topic in.")
	}
}
