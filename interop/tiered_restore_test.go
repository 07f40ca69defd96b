package interop

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// restoreUser runs commands against a cluster with a bucket in MinIO.
type restoreUser struct {
	t        *testing.T
	settings map[string]string
	config   string // a file with the settings
	nodes    []*broker.Broker
}

func newRestoreUser(t *testing.T) *restoreUser {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("Apache Kafka has no restore")
	}
	endpoint := startMinIO(t)
	addMinIOUser(t, endpoint, "writer", "s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload")
	addMinIOUser(t, endpoint, "reader", "s3:GetObject")
	return (&restoreUser{t: t, settings: map[string]string{
		"remote.log.storage.url": s3URL(endpoint.String()), "remote.log.storage.secret.access.key": s3SecretKey,
		"remote.log.manager.task.interval.ms": "100", "remote.log.backup.interval.ms": "100", "remote.log.upload.max.delay.ms": "200",
	}}).as("writer")
}

// as returns a user of the same bucket with other credentials, and without a cluster.
func (u *restoreUser) as(name string) *restoreUser {
	t := u.t
	u = &restoreUser{t: t, config: filepath.Join(t.TempDir(), "server.properties"), settings: maps.Clone(u.settings)}
	u.settings["remote.log.storage.access.key.id"] = name
	properties := ""
	for key, value := range u.settings {
		properties += key + "=" + value + "\n"
	}
	if err := os.WriteFile(u.config, []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	return u
}

func (u *restoreUser) run(input, command string) string {
	u.t.Helper()
	args := strings.Fields(command)
	if args[0] == "restore" {
		args = append(args, "--config", u.config)
	}
	cmd := exec.CommandContext(u.t.Context(), suite.spec.Binary, args...)
	cmd.Env, cmd.Stdin, cmd.Stderr = []string{"KSERVER_BOOTSTRAP=" + addresses(u.nodes)}, strings.NewReader(input), u.t.Output()
	out, err := cmd.Output()
	if err != nil && command != "restore list" { // the bucket is empty at first
		u.t.Fatalf("kserver %s: %v\n%s", command, err, out)
	}
	return string(out)
}

// TestTieredRestore restores a tiered and a compacted topic from MinIO into a new cluster. It takes more
// than a minute, because the restore watches the bucket for writes of the old cluster.
func TestTieredRestore(t *testing.T) {
	u := newRestoreUser(t)
	topics := map[string]string{"orders": "remote.storage.enable=true", "prices": "cleanup.policy=compact"}
	u.nodes = startCluster(t, 3, u.settings)
	for topic, setting := range topics {
		u.run("", "topic create "+topic+" -p 1 --config "+setting)
		u.run("a\nb\n", "produce "+topic+" --key k")
		eventuallyLines(t, "the upload", func() string { return u.run("", "restore list") }, "^"+topic+` .* 2 +\d{4}-`)
	}
	if err := broker.KillAll(u.nodes); err != nil {
		t.Fatal(err)
	}

	u.nodes = startCluster(t, 3, u.settings)
	u.run("", "restore cluster")
	for topic := range topics {
		u.run("c\n", "produce "+topic+" --key k")
		if got := u.run("", "consume "+topic+" --exit-at-end"); got != "a\nb\nc\n" {
			t.Errorf("%s has %q, want the restored records and a new one", topic, got)
		}
		eventuallyLines(t, "a new upload", func() string { return u.run("", "restore list") }, "^"+topic+` .* 3 +\d{4}-`)
	}
}

// startCopying runs an application that copies "inputs" to "outputs" in transactions, until stop is called.
func startCopying(t *testing.T, nodes []*broker.Broker) (stop func()) {
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(strings.Split(addresses(nodes), ",")...), kgo.TransactionalID("copier"),
		kgo.ConsumerGroup("copier"), kgo.ConsumeTopics("inputs"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		defer session.Close()
		for ctx.Err() == nil {
			var outputs []*kgo.Record
			session.PollFetches(ctx).EachRecord(func(r *kgo.Record) { outputs = append(outputs, &kgo.Record{Topic: "outputs", Value: r.Value}) })
			if len(outputs) == 0 || session.Begin() != nil {
				continue
			}
			written := session.ProduceSync(ctx, outputs...).FirstErr() == nil
			if _, err := session.End(ctx, kgo.TransactionEndTry(written)); err != nil && ctx.Err() == nil {
				t.Log("the copier:", err)
			}
		}
	}()
	stop = func() {
		cancel()
		<-stopped
	}
	t.Cleanup(stop)
	return stop
}

// awaitOutputs waits until each value of "inputs" is in "outputs".
func (u *restoreUser) awaitOutputs() {
	u.t.Helper()
	inputs := strings.Fields(u.run("", "consume inputs --exit-at-end"))
	if len(inputs) == 0 {
		u.t.Fatal("there are no inputs")
	}
	eventually(u.t, "the outputs", func() error {
		outputs := strings.Fields(u.run("", "consume outputs --exit-at-end"))
		if i := slices.IndexFunc(inputs, func(input string) bool { return !slices.Contains(outputs, input) }); i >= 0 {
			return fmt.Errorf("the input %s has no output", inputs[i])
		}
		return nil
	})
}

// TestTieredRestoreUnderAnApplication rehearses a restore beside a running cluster, and then loses all disks of that cluster.
// The bucket then has all inputs, and the application has committed them, but their last outputs are not uploaded.
func TestTieredRestoreUnderAnApplication(t *testing.T) {
	u := newRestoreUser(t)
	u.nodes = startCluster(t, 3, u.settings)
	for _, topic := range []string{"inputs", "outputs"} {
		u.run("", "topic create "+topic+" -p 1 --config remote.storage.enable=true")
	}
	stop := startCopying(t, u.nodes)
	feed := func(values string, end int) {
		u.run(values, "produce inputs")
		u.awaitOutputs()
		eventuallyLines(t, "the upload", func() string { return u.run("", "restore list") }, fmt.Sprintf(`^inputs .* %d +\d{4}-`, end))
	}
	feed("a\nb\n", 2)

	scratch := u.as("reader")
	scratch.nodes = startCluster(t, 3, scratch.settings)
	scratch.run("", "restore verify")
	scratch.run("", "restore cluster --rehearse")
	if got := scratch.run("", "consume inputs --exit-at-end"); got != "a\nb\n" {
		t.Errorf("the rehearsal has the inputs %q", got)
	}
	if err := broker.KillAll(scratch.nodes); err != nil {
		t.Fatal(err)
	}

	u.run("", "topic alter outputs --config remote.copy.lag.ms=3600000")
	feed("c\nd\n", 4)
	stop()
	if err := broker.KillAll(u.nodes); err != nil {
		t.Fatal(err)
	}

	u.nodes = startCluster(t, 3, u.settings)
	u.run("", "restore cluster")
	startCopying(t, u.nodes)
	u.awaitOutputs()
}
