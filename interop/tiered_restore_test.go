package interop

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// restoreUser runs commands against a cluster with a bucket in MinIO.
type restoreUser struct {
	t        *testing.T
	store    *url.URL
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
	return (&restoreUser{t: t, store: endpoint, settings: map[string]string{
		"remote.log.storage.url": s3URL(endpoint.String()), "remote.log.storage.secret.access.key": s3SecretKey,
		"remote.log.manager.task.interval.ms": "100", "remote.log.backup.interval.ms": "100", "remote.log.upload.max.delay.ms": "200",
	}}).as("writer")
}

// as returns a user of the same bucket with other credentials, and without a cluster.
func (u *restoreUser) as(name string) *restoreUser {
	t := u.t
	u = &restoreUser{t: t, store: u.store, config: filepath.Join(t.TempDir(), "server.properties"), settings: maps.Clone(u.settings)}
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

// withOldHeartbeat moves the heartbeat in the object "owner" to the year 2000. A restore then does not watch the bucket.
func withOldHeartbeat(owner []byte) []byte {
	return regexp.MustCompile(`"heartbeat":"\d+`).ReplaceAll(owner, []byte(`"heartbeat":"2000`))
}

// mc runs a command of MinIO's client on a key of the bucket.
func (u *restoreUser) mc(command, key string, input []byte) []byte {
	root := *u.store
	root.User = url.UserPassword(s3AccessKey, s3SecretKey)
	cmd := exec.CommandContext(u.t.Context(), "mc", "--quiet", command, "test/"+s3Bucket+"/cluster/"+key)
	cmd.Env = []string{"HOME=" + filepath.Dir(u.config), "MC_HOST_test=" + root.String(), "MC_UPDATE=off"}
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), u.t.Output()
	out, err := cmd.Output()
	if err != nil {
		u.t.Fatalf("mc %s: %v\n%s", command, err, out)
	}
	return out
}

// skipWatch applies withOldHeartbeat to the bucket, whose cluster must have stopped.
func (u *restoreUser) skipWatch() { u.mc("pipe", "owner", withOldHeartbeat(u.mc("cat", "owner", nil))) }

// restoreReport is a part of the JSON output of kserver restore.
type restoreReport struct {
	RecoveryPoint time.Time `json:"recoveryPoint"`
	NewerRecords  int64     `json:"newerRecords"`
	Topics        []struct {
		Name, ID string
		Stored   []struct{ End, Newer int64 }
	}
	Points []listedPoint
}

// listedPoint is a recovery point in a restoreReport.
type listedPoint struct {
	Taken  time.Time
	Topics []listedTopic
}

// listedTopic is a topic in a listedPoint.
type listedTopic struct {
	Name         string
	Starts, Ends []int64
}

// at returns the flag that selects the point.
func (p listedPoint) at() string { return " --at " + p.Taken.Format(time.RFC3339Nano) }

func (p listedPoint) is(other listedPoint) bool { return p.Taken.Equal(other.Taken) }

// idOf returns the id of a topic, which names its objects.
func (r restoreReport) idOf(t *testing.T, topic string) string {
	for _, listed := range r.Topics {
		if listed.Name == topic {
			return listed.ID
		}
	}
	t.Fatalf("the bucket has no topic %s", topic)
	return ""
}

func parseRestoreReport(t *testing.T, out string) (report restoreReport) {
	t.Helper()
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("%v in\n%s", err, out)
	}
	return report
}

// commandPollInterval keeps a loop that starts processes from taking a whole core.
const commandPollInterval = 250 * time.Millisecond

// checkUploaded fails unless a listing has the only partition of a topic up to end, within the recovery point or after it.
func checkUploaded(t *testing.T, listing, topic string, end int64) error {
	for _, listed := range parseRestoreReport(t, listing).Topics {
		if listed.Name == topic && len(listed.Stored) == 1 && listed.Stored[0].End+listed.Stored[0].Newer >= end {
			return nil
		}
	}
	return fmt.Errorf("want the end %d in\n%s", end, listing)
}

// awaitRecoveryPoint waits until the bucket has a recovery point that was taken after the call.
func awaitRecoveryPoint(t *testing.T, run func(input, command string) string) {
	t.Helper()
	now := time.Now()
	eventually(t, "a recovery point", func() error {
		time.Sleep(commandPollInterval)
		if out := run("", "restore list -o json"); !parseRestoreReport(t, out).RecoveryPoint.After(now) {
			return fmt.Errorf("none after %s in\n%s", now.Format(time.RFC3339Nano), out)
		}
		return nil
	})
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
	feed := func(values string, end int64) {
		u.run(values, "produce inputs")
		u.awaitOutputs()
		eventually(t, "the upload", func() error {
			time.Sleep(commandPollInterval)
			return checkUploaded(t, u.run("", "restore list -o json"), "inputs", end)
		})
	}
	feed("a\nb\n", 2)
	awaitRecoveryPoint(t, u.run)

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

	holdPointsBack(t, u)
	u.run("", "topic alter outputs --config remote.copy.lag.ms=3600000")
	feed("c\nd\n", 4)
	stop()
	if err := broker.KillAll(u.nodes); err != nil {
		t.Fatal(err)
	}

	u.nodes = startCluster(t, 3, u.settings)
	u.run("", "restore cluster --accept-empty") // the topic of holdPointsBack is younger than the point
	startCopying(t, u.nodes)
	u.awaitOutputs()
}

// holdPointsBack leaves a transaction open in a tiered topic.
func holdPointsBack(t *testing.T, u *restoreUser) {
	u.run("", "topic create held -p 1 --config remote.storage.enable=true")
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addresses(u.nodes), ",")...), kgo.TransactionalID("held"),
		kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	if err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(t.Context(), &kgo.Record{Topic: "held"}).FirstErr()); err != nil {
		t.Fatal(err)
	}
}
