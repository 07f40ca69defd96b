package interop

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wordCount is a running WordCount.java.
type wordCount struct {
	cmd    *exec.Cmd
	stdin  io.Closer
	stdout *bufio.Reader
	stderr *strings.Builder
}

// startWordCount starts the application with an empty directory, so that its store is restored from the
// changelog, and waits until it runs. settings are Kafka Streams properties, as name=value.
func startWordCount(t *testing.T, endpoint, app, input, output string, settings ...string) *wordCount {
	t.Helper()
	argv := append(javaTools(t).Command("WordCount", "256m"), endpoint, app, input, output, t.TempDir())
	argv = append(argv, settings...)
	w := &wordCount{cmd: exec.CommandContext(testContext(t), argv[0], argv[1:]...), stderr: new(strings.Builder)}
	stdin, err := w.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := w.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	w.stdin, w.stdout, w.cmd.Stderr = stdin, bufio.NewReader(stdout), w.stderr
	if err := w.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	w.expect(t, "running")
	return w
}

func (w *wordCount) expect(t *testing.T, want string) {
	t.Helper()
	if line, err := w.stdout.ReadString('\n'); err != nil || strings.TrimSpace(line) != want {
		_ = w.cmd.Process.Kill()
		_ = w.cmd.Wait() // its output matters more than its exit status
		t.Fatalf("the application said %q, want %q: %v\n%s", line, want, err, w.stderr)
	}
}

func (w *wordCount) close(t *testing.T) {
	t.Helper()
	if err := w.stdin.Close(); err != nil {
		t.Error(err)
	}
	w.expect(t, "closed")
	if err := w.cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, w.stderr)
	}
}

// TestStreams counts words with Kafka Streams, stops the application, and restarts it with its store
// restored from the changelog. No word may be missing. Tasks are assigned by the client or by the
// broker. With client-side assignment, the application switches from at-least-once to exactly-once at
// the restart.
func TestStreams(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		protocol   string
		guarantees [2]string // of the first start and of the second
	}{
		{"classic", [2]string{"at_least_once", "exactly_once_v2"}},
		{"streams", [2]string{"exactly_once_v2", "exactly_once_v2"}},
	} {
		t.Run(c.protocol, func(t *testing.T) {
			t.Parallel()
			testStreams(t, c.protocol, c.guarantees)
		})
	}
}

func testStreams(t *testing.T, protocol string, guarantees [2]string) {
	ctx := testContext(t)
	input, output, app := newTopic(t, 3), newTopic(t, 1), uniqueName(t)
	changelog, repartition := app+"-counts-changelog", app+"-words-repartition"
	admin := newAdmin(t)
	t.Cleanup(func() { _, _ = admin.DeleteTopics(suiteContext, changelog, repartition) })

	const words, rounds = 40, 50
	line := func() string {
		var b strings.Builder
		for i := range words {
			fmt.Fprintf(&b, "word%d ", i)
		}
		return strings.TrimSpace(b.String())
	}()
	write := func() {
		t.Helper()
		for p := range int32(3) {
			records := plainRecords(p, rounds, "")
			for i := range records {
				records[i].Value = []byte(line)
			}
			franzProduce(t, input, produceOptions{}, records)
		}
	}
	counts := newCounts(t, suite.endpoint, output)
	for run, guarantee := range guarantees {
		app := startWordCount(t, suite.endpoint, app, input, output, "group.protocol="+protocol, "processing.guarantee="+guarantee)
		write()
		counts.await(t, ctx, words, int64(3*rounds*(run+1)))
		if run == 1 {
			eventually(t, "the repartition topic is purged", func() error {
				starts, err := admin.ListStartOffsets(ctx, repartition)
				if err != nil {
					return err
				}
				var sum int64
				starts.Each(func(o kadm.ListedOffset) { sum += o.Offset })
				if sum < words*3*rounds*2 { // transaction markers take offsets too
					return fmt.Errorf("the starts add up to %d, want %d", sum, words*3*rounds*2)
				}
				return nil
			})
		}
		app.close(t)
	}
	wantTopicConfigs(t, changelog, 3, map[string]string{"cleanup.policy": "compact"})
	wantTopicConfigs(t, repartition, 3, map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "segment.bytes": "52428800", "message.timestamp.type": "CreateTime"})
}

// TestStreamsStaticMember restarts an application that has a group.instance.id. Its threads stay in
// the streams group meanwhile, and get their tasks back without a new assignment.
func TestStreamsStaticMember(t *testing.T) {
	t.Parallel()
	// The sessions outlast the start of a JVM on a busy machine.
	endpoint := addresses(startCluster(t, 3, map[string]string{
		"group.streams.max.session.timeout.ms": "3600000", "group.streams.session.timeout.ms": "3600000",
	}))
	ctx, client := testContext(t), newKgoAt(t, endpoint)
	const app, input, output = "app", "input", "output"
	if _, err := kadm.NewClient(client).CreateTopics(ctx, 2, 3, nil, input, output); err != nil {
		t.Fatal(err)
	}
	settings := []string{"group.protocol=streams", "group.instance.id=one", "state.dir=" + t.TempDir()}
	counts := newCounts(t, endpoint, output)
	var epochs [2]int32
	for run := range epochs {
		instance := startWordCount(t, endpoint, app, input, output, settings...)
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: input, Value: []byte("a b c")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		counts.await(t, ctx, 3, int64(run+1))
		instance.close(t)
		coordinator := kadm.NewClient(client).FindGroupCoordinators(ctx, app)[app]
		if coordinator.Err != nil {
			t.Fatal(coordinator.Err)
		}
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{app}}).RequestWith(ctx, client.Broker(int(coordinator.NodeID)))
		if err != nil {
			t.Fatal(err)
		}
		g := resp.Groups[0]
		if len(g.Members) != 2 || g.Members[0].MemberEpoch != -2 || g.Members[1].MemberEpoch != -2 {
			t.Fatalf("run %d: want two members that have left temporarily: %+v", run, g)
		}
		epochs[run] = g.Epoch
	}
	if epochs[0] != epochs[1] {
		t.Errorf("the restart changed the group epoch: %v", epochs)
	}
}

// TestStreamsThroughCrashes kills one of two instances of an application, and the broker that assigns
// their tasks. The other instance continues with the state of both, and no word may be missing.
func TestStreamsThroughCrashes(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, map[string]string{
		"group.streams.min.session.timeout.ms": "6000", "group.streams.session.timeout.ms": "6000",
		"group.streams.min.heartbeat.interval.ms": "1000", "group.streams.heartbeat.interval.ms": "1000",
		"group.streams.num.standby.replicas": "1",
	})
	ctx := testContext(t)
	everywhere := addresses(nodes)
	client := newKgoAt(t, everywhere)
	admin := kadm.NewClient(client)
	app := uniqueName(t)
	input, output := app+"-input", app+"-output"
	if _, err := admin.CreateTopics(ctx, 3, 3, nil, input, output); err != nil {
		t.Fatal(err)
	}
	const words, rounds = 12, 30
	write := func() {
		t.Helper()
		var records []*kgo.Record
		for i := range words * rounds {
			records = append(records, &kgo.Record{Topic: input, Key: fmt.Append(nil, i), Value: fmt.Append(nil, "word", i%words)})
		}
		if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	counts := newCounts(t, everywhere, output)
	first := startWordCount(t, everywhere, app, input, output, "group.protocol=streams")
	second := startWordCount(t, everywhere, app, input, output, "group.protocol=streams")
	write()
	counts.await(t, ctx, words, rounds)

	coordinator := admin.FindGroupCoordinators(ctx, app)[app]
	if coordinator.Err != nil {
		t.Fatal(coordinator.Err)
	}
	if err := first.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = first.cmd.Wait() // it was killed
	if err := nodes[coordinator.NodeID-1].Kill(); err != nil {
		t.Fatal(err)
	}
	write()
	counts.await(t, ctx, words, 2*rounds)
	second.close(t)
}

// wantTopicConfigs checks the partition count and configs of a topic that a client created.
func wantTopicConfigs(t *testing.T, topic string, partitions int, want map[string]string) {
	t.Helper()
	admin := newAdmin(t)
	details, err := admin.ListTopics(testContext(t), topic)
	if err != nil || len(details[topic].Partitions) != partitions {
		t.Errorf("topic %s: %d partitions, want %d: %v", topic, len(details[topic].Partitions), partitions, err)
	}
	configs, err := admin.DescribeTopicConfigs(testContext(t), topic)
	if err != nil || len(configs) != 1 {
		t.Fatalf("configs of %s: %v", topic, err)
	}
	for key, value := range want {
		if got := configValue(configs, key); got != value {
			t.Errorf("topic %s: %s is %q, want %q", topic, key, got, value)
		}
	}
}

// counts consumes the output of WordCount.
type counts struct {
	client *kgo.Client
	last   map[string]int64
}

func newCounts(t *testing.T, addr, topic string) *counts {
	t.Helper()
	return &counts{client: newKgoAt(t, addr, kgo.ConsumeTopics(topic)), last: make(map[string]int64)}
}

// await reads until each of n words has the count total. With at-least-once, a higher count is allowed.
func (c *counts) await(t *testing.T, ctx context.Context, n int, total int64) {
	t.Helper()
	for {
		complete := 0
		for _, count := range c.last {
			if count >= total {
				complete++
			}
		}
		if complete == n {
			return
		}
		fetches := c.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%d words of %d counted %d times: %v: %v", complete, n, total, c.last, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { c.last[string(r.Key)] = int64(binary.BigEndian.Uint64(r.Value)) })
	}
}
