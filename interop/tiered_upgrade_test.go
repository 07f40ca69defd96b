package interop

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// TestTieredUpgrade lets the last release and this one share a bucket with tiered, compacted and transactional records, and group
// offsets. One node after the other is upgraded or rolled back, each step adds records, and the bucket is then restored.
func TestTieredUpgrade(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("the broker under test is not a kserver that was started here")
	}
	t.Parallel()
	old := buildLastRelease(t)
	switchAndRestore := func(t *testing.T, from, to string) {
		b := newEarlierBucket(t, from)
		awaitRecoveryPoint(t, b.run)
		b.switchTo(to)
		b.commit("late")
		awaitRecoveryPoint(t, b.run)
		if points := b.list().Points; len(points) < 2 {
			t.Errorf("the bucket has %d points, and so no history", len(points))
		}
		b.loseAndRestore()
	}
	t.Run("upgraded", func(t *testing.T) { switchAndRestore(t, old, suite.spec.Binary) })
	t.Run("rolled back", func(t *testing.T) { switchAndRestore(t, suite.spec.Binary, old) })
	t.Run("mixed", func(t *testing.T) { testTrimsBesideRelease(t, old) })
}

// testTrimsBesideRelease deletes records before an upgrade, after each node's, and after each node's rollback. All listed points
// must stay whole, and the first, which alone has the first deleted record, must stay listed.
func testTrimsBesideRelease(t *testing.T, old string) {
	b := newEarlierBucket(t, old)
	awaitRecoveryPoint(t, b.run)
	trims := 0
	trim := func() {
		trims++
		b.run("", fmt.Sprint("topic delete-records orders --before ", trims))
		awaitRecoveryPoint(t, b.run)
		b.run("", "restore verify")
	}
	trim()
	for _, binary := range []string{suite.spec.Binary, old} {
		for _, node := range b.nodes {
			b.restart(node, binary)
			b.run("more\n", "produce orders")
			trim()
		}
		whole := func(point listedPoint) bool {
			return slices.ContainsFunc(point.Topics, func(in listedTopic) bool { return in.Name == "orders" && in.Starts[0] == 0 && in.Ends[0] > 0 })
		}
		points := b.list().Points
		i := slices.IndexFunc(points, whole)
		if i < 0 {
			t.Fatal("no point has the first record")
		}
		name := fmt.Sprint("copy", trims)
		b.run("", "restore topic orders --as "+name+points[i].at())
		if got := b.run("", "consume "+name+" -n 1"); got != b.values[0]+"\n" {
			t.Errorf("the copy begins with %q", got)
		}
	}
}

// earlierBucket is a bucket that an earlier release has created, with the cluster that owns it now.
type earlierBucket struct {
	t        *testing.T
	dir      string
	settings map[string]string
	nodes    []*broker.Broker
	values   []string         // the committed values of each topic
	offsets  map[string]int64 // the committed offsets in "orders", by group
}

func newEarlierBucket(t *testing.T, binary string) *earlierBucket {
	dir := t.TempDir()
	b := &earlierBucket{t: t, dir: dir, offsets: map[string]int64{}, settings: map[string]string{
		"remote.log.storage.url": "file://" + dir, "log.retention.check.interval.ms": "200", "offsets.topic.num.partitions": "1",
		"remote.log.manager.task.interval.ms": "100", "remote.log.backup.interval.ms": "100", "remote.log.upload.max.delay.ms": "200",
	}}
	b.nodes = startClusterWith(t, 3, func(spec *broker.Spec) { spec.Binary = binary; maps.Copy(spec.Settings, b.settings) })
	b.run("", "topic create orders -p 1 -c remote.storage.enable=true -c local.retention.ms=1")
	b.run("", "topic create prices -p 1 -c cleanup.policy=compact")
	b.extend()
	b.commit("early")
	b.extend()
	return b
}

func (b *earlierBucket) command(binary, command string) *exec.Cmd {
	cmd := exec.CommandContext(b.t.Context(), binary, strings.Fields(command)...)
	cmd.Env = []string{"KSERVER_BOOTSTRAP=" + addresses(b.nodes), "KSERVER_REMOTE_LOG_STORAGE_URL=file://" + b.dir}
	return cmd
}

func (b *earlierBucket) run(input, command string) string {
	b.t.Helper()
	cmd := b.command(suite.spec.Binary, command)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), b.t.Output()
	out, err := cmd.Output()
	if err != nil {
		b.t.Fatalf("kserver %s: %v\n%s", command, err, out)
	}
	return string(out)
}

// extend adds a plain record, an aborted transaction and a committed one to both topics, and waits for their upload.
func (b *earlierBucket) extend() {
	t, ctx := b.t, testContext(b.t)
	plain, committed := fmt.Sprint("plain", len(b.values)), fmt.Sprint("committed", len(b.values))
	b.values = append(b.values, plain, committed)
	b.run(plain+"\n", "produce orders --key "+plain)
	b.run(plain+"\n", "produce prices --key "+plain)
	client := newKgoAt(t, addresses(b.nodes), kgo.TransactionalID("writer"))
	var records []*kgo.Record
	for _, value := range []string{"aborted", committed} {
		data := []byte(value)
		records = []*kgo.Record{{Topic: "orders", Key: data, Value: data}, {Topic: "prices", Key: data, Value: data}}
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := client.EndTransaction(ctx, value == committed); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range records {
		b.awaitUpload(r.Topic, r.Offset+2) // with the marker
	}
	b.checkRecords()
}

func (b *earlierBucket) awaitUpload(topic string, end int64) {
	eventually(b.t, "the upload of "+topic, func() error {
		time.Sleep(commandPollInterval)
		out, err := b.command(suite.spec.Binary, "restore list -o json").Output()
		if err != nil { // the bucket is empty at first
			return err
		}
		return checkUploaded(b.t, string(out), topic, end)
	})
}

func (b *earlierBucket) checkRecords() {
	b.t.Helper()
	want := strings.Join(b.values, "\n") + "\n"
	for _, topic := range []string{"orders", "prices"} {
		if got := b.run("", "consume "+topic+" --exit-at-end"); got != want {
			b.t.Fatalf("%s has %q, want %q", topic, got, want)
		}
	}
}

// commit gives a group an offset that is neither the start nor the end of "orders".
func (b *earlierBucket) commit(group string) {
	b.offsets[group] = int64(len(b.values))
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, b.offsets[group], -1)
	if err := kadm.NewClient(newKgoAt(b.t, addresses(b.nodes))).CommitAllOffsets(testContext(b.t), group, offsets); err != nil {
		b.t.Fatal(err)
	}
}

func (b *earlierBucket) switchTo(binary string) {
	for _, node := range b.nodes {
		b.restart(node, binary)
		b.extend()
	}
}

func (b *earlierBucket) restart(node *broker.Broker, binary string) {
	if err := node.Terminate(); err != nil {
		b.t.Fatal(err)
	}
	node.SetBinary(binary)
	if err := node.Run(testContext(b.t)); err != nil {
		b.t.Fatal(err)
	}
	b.run("", "cluster health --wait --timeout 2m")
}

func (b *earlierBucket) list() restoreReport {
	return parseRestoreReport(b.t, b.run("", "restore list -o json"))
}

// loseAndRestore replaces the cluster with a restored one. That must have all records and offsets, and extend the bucket.
func (b *earlierBucket) loseAndRestore() {
	t := b.t
	if err := broker.KillAll(b.nodes); err != nil {
		t.Fatal(err)
	}
	owner := filepath.Join(b.dir, "owner")
	if err := os.WriteFile(owner, withOldHeartbeat([]byte(readText(owner))), 0o600); err != nil {
		t.Fatal(err)
	}
	b.nodes = startCluster(t, 3, b.settings)
	if parseRestoreReport(t, b.run("", "restore cluster -o json")).RecoveryPoint.IsZero() {
		t.Error("the restore reports no recovery point")
	}
	b.checkRecords()
	admin := kadm.NewClient(newKgoAt(t, addresses(b.nodes)))
	for group, want := range b.offsets {
		offsets, err := admin.FetchOffsets(testContext(t), group)
		if got := offsets["orders"][0].At; err != nil || got != want {
			t.Errorf("the group %s has the offset %d, want %d: %v", group, got, want, err)
		}
	}
	b.extend()
	awaitRecoveryPoint(t, b.run)
}
