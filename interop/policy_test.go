package interop

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// Under the topic policy that the production checklist recommends, Kafka's tools show why they are refused, and Kafka Streams runs.
func TestToolsAndStreamsUnderThePolicy(t *testing.T) {
	t.Parallel()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("only kserver has the settings topic.policy.*")
	}
	page, err := os.ReadFile("../docs/production.md")
	if err != nil {
		t.Fatal(err)
	}
	var policy []string
	for _, m := range regexp.MustCompile(`(topic\.policy\.[a-z.]+)=(\S+)`).FindAllStringSubmatch(string(page), -1) {
		policy = append(policy, m[1]+"=["+m[2]+"]")
	}
	everywhere := addresses(startCluster(t, 3, map[string]string{"default.replication.factor": "3", "min.insync.replicas": "2"}))
	says := func(class, line, want string) {
		t.Helper()
		r := runDriver(t, "", class, strings.Fields("--bootstrap-server "+everywhere+" "+line)...)
		wantLines(t, line, r.Out+r.Err, want)
	}
	says(classTopics, "--create --topic orders", "Created")
	protect := exec.CommandContext(testContext(t), suite.spec.Binary, "topic", "protect", "orders", "-b", everywhere)
	if out, err := protect.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	says(classConfigs, "--alter --broker-defaults --add-config "+strings.Join(policy, ","), "Completed")

	client := newKgoAt(t, everywhere)
	for _, protocol := range []string{"classic", "streams"} {
		ctx, input, output := testContext(t), protocol+"-input", protocol+"-output"
		if _, err := kadm.NewClient(client).CreateTopics(ctx, 3, -1, nil, input, output); err != nil {
			t.Fatal(err)
		}
		app := startWordCount(t, everywhere, protocol, input, output, "group.protocol="+protocol, "processing.guarantee=exactly_once_v2")
		for i := range 6 {
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: input, Value: fmt.Append(nil, "word", i%3)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		newCounts(t, everywhere, output).await(t, ctx, 3, 2)
		app.close(t)
	}

	move := writeFile(t, "move.json", `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}`)
	trim := writeFile(t, "trim.json", `{"version":1,"partitions":[{"topic":"orders","partition":0,"offset":-1}]}`)
	says(classTopics, "--create --topic thin --replication-factor 1", "below topic.policy.min.replication.factor=3")
	says(classTopics, "--alter --topic orders --partitions 9000", "above topic.policy.max.partitions")
	says(classTopics, "--delete --topic orders", "in topic.policy.protected")
	says(classConfigs, "--alter --topic orders --add-config unclean.leader.election.enable=true", "outside topic.policy.allowed.configs")
	says(classReassign, "--execute --reassignment-json-file "+move, "below topic.policy.min.replication.factor=3")
	says(classDeleteRecords, "--offset-json-file "+trim, "PolicyViolationException")
}
