package interop

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
)

// application is a producer with a topic of its own, and the groups that read that topic.
type application struct {
	topic, library, codec            string
	partitions, rate, lingerMs, keys int
	items                            int // a value has 1 to so many
	headers, transaction             int
	groups                           []string // the library of each group's members
	members                          int      // of each group; 0 is 1
}

var applications = []application{
	{topic: "orders", library: "java", codec: "lz4", partitions: 6, rate: 1000, lingerMs: 20, keys: 5000, items: 8, headers: 2,
		members: 2, groups: []string{"java", "librdkafka"}},
	{topic: "payments", library: "java", codec: "none", partitions: 3, rate: 200, lingerMs: 5, keys: 300, items: 2, transaction: 40,
		groups: []string{"java"}},
	{topic: "logs", library: "librdkafka", codec: "gzip", partitions: 4, rate: 1500, lingerMs: 100, items: 20, members: 2,
		groups: []string{"franz-go"}},
	{topic: "sensors", library: "librdkafka", codec: "snappy", partitions: 4, rate: 400, lingerMs: 50, keys: 100, items: 1, headers: 1,
		groups: []string{"librdkafka"}},
	{topic: "clicks", library: "franz-go", codec: "zstd", partitions: 8, rate: 1200, lingerMs: 50, keys: 100_000, items: 4, headers: 1,
		groups: []string{"franz-go", "java"}},
	{topic: "invoices", library: "franz-go", codec: "snappy", partitions: 2, rate: 100, lingerMs: 10, items: 60, transaction: 25},
}

// TestRecordAndReplay records applications on Apache Kafka, replays the file, and records the replay. The first file must agree with
// the applications, and the second with the first. The broker's CPU time is only logged, because it depends on the machine's other work.
func TestRecordAndReplay(t *testing.T) {
	const warmUp, tolerance = 20 * time.Second, 0.15
	javaTools(t)
	kbench := buildKbench(t)
	b := restartableWith(t, func(spec *broker.Spec) { *spec = broker.Spec{Kind: broker.Apache, Dir: spec.Dir} })

	sizes, stop := startApplications(t, b.Addr())
	awaitRecords(t, b.Addr(), "")
	time.Sleep(warmUp)
	file, original, originalCores := recordTraffic(t, kbench, b, ".*")
	stop()

	var out bytes.Buffer
	replay := exec.CommandContext(testContext(t), kbench, "run", "-b", b.Addr(), "-d", "1h", file)
	replay.Stdout, replay.Stderr = &out, &out
	if err := replay.Start(); err != nil {
		t.Fatal(err)
	}
	interrupt := sync.OnceFunc(func() {
		_ = replay.Process.Signal(os.Interrupt) // the exit code shows whether it had ended before
		if err := replay.Wait(); replay.ProcessState.ExitCode() != 130 {
			t.Errorf("the replay: %v", err)
		}
		t.Logf("the replay:\n%s", &out)
	})
	defer interrupt()
	awaitRecords(t, b.Addr(), "kbench-")
	time.Sleep(warmUp / 2)
	_, replayed, replayCores := recordTraffic(t, kbench, b, "kbench-.*")
	interrupt()

	agree := func(what string, got, want float64) {
		t.Logf("%-38s %8.4g against %8.4g: %+3.0f %%", what, got, want, 100*(got/want-1))
		if !(math.Abs(got/want-1) <= tolerance) {
			t.Errorf("%s differs by more than %.0f %%", what, 100*tolerance)
		}
	}
	for _, a := range applications {
		first := original[a.topic]
		var second recordedTopic
		for name, topic := range replayed { // the replay numbers its topics in the order of the file
			if strings.HasSuffix(name, fmt.Sprint("-", first.index)) {
				second = topic
			}
		}
		groups := strings.Join(slices.Repeat([]string{strconv.Itoa(max(1, a.members))}, len(a.groups)), ",")
		for _, r := range []recordedTopic{first, second} {
			if r.fields["codec"] != a.codec || (r.mean("keys") > 0) != (a.keys > 0) || r.mean("headers") != float64(a.headers) ||
				(r.mean("transaction") > 0) != (a.transaction > 0) || r.fields["groups"] != groups {
				t.Errorf("%+v is recorded as %v", a, r.fields)
			}
		}
		agree(a.topic+": recorded rate", first.mean("rate"), float64(a.rate))
		agree(a.topic+": recorded size", first.mean("size"), sizes[a.topic])
		for _, field := range []string{"rate", "size", "ratio"} {
			agree(a.topic+": replayed "+field, second.mean(field), first.mean(field))
		}
	}
	t.Logf("the broker without its compiler: %.3f cores for the applications, %.3f for the replay: %+.0f %%",
		originalCores, replayCores, 100*(replayCores/originalCores-1))
}

func buildKbench(t *testing.T) string {
	t.Helper()
	kbench := filepath.Join(t.TempDir(), "kbench")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", kbench, "./cmd/kbench")
	build.Dir = ".."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build kbench: %v\n%s", err, out)
	}
	return kbench
}

// awaitRecords waits until as many topics with this prefix have records as there are applications.
func awaitRecords(t *testing.T, addr, prefix string) {
	t.Helper()
	admin := kadm.NewClient(newKgoAt(t, addr))
	eventually(t, "records in the topics "+prefix+"*", func() error {
		ends, err := admin.ListEndOffsets(t.Context())
		busy := map[string]bool{}
		ends.Each(func(o kadm.ListedOffset) {
			if o.Offset > 0 && strings.HasPrefix(o.Topic, prefix) {
				busy[o.Topic] = true
			}
		})
		if len(busy) < len(applications) {
			return errors.Join(err, fmt.Errorf("only in %v", busy))
		}
		return nil
	})
}

// recordedTopic holds the fields of a topic of a scenario file, and of its first producers.
type recordedTopic struct {
	index  int
	fields map[string]string
}

// mean returns a number, or the mean of a list of VALUE:PERCENT.
func (r recordedTopic) mean(field string) (mean float64) {
	for bucket := range strings.SplitSeq(r.fields[field], ",") {
		value, percent := 0.0, 100.0
		_, _ = fmt.Sscanf(bucket, "%f:%f", &value, &percent) // either may be absent
		mean += value * percent / 100
	}
	return mean
}

// recordTraffic returns the file of kbench record, its topics by name, and the cores that the broker has used meanwhile.
func recordTraffic(t *testing.T, kbench string, b *broker.Broker, topics string) (string, map[string]recordedTopic, float64) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "recorded.scenario")
	began, before := time.Now(), cpuWithoutCompiler(t, b.PID())
	out, err := exec.CommandContext(testContext(t), kbench, "record", "-b", b.Addr(), "-d", "15s", "--names", "--topics", topics,
		"--out", file).CombinedOutput()
	cores := (cpuWithoutCompiler(t, b.PID()) - before).Seconds() / time.Since(began).Seconds()
	text, readErr := os.ReadFile(file)
	if err != nil || readErr != nil {
		t.Fatalf("kbench record: %v, %v\n%s", err, readErr, out)
	}
	t.Logf("recorded:\n%s", text)
	all := map[string]recordedTopic{}
	var fields map[string]string
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if strings.HasPrefix(line, "topics ") {
			fields = map[string]string{"codec": "none", "ratio": "1"}
			all[words[1]] = recordedTopic{len(all), fields}
		} else if !strings.HasPrefix(line, "producers ") || fields["rate"] != "" {
			continue
		}
		for _, word := range words {
			if name, value, ok := strings.Cut(word, "="); ok {
				fields[name] = value
			}
		}
	}
	return file, all, cores
}

// cpuWithoutCompiler returns the CPU time of a JVM's threads, except those that compile.
func cpuWithoutCompiler(t *testing.T, pid int) (sum time.Duration) {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range threads {
		stat, err := os.ReadFile(file)
		if err != nil || bytes.Contains(stat, []byte(" Compiler")) {
			continue // the thread may have exited
		}
		const user, system, tick = 11, 12, 10 * time.Millisecond // fields after the name
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		for _, text := range fields[user : system+1] {
			ticks, _ := strconv.Atoi(text)
			sum += time.Duration(ticks) * tick
		}
	}
	return sum
}

// values returns documents that compress as those of real applications do.
func (a application) values() (values []string) {
	rng := rand.New(rand.NewPCG(1, uint64(a.items)))
	for range 2000 {
		var items []string
		for range 1 + rng.IntN(1+rng.IntN(a.items)) {
			items = append(items, fmt.Sprintf(`{"article":"A-%d","quantity":%d,"price":%.2f,"state":%q}`,
				rng.IntN(5000), rng.IntN(9), 100*rng.Float64(), []string{"reserved", "shipped", "returned"}[rng.IntN(3)]))
		}
		values = append(values, fmt.Sprintf(`{"id":"%016x","source":%q,"items":[%s]}`, rng.Uint64(), a.topic, strings.Join(items, ",")))
	}
	return values
}

// startApplications returns the mean size of each topic's values. stop ends the applications.
func startApplications(t *testing.T, addr string) (sizes map[string]float64, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stop = func() { cancel(); running.Wait() }
	start := func(name string, run func() error) {
		running.Go(func() {
			if err := run(); ctx.Err() == nil {
				t.Errorf("%s has ended: %v", name, err)
			}
		})
	}
	for _, a := range applications {
		newTopicAt(t, addr, a.topic, a.partitions)
	}
	t.Cleanup(stop)
	sizes, javaArgs := map[string]float64{}, []string{addr}
	for _, a := range applications {
		values := a.values()
		sizes[a.topic] = float64(len(strings.Join(values, ""))) / float64(len(values))
		switch a.library {
		case "java":
			javaArgs = append(javaArgs, fmt.Sprintf("produce,%s,%d,%s,%d,%d,%d,%d,%s", a.topic, a.rate, a.codec, a.lingerMs, a.keys, a.headers,
				a.transaction, writeFile(t, a.topic, strings.Join(values, "\n"))))
		case "librdkafka":
			start(a.topic, func() error { return a.produceWithLibrdkafka(ctx, addr, values) })
		default:
			start(a.topic, func() error { return a.produceWithFranz(ctx, addr, values) })
		}
		for _, library := range slices.Repeat(a.groups, max(1, a.members)) {
			switch group := a.topic + "-" + library; library {
			case "java":
				javaArgs = append(javaArgs, "consume,"+a.topic+","+group)
			case "librdkafka":
				start(group, func() error { return a.consumeWithLibrdkafka(ctx, addr, group) })
			default:
				start(group, func() error { return a.consumeWithFranz(ctx, addr, group) })
			}
		}
	}
	java := javaTools(t).Start(ctx, "JavaTraffic", javaArgs...)
	start("Java", func() error {
		out, err := java.CombinedOutput()
		return fmt.Errorf("%v\n%s", err, out)
	})
	return sizes, stop
}

// generate passes records to send at the application's rate. It catches up after a delay.
func (a application) generate(ctx context.Context, values []string, send func(n int, r *kgo.Record) error) error {
	rng := rand.New(rand.NewPCG(2, 2))
	popular := rand.NewZipf(rng, 1.1, 10, uint64(a.keys))
	for n, began := 0, time.Now(); ctx.Err() == nil; n++ {
		time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / time.Duration(a.rate))))
		r := &kgo.Record{Topic: a.topic, Value: []byte(values[n%len(values)])}
		if a.keys > 0 {
			r.Key = fmt.Append(nil, "device-", popular.Uint64())
		}
		for i := range a.headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: fmt.Sprint("trace-", i), Value: fmt.Appendf(nil, "%016x", rng.Uint64())})
		}
		if err := send(n, r); err != nil {
			return err
		}
	}
	return nil
}

func (a application) produceWithFranz(ctx context.Context, addr string, values []string) error {
	codec := map[string]kgo.CompressionCodec{"zstd": kgo.ZstdCompression(), "snappy": kgo.SnappyCompression()}[a.codec]
	linger := time.Duration(a.lingerMs) * time.Millisecond
	options := append(franzConnection(addr), kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(linger))
	if a.transaction > 0 {
		options = append(options, kgo.TransactionalID(a.topic))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	return a.generate(ctx, values, func(n int, r *kgo.Record) (err error) {
		if a.transaction > 0 && n%a.transaction == 0 {
			err = client.BeginTransaction()
		}
		client.Produce(ctx, r, nil) // lost records show in the recorded rate
		if a.transaction > 0 && (n+1)%a.transaction == 0 {
			return errors.Join(err, client.Flush(ctx), client.EndTransaction(ctx, kgo.TryCommit))
		}
		return err
	})
}

func (a application) produceWithLibrdkafka(ctx context.Context, addr string, values []string) error {
	producer, err := kafka.NewProducer(rdConfig(addr, "compression.type", a.codec, "linger.ms", a.lingerMs, "go.delivery.reports", false))
	if err != nil {
		return err
	}
	defer producer.Close()
	return a.generate(ctx, values, func(_ int, r *kgo.Record) error {
		m := &kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &a.topic, Partition: kafka.PartitionAny}, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			m.Headers = append(m.Headers, kafka.Header{Key: h.Key, Value: h.Value})
		}
		return producer.Produce(m, nil)
	})
}

func (a application) consumeWithFranz(ctx context.Context, addr, group string) error {
	client, err := kgo.NewClient(append(franzConnection(addr), kgo.ConsumerGroup(group), kgo.ConsumeTopics(a.topic))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		client.PollFetches(ctx)
	}
	return nil
}

func (a application) consumeWithLibrdkafka(ctx context.Context, addr, group string) error {
	consumer, err := kafka.NewConsumer(rdConfig(addr, "group.id", group))
	if err != nil {
		return err
	}
	defer consumer.Close()
	for err = consumer.Subscribe(a.topic, nil); err == nil && ctx.Err() == nil; {
		consumer.Poll(100)
	}
	return err
}
