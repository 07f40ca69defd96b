package interop

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestCommandsOnKafka runs the client commands that work with any Kafka cluster, on the releases that most users come from.
func TestCommandsOnKafka(t *testing.T) {
	for _, release := range []string{"3.9.1", "4.4.0"} {
		t.Run(release[:3], func(t *testing.T) { testCommands(t, startSite(t, 1, bothSites, withKafka(t, release))) })
	}
}

func testCommands(t *testing.T, s *site) {
	run := func(line string) (string, error) {
		args := strings.Fields(line + " --timeout " + testTimeout.String() + " -b " + s.addr)
		out, err := exec.CommandContext(s.ctx, suite.spec.Binary, args...).CombinedOutput()
		return string(out), err
	}
	// change runs a command once. A broker learns of a change a moment after the controller, so shows waits for its text.
	change := func(line string) string {
		t.Helper()
		out, err := run(line)
		if err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		return out
	}
	shows := func(line, expression string) {
		t.Helper()
		eventuallyLines(t, line, func() string { out, _ := run(line); return out }, expression)
	}

	change("topic create orders --partitions 1")
	shows("topic list", `^orders +1 +1 +ok`)
	change("produce orders -v a")
	change("produce orders -v b")
	shows("consume orders -e", `^a\nb$`)
	change("consume orders --group billing -n 1")
	shows("group list --lag", `^billing +classic +Empty +consumer +1 `)
	if out := change("group describe billing"); !strings.Contains(out, "orders") {
		t.Errorf("the group has no offsets:\n%s", out)
	}
	change("group reset-offsets billing --all-topics --to-latest --execute")
	shows("group list --lag", `^billing .* consumer +0 `)
	change("group delete billing")

	producer := newKgoAt(t, s.addr, kgo.TransactionalID("pay"))
	s.must(producer.BeginTransaction(), producer.ProduceSync(s.ctx, &kgo.Record{Topic: "orders"}).FirstErr())
	shows("transaction list", `^pay .*Ongoing`)
	shows("transaction describe pay", `orders`)
	change("transaction abort-hanging")
	change("transaction abort pay")
	shows("transaction list", `^pay .*(Empty|CompleteAbort)`)

	change("topic delete-records orders --before 1")
	shows("consume orders -e", `\Ab$`)
	change("topic alter orders --partitions 2")
	shows("topic describe orders", `^partitions +2`)
	change("partition elect --all")
	change("partition reassign orders --brokers 1")
	change("partition reassign --list")
	change("config set topic orders max.message.bytes=100000")
	shows("config get topic orders", `^max.message.bytes +100000`)
	change("config set broker default message.max.bytes=2000000")
	shows("config get broker 1 message.max.bytes", `^2000000$`)
	change("config unset broker default message.max.bytes")

	change("acl add read --user ann --topic orders")
	shows("acl list", `User:ann`)
	change("quota set producer_byte_rate=1000000 --user ann")
	shows("quota list", `ann +producer_byte_rate`)
	change("user add ann --password-file " + writeFile(t, "password", passwordOf("ann")))
	shows("user list", `^ann +SCRAM`)
	change("apply -f " + writeFile(t, "cluster.yaml", change("export")))
	change("user remove ann")
	change("quota unset producer_byte_rate --user ann")
	change("acl remove --user ann")

	for _, command := range []string{"", "apis", "controllers", "features", "health", "log-dirs"} {
		change("cluster " + command)
	}
	change("topic delete orders")
}
