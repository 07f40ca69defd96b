//go:build e2e

package console

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/client/command"
)

// kserver runs a command, whose words are separated by spaces, with further arguments.
func (b *browser) kserver(words string, args ...string) string {
	b.t.Helper()
	cl, err := kgo.NewClient(append(client.PrivateAPIs(), kgo.SeedBrokers(b.address))...)
	if err != nil {
		b.t.Fatal(err)
	}
	defer cl.Close()
	line := command.Line{Command: strings.Fields(words), Args: args}
	out, err := cli.Runner{}.Run(b.t.Context(), command.Target{Client: cl, Timeout: time.Minute}, line, "")
	if err != nil {
		b.t.Fatalf("%s: %v", line, err)
	}
	return out
}

// lacks fails if a page has one of these texts.
func lacks(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(page, text) {
			t.Errorf("the page has %q:\n%s", text, page)
		}
	}
}

func TestRemoveOnARowRemovesOnlyThatACL(t *testing.T) {
	b := open(t, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS")
	for _, flags := range []string{"", "--deny", "--host=10.0.0.1", "--host=10.0.0.1 --deny", "--prefixed"} {
		b.kserver("acl add --user=ann --topic=t read " + flags)
	}
	b.kserver("acl add --topic=t read --user", "ann ")
	links := func() (found []string) {
		for _, m := range regexp.MustCompile(`href="(/rule/remove[^"]*)"`).FindAllStringSubmatch(b.get(http.StatusOK, "/rules"), -1) {
			found = append(found, html.UnescapeString(m[1]))
		}
		return found
	}
	all := links()
	for _, link := range all {
		shows(t, b.get(http.StatusOK, link), "1 ACL could be removed")
	}
	for len(all) > 0 {
		last := len(all) - 1
		b.confirm(http.StatusOK, "/rule/remove", b.get(http.StatusOK, all[last]), nil)
		if all = all[:last]; !slices.Equal(links(), all) {
			t.Fatalf("the ACLs are %q, want %q", links(), all)
		}
	}
	// The form has no resource type "user". As a flag, it would select all ACLs of that user.
	lacks(t, b.get(http.StatusOK, "/rule/remove?user=ann&kind=user&resource=bob"), "--user=bob")
}

func TestACLsWithoutAnAuthorizer(t *testing.T) {
	shows(t, open(t).get(http.StatusOK, "/rules"), "This cluster has no authorizer", "authorizer.class.name")
}

func TestResetIsOfferedWhereItChangesASetting(t *testing.T) {
	b := open(t)
	b.kserver("topic create t")
	b.kserver("config set broker default message.max.bytes=2000000")
	const reset = "/settings/unset"
	lacks(t, b.get(http.StatusOK, "/broker/settings?id=1&q=log.flush.interval.messages"), reset)
	lacks(t, b.get(http.StatusOK, "/topic/settings?name=t"), reset)
	shows(t, b.get(http.StatusOK, "/broker/settings?id=1&q=message.max.bytes"),
		reset+"?kind=broker&amp;name=default&amp;key=message.max.bytes")
	for _, key := range []string{"log.flush.interval.messages", "message.max.bytes"} {
		shows(t, b.post(http.StatusUnprocessableEntity, reset, url.Values{"kind": {"broker"}, "name": {"1"}, "key": {key}}), "keeps its value")
	}
	b.change(reset, url.Values{"kind": {"broker"}, "name": {"default"}, "key": {"message.max.bytes"}}, nil)
}

func TestPreviewOfAResetHasTheUnitOfTheSetting(t *testing.T) {
	b := open(t)
	b.kserver("config set broker 1 log.retention.ms=1000")
	b.await("/broker/settings?id=1&q=log.retention.ms", "<code>1000</code>")
	b.change("/settings/unset", url.Values{"kind": {"broker"}, "name": {"1"}, "key": {"log.retention.ms"}}, nil,
		"<td>1000</td><td>604800000</td>")
}

func TestUnsetSettingsAreNotHidden(t *testing.T) {
	shows(t, open(t).get(http.StatusOK, "/broker/settings?id=1&q=log.retention.ms"), "<i>not set</i>", `key=log.retention.ms&amp;value="`)
}

func TestResetOffsetsRefusesAValueWithoutItsMode(t *testing.T) {
	b := open(t)
	b.kserver("topic create pay --partitions=2")
	const path = "/group/reset-offsets"
	shows(t, b.post(http.StatusUnprocessableEntity, path, url.Values{"group": {"g"}, "topic": {"pay"}, "to": {"earliest"}, "value": {"1200"}}),
		`id="to-problem">Choose whether`)
}

func TestPartitionsMayBeTypedAsShown(t *testing.T) {
	b := open(t)
	b.kserver("topic create pay --partitions=2")
	for _, partition := range []string{"pay/1", "pay 1", "pay:1"} {
		plan := b.post(http.StatusOK, "/group/reset-offsets", url.Values{"group": {"g"}, "topic": {partition}, "to": {"latest"}})
		shows(t, plan, ">pay/1<")
		lacks(t, plan, "pay/0")
	}
}

// Two requests with the same confirmation shift the offsets once, and both report that.
func TestAConfirmationTakesEffectOnce(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.produce(&kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t"})
	b.kserver("group reset-offsets g --topic=t --to-earliest --execute")
	const path = "/group/reset-offsets"
	plan := b.post(http.StatusOK, path, url.Values{"group": {"g"}, "to": {"shift-by"}, "value": {"1"}})
	for range 2 {
		shows(t, b.confirm(http.StatusOK, path, plan, nil), "Done: ", ">offset 1<")
	}
}

func TestSendCreatesNoTopic(t *testing.T) {
	b := open(t)
	shows(t, b.post(http.StatusUnprocessableEntity, "/messages/send", url.Values{"topic": {"gone"}, "value": {"typed"}}),
		"There is no topic gone.", "typed</textarea>")
	lacks(t, b.kserver("topic list"), "gone")
}

func TestEditingAddsNoSchema(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.produce(
		&kgo.Record{Topic: "_schemas", Key: []byte(`{"keytype":"SCHEMA","subject":"t-value","version":1}`),
			Value: []byte(`{"id":1,"schema":"\"int\""}`)},
		&kgo.Record{Topic: "t", Value: []byte("7")},
	)
	shows(t, b.get(http.StatusOK, "/messages/send?topic=t"), `name="value-subject" value="t-value"`)
	shows(t, b.get(http.StatusOK, "/messages/send?topic=t&partition=0&offset=0"), `name="value-subject" value=""`)
}

func TestAFailedResendKeepsItsForm(t *testing.T) {
	b := open(t, "num.partitions", "1")
	b.produce(&kgo.Record{Topic: "t", Value: []byte("a value of some length")})
	b.kserver("topic create small --config=max.message.bytes=70")
	address := messageAddress("/message", "t", 0, 0)
	shows(t, b.post(http.StatusNotFound, address, url.Values{"to": {"typo"}}), `name="to" value="typo"`)
	page := b.post(http.StatusRequestEntityTooLarge, address, url.Values{"to": {"small"}})
	shows(t, page, "exceeds max.message.bytes of the topic small", `name="to" value="small"`)
	lacks(t, page, "--max-message-bytes")
}

func TestAFormOffersWhatItsErrorAdvises(t *testing.T) {
	b, stop := openTwo(t)
	b.await("/health", "2 of 2")
	b.kserver("topic create t --partitions=1 --replicas=1")
	b.awaitTopicOnOther("t")
	b.kserver("partition reassign t --to=1")
	stop()
	b.await("/health", "1 of 2")
	move := url.Values{"topic": {"t"}, "to": {"1,2"}}
	page := b.post(http.StatusUnprocessableEntity, "/partition/reassign", move)
	shows(t, page, "use “Accept the risks” to continue", `name="force"`)
	lacks(t, page, "--force", "kserver: ")
	move.Set("force", "yes")
	shows(t, b.post(http.StatusOK, "/partition/reassign", move), `role="alert">Broker 2 is down: a move to it cannot complete`)
}

func TestRemovingTheUserOfTheNodesWarns(t *testing.T) {
	logins := []string{
		"controller.listener.names", "CONTROLLER", "security.inter.broker.protocol", "SASL_PLAINTEXT",
		"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"sasl.enabled.mechanisms", "SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512",
		"sasl.jaas.config", `org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";`,
	}
	const listeners = "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"
	first, cfg, _ := startBroker(t, append(logins, "node.id", "1", "process.roles", "broker,controller",
		"listeners", listeners+",CONTROLLER://127.0.0.1:0")...)
	b := consoleOf(t, first, cfg)
	b.change("/user/add", url.Values{"user": {"node"}}, url.Values{"secret": {"secret"}})
	startBroker(t, append(logins, "node.id", "2", "process.roles", "broker", "listeners", listeners,
		"controller.quorum.bootstrap.servers", addressOf(first, "CONTROLLER"))...)
	b.await("/user/remove?user=node", `role="alert">The nodes [1 2] log in as node`)
	shows(t, b.post(http.StatusOK, "/user/add", url.Values{"user": {"node"}}), "locks them out")
}
