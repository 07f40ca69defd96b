//go:build e2e

package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
)

// agedTopics starts a broker that keeps records for 5 days. Its topics have a record from each of the last 10 days, or from
// each of the last 4 if they inherit that retention.
func agedTopics(t *testing.T) user {
	address := startBroker(t, configs.FlagSetting("log.retention.hours", "120"))
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.run(exitOK, words("topic create forever -c retention.ms=-1")...)
	u.run(exitOK, words("topic create table -c cleanup.policy=compact -c segment.ms=9000000000")...)
	u.run(exitOK, words("topic create plain empty")...)
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for topic, days := range map[string]time.Duration{"forever": 10, "table": 10, "plain": 4} {
		for ; days > 0; days-- {
			r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: make([]byte, 1000), Timestamp: time.Now().Add((12 - 24*days) * time.Hour)}
			if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	return u
}

func TestPreviewsCountTheLoss(t *testing.T) {
	t.Parallel()
	u := agedTopics(t)
	apply := "apply -f " + u.file("topics: [{name: forever}, {name: plain}]")
	previews := func(line, want string) {
		t.Helper()
		_, stdout, stderr := u.execute(words(line + " --dry-run")...)
		if _, got, _ := strings.Cut(stdout, "Warning: Topic "); !strings.HasPrefix(got, want) || stdout == "" ||
			strings.Count(stdout, "Warning") != min(1, len(want)) {
			t.Errorf("%s does not preview %q:\n%s%s", line, want, stdout, stderr)
		}
	}
	previews("config set topic forever retention.ms=7", "forever loses 10 of its 10 records: records older than 7 ms.")
	previews("topic alter forever empty -c retention.ms=172800000", "forever loses up to 8 of its 10 records: records older than 2 days. "+
		"Retention deletes only whole segments")
	previews("config unset topic forever retention.ms", "forever loses up to 5 of its 10 records: records older than 5 days.")
	previews(apply+" --prune settings", "forever loses up to 5 of")
	previews(apply+" --prune topics", "table loses 10 of its 10 records: the topic is deleted.")
	previews("config set topic forever retention.bytes=3000", "forever loses about 7 of")
	previews("config set topic forever cleanup.policy=compact", "forever loses up to 10 of")
	previews("config set topic table cleanup.policy=compact,delete", "table loses up to 5 of")
	previews("config unset topic table cleanup.policy", "table loses up to 5 of")
	previews("config set topic table delete.retention.ms=5", "table loses up to 10 of its 10 records: tombstones")
	previews("config set broker default log.retention.ms=86400000", "plain loses up to 3 of its 4")
	previews("config set broker 1 log.retention.ms=7", "plain loses 4 of")
	previews("topic delete-records plain --before 1", "plain loses 1 of its 4")
	previews("config set topic table retention.ms=7", "")
	previews("config set topic forever retention.ms=900000000", "")
	previews("config set topic forever retention.bytes=9223372036854775806", "")

	u.run(exitOK, words("config set broker 1 log.retention.ms=-1")...)
	previews("config set broker default log.retention.ms=7", "")
	u.run(exitOK, words("config set broker default log.retention.ms=7")...)
	previews("config unset broker 1 log.retention.ms", "plain loses 4 of")
	u.contains(exitOK, "topic alter plain -c retention.ms=7 --dry-run -o json", `"precision": "exact", "records": 4, "of": 4`)
	u.contains(exitOK, "config set topic plain retention.ms=7", "1 setting changed", "warning: Topic plain loses 4 of")
}

func TestUnsetSaysWhatItChanges(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("log.retention.hours", "120"))}}
	u.run(exitOK, words("config set broker 1 log.retention.ms=7")...)
	u.contains(exitOK, "config unset broker 1 log.retention.ms --dry-run", "7 -> 432000000")
	u.contains(exitOK, "config unset broker 1 log.retention.ms", "1 setting changed")
	u.contains(exitOK, "config unset broker 1 log.retention.ms", "0 settings changed", "keeps its value")
}

func TestLossOfAnOfflinePartitionIsUnknown(t *testing.T) {
	t.Parallel()
	c := startPolicyCluster(t)
	c.run(exitOK, words("topic create orders -p 3 -r 1")...)
	c.kill(3)
	c.contains(exitOK, "config set topic orders retention.ms=7 --dry-run", "Topic orders may lose an unknown number of records")
}

func TestTerminalAsksBeforeALoss(t *testing.T) {
	u := agedTopics(t)
	defer func(in *os.File) { os.Stdin = in }(os.Stdin)
	for _, c := range []struct {
		line, typed string
		code        int
		after       string
	}{
		{"config set topic forever retention.ms=7", "\n", exitFailed, "-1"},
		{"topic alter forever --unset retention.ms", "no\n", exitFailed, "-1"},
		{"apply --prune topics -f " + u.file("topics: []"), "\x04", exitFailed, "-1"},
		{"config set topic forever retention.ms=900000000", "", exitOK, "900000000"},
		{"config set topic forever retention.ms=200000000", "y\n", exitOK, "200000000"},
		{"config set topic forever retention.ms=7 --yes", "", exitOK, "7"},
	} {
		screen, terminal := openTerminal(t)
		if _, err := screen.WriteString(c.typed + "\n"); err != nil {
			t.Fatal(err)
		}
		os.Stdin = terminal
		code := run(words(c.line), u.environ, terminal, terminal)
		terminal.Close()
		if text, _ := io.ReadAll(screen); code != c.code || strings.Contains(string(text), "Continue?") != (c.typed != "") {
			t.Errorf("%s: exit code %d: %s", c.line, code, text)
		}
		u.prints(c.after+"\n", words("config get topic forever retention.ms")...)
	}
}

func TestApplyPrunesOnlyItsPrefixes(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("allow.everyone.if.no.acl.found", "true"),
		configs.FlagSetting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))}}
	u.run(exitOK, words("topic create shop.new shop.old kafka.old bank.open bank.hidden")...)
	for _, line := range []string{"ann --topic bank.hidden read", "ann --group shop.old read", "ANONYMOUS --cluster all"} {
		u.run(exitOK, words("acl add --user "+line)...)
	}
	apply := "apply --prune topics,acls -f " + u.file("{topics: [{name: shop.new}], acls: [], quotas: []}")
	u.contains(client.ExitUsage, apply+" --prefix=", "--prefix is empty")
	u.contains(client.ExitUsage, apply+" --prefix shop.*", "no pattern")
	u.contains(exitFailed, apply+" --prefix kafka", "input:1: topic shop.new: outside --prefix")
	u.contains(exitFailed, apply+" --prefix shop. --prefix bank.", "hidden by ACLs", "nothing was changed")
	text, _ := u.run(exitOK, words(apply+" --prefix shop. --prefix kafka")...)
	if strings.Count(text, ".old") != 3 || strings.Contains(text, "bank") || strings.Contains(text, "ANONYMOUS") {
		t.Error(text)
	}
}

func TestHiddenSizesAreUnknown(t *testing.T) {
	t.Parallel()
	admin, ann := adminAndAnn(t)
	admin.run(exitOK, "produce", "orders", "--file", admin.file("1\n2\n3\n"))
	admin.run(exitOK, words("acl add --user ann --topic orders all")...)
	ann.contains(exitOK, "topic delete orders --dry-run", "records 3 -> none", "size on disk unknown -> none")
	ann.contains(exitOK, "config set topic orders retention.bytes=1000000000000 --dry-run",
		"may lose an unknown number of records", "Describe on the cluster")
}

func TestSizesOnAStoppedBrokerAreUnknown(t *testing.T) {
	t.Parallel()
	c := startPolicyCluster(t)
	c.run(exitOK, words("topic create orders -p 3 -r 1")...)
	c.kill(3)
	c.contains(exitOK, "topic delete orders --dry-run", "records unknown -> none", "size on disk unknown -> none")
	c.contains(exitOK, "cluster drain 3 --dry-run", "to copy none -> unknown")
}

// Records with old timestamps stay only while nobody has set a retention, so setting even a longer one deletes them.
func TestPreviewOfTheFirstRetention(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	for topic, days := range map[string]int{"copy": 60, "plain": 10} {
		record := fmt.Sprintf(`{"timestamp":%d,"value":"v"}`, time.Now().AddDate(0, 0, -days).UnixMilli())
		u.run(exitOK, "topic", "create", topic)
		u.run(exitOK, "produce", topic, "--input", "json", "--file", u.file(record))
	}
	for line, want := range map[string]string{
		"config set topic copy retention.ms=2592000000":         "copy loses 1 of its 1",
		"config set broker default log.retention.ms=2592000000": "copy loses 1 of its 1",
		"config set topic copy retention.ms=7776000000":         "",
		"config set topic copy retention.ms=-1":                 "",
		"config set topic copy retention.bytes=1000000":         "",
		"config set topic plain retention.ms=604800000":         "",
	} {
		_, stdout, stderr := u.execute(words(line + " --dry-run")...)
		if !strings.Contains(stdout, want) || strings.Count(stdout, "Warning") != min(1, len(want)) || stdout == "" {
			t.Errorf("%s does not preview %q:\n%s%s", line, want, stdout, stderr)
		}
	}
}
