package interop

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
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

// noPointWarning is a part of what a restore says about a bucket without a recovery point.
const noPointWarning = "no recovery point"

// TestTieredUpgrade lets a release fill a bucket with tiered, compacted and transactional records, and group offsets.
// The bucket is restored as it is, or after an upgrade of one node after the other, in which each step adds records.
func TestTieredUpgrade(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("the broker under test is not a kserver that was started here")
	}
	t.Parallel()
	for _, release := range releasesFrom(t, firstWithBucket) {
		t.Run(release.commit, func(t *testing.T) {
			old := buildRelease(t, release.commit)
			hasCheckpoints, hasPoints := release.atLeast(t, firstWithCheckpoints), release.atLeast(t, firstWithPoints)
			hasHistory := release.atLeast(t, firstWithHistory)
			awaitBackup := func(b *earlierBucket) {
				if hasPoints {
					awaitRecoveryPoint(b.t, b.run)
					return
				}
				b.awaitOffsetsSnapshot() // a checkpoint only names the snapshots that the bucket has
				if hasCheckpoints {
					b.awaitCheckpoint(old)
				}
			}
			t.Run("unchanged", func(t *testing.T) {
				b := newEarlierBucket(t, old)
				awaitBackup(b)
				b.loseAndRestore(hasPoints)
			})
			t.Run("extended", func(t *testing.T) {
				b := newEarlierBucket(t, old)
				b.switchTo(suite.spec.Binary)
				b.commit("late")
				awaitRecoveryPoint(t, b.run)
				if points := b.list().Points; (len(points) > 1) != hasHistory {
					t.Errorf("the bucket has %d points; it was created with a history: %t", len(points), hasHistory)
				}
				b.loseAndRestore(true)
			})
			if !hasCheckpoints {
				return
			}
			t.Run("rolled back", func(t *testing.T) {
				b := newEarlierBucket(t, suite.spec.Binary)
				awaitRecoveryPoint(t, b.run)
				if !release.atLeast(t, firstWithLinks) {
					b.run("", "cluster features --downgrade kserver.version=2") // as docs/upgrade.md says
				}
				b.switchTo(old)
				b.commit("late")
				awaitBackup(b)
				b.loseAndRestore(hasPoints)
			})
			if release.atLeast(t, firstWithLinks) && !hasHistory {
				t.Run("mixed", func(t *testing.T) { testHistoryBesideRelease(t, old) })
			}
			if hasHistory {
				t.Run("mixed", func(t *testing.T) { testTrimsBesideRelease(t, old) })
			}
		})
	}
}

// testHistoryBesideRelease lets each node in turn run a release that keeps no history. As the leader of a topic, it deletes
// the segments that only older points need. Those points must no longer be listed then. The other leaders keep their deleted records.
func testHistoryBesideRelease(t *testing.T, old string) {
	b := newEarlierBucket(t, suite.spec.Binary)
	for _, node := range b.nodes {
		topic := fmt.Sprint("trimmed", node.ID())
		b.run("", "topic create "+topic+" -p 3 -r 1 -c remote.storage.enable=true") // each node leads one partition
		for p := range 3 {
			b.run("trimmed\n", fmt.Sprintf("produce %s --partition %d", topic, p))
		}
		for second := time.Now().Truncate(time.Second).Add(time.Second); !b.list().RecoveryPoint.After(second); {
			awaitRecoveryPoint(t, b.run) // thinning keeps the first point of each second
		}
		before := b.list()
		segments := filepath.Join(b.dir, "topics", before.idOf(t, topic), "*/*.log")
		for p := range 3 {
			b.run("", fmt.Sprintf("topic delete-records %s --partition %d --before 1", topic, p))
		}
		awaitRecoveryPoint(t, b.run)
		awaitRecoveryPoint(t, b.run)
		b.run("", "restore topic "+topic+" --as kept-"+topic+before.Points[len(before.Points)-1].at())

		b.restart(node, old)
		eventually(t, "the deletion of that node's segment", func() error {
			if left, err := filepath.Glob(segments); err != nil || len(left) != len(b.nodes)-1 {
				return fmt.Errorf("the bucket has %v: %v", left, err)
			}
			return nil
		})
		b.run("", "restore verify")
		if plan := b.run("", "topic delete-records orders --before 1 --dry-run"); strings.Contains(plan, "Z before ") {
			t.Errorf("a trim promises older points:\n%s", plan)
		}
		b.restart(node, suite.spec.Binary)
		b.run("", "restore verify")
	}
	awaitRecoveryPoint(t, b.run)
	b.loseAndRestore(true)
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

// awaitOffsetsSnapshot waits until the bucket has the committed offsets, which no command of 0.3.0 shows. The snapshot
// with the first probe is complete when the next one has begun.
func (b *earlierBucket) awaitOffsetsSnapshot() {
	for _, group := range []string{"first-probe", "second-probe"} {
		b.commit(group)
		delete(b.offsets, group)
		eventually(b.t, "a snapshot of the group offsets", func() error {
			objects, err := filepath.Glob(filepath.Join(b.dir, "backup/topics/*/0/*"))
			if err != nil {
				return err
			}
			for _, object := range objects {
				if data, err := os.ReadFile(object); err == nil && bytes.Contains(data, []byte(group)) {
					return nil
				}
			}
			return fmt.Errorf("%s is in none of %v", group, objects)
		})
	}
}

// awaitCheckpoint waits until an earlier release lists a checkpoint of the group offsets that was taken after the call.
func (b *earlierBucket) awaitCheckpoint(binary string) {
	now := time.Now()
	eventually(b.t, "a checkpoint", func() error {
		time.Sleep(commandPollInterval)
		var report struct{ OffsetsAsOf time.Time }
		out, err := b.command(binary, "restore list -o json").Output()
		if err == nil {
			err = json.Unmarshal(out, &report)
		}
		if err == nil && !report.OffsetsAsOf.After(now) {
			err = fmt.Errorf("the last one is of %v", report.OffsetsAsOf)
		}
		return err
	})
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
func (b *earlierBucket) loseAndRestore(wantPoint bool) {
	t := b.t
	if err := broker.KillAll(b.nodes); err != nil {
		t.Fatal(err)
	}
	owner := filepath.Join(b.dir, "owner")
	if err := os.WriteFile(owner, withOldHeartbeat([]byte(readText(owner))), 0o600); err != nil {
		t.Fatal(err)
	}
	b.nodes = startCluster(t, 3, b.settings)
	var stderr strings.Builder
	cmd := b.command(suite.spec.Binary, "restore cluster -o json")
	cmd.Stderr = io.MultiWriter(&stderr, t.Output())
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("the restore: %v\n%s", err, out)
	}
	if got := !parseRestoreReport(t, string(out)).RecoveryPoint.IsZero(); got != wantPoint {
		t.Errorf("the restore reports a recovery point: %t, want %t", got, wantPoint)
	}
	if got := strings.Contains(stderr.String(), noPointWarning); got == wantPoint {
		t.Errorf("the restore warns of %q: %t, want %t", noPointWarning, got, !wantPoint)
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
