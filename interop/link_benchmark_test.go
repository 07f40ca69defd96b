package interop

import (
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/tools"
)

var (
	linkBacklog    = flag.Int64("link.backlog", 0, "TestLinkBenchmark copies this many MB, such as 3000")
	linkPartitions = flag.Int("link.partitions", 0, "TestLinkBenchmarkPartitions mirrors this many partitions, such as 5000")
)

const (
	benchRecordBytes = 1000
	benchPartitions  = 6
	benchRate        = 5000 // records per second, while the lag is measured
)

// TestLinkBenchmark copies the same topic from one node of Kafka to a new kserver node, with a link and with MirrorMaker 2 in turn.
// Bytes are those of the values before compression. CPU time and memory are those of the target and MirrorMaker together.
func TestLinkBenchmark(t *testing.T) {
	if *linkBacklog == 0 {
		t.Skip("needs -link.backlog")
	}
	source, records := startSite(t, 1, withKafka(t, "4.4.0")), *linkBacklog*1e6/benchRecordBytes
	for i, codec := range []string{"none", "lz4"} {
		producer := source.producer(kgo.ProducerBatchCompression([]kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression()}[i]),
			kgo.ProducerBatchMaxBytes(128<<10))
		backlog := "backlog-" + codec
		source.create(benchPartitions, nil, backlog)
		for left := records; left > 0; left -= 10_000 {
			source.must(producer.ProduceSync(source.ctx, benchRecords(backlog, min(left, 10_000))...).FirstErr())
		}
		for _, copier := range []string{"link", "MirrorMaker"} {
			steady := "steady-" + codec + "-" + copier
			source.create(benchPartitions, nil, steady)
			t.Run(codec+"/"+copier, func(t *testing.T) {
				syscall.Sync() // earlier writes must not compete for the disk
				target := startSite(t, 1)
				pids := []int{target.brokers[0].PID()}
				if copier == "link" {
					target.link("create", "--source", source.addr, "--topics", backlog+"|"+steady)
				} else {
					pids = append(pids, target.startMirrorMaker(source, backlog+"|"+steady, codec))
				}
				copied, lag := target.measureCopy(source, backlog, records, pids), target.measureLag(producer, steady, pids)
				t.Logf("RESULT %s, %s: %s; %s; peak RSS %.0f MB", codec, copier, copied, lag, target.usage(pids...).peakMB)
			})
		}
		deleteTopics(source.addr, backlog)
	}
}

// measureCopy measures the copy of the second half of a backlog. The first half is the warm-up.
func (s *site) measureCopy(source *site, topic string, records int64, pids []int) string {
	reach := func(want int64) (copied int64, ours, theirs processUsage) {
		eventually(s.t, "the copy", func() error {
			copied = 0
			for _, end := range s.offsets(logEnds, topic) {
				copied += end
			}
			if copied < want {
				time.Sleep(20 * time.Millisecond)
				return fmt.Errorf("%d of %d records", copied, want)
			}
			return nil
		})
		return copied, s.usage(pids...), s.usage(source.brokers[0].PID())
	}
	warm, before, sourceBefore := reach(records / 2)
	all, after, sourceAfter := reach(records)
	if all != records || all-warm < records/4 {
		s.t.Fatalf("measured from record %d to %d of %d: the backlog is too small, or records were repeated", warm, all, records)
	}
	gb := float64(all-warm) * benchRecordBytes / 1e9
	return fmt.Sprintf("%.0f MB/s, %.2f CPU s/GB (source %.2f)",
		1000*gb/after.at.Sub(before.at).Seconds(), (after.cpu-before.cpu)/gb, (sourceAfter.cpu-sourceBefore.cpu)/gb)
}

// measureLag writes to the source at benchRate, and measures the time from when a record is due until a consumer of the target has it.
// That includes the producer's linger of 10 ms.
func (s *site) measureLag(producer *kgo.Client, topic string, pids []int) string {
	const warmUp, measured, burst = 4 * benchRate, 8 * benchRate, benchRate / 100
	s.offsets(logEnds, topic)
	consumer, begin := newKgoAt(s.t, s.addr, kgo.ConsumeTopics(topic)), time.Now()
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() {
		for sent := 0; sent < warmUp+measured; sent += burst {
			due := time.Duration(sent) * time.Second / benchRate
			time.Sleep(due - time.Since(begin))
			for _, r := range benchRecords(topic, burst) {
				r.Key = binary.BigEndian.AppendUint64(nil, uint64(due))
				producer.Produce(s.ctx, r, nil) // the consumer notices a loss
			}
		}
	})
	var lags []time.Duration
	consume := func(total int) processUsage {
		for len(lags) < total {
			fetches := consumer.PollFetches(s.ctx)
			s.must(fetches.Err())
			for r := range fetches.RecordsAll() {
				lags = append(lags, time.Since(begin)-time.Duration(binary.BigEndian.Uint64(r.Key)))
			}
		}
		return s.usage(pids...)
	}
	before, after := consume(warmUp), consume(warmUp+measured)
	lags = slices.Sorted(slices.Values(lags[warmUp:]))
	return fmt.Sprintf("at %d records/s lag p50 %d ms, p99 %d ms, %.2f cores",
		benchRate, lags[measured/2].Milliseconds(), lags[measured*99/100].Milliseconds(), after.coresSince(before))
}

// startMirrorMaker starts MirrorMaker 2 with large batches and a task for each core, and returns its process id.
func (s *site) startMirrorMaker(source *site, topics, codec string) int {
	java, err := tools.LocateConnect()
	available(s.t, err)
	settings := map[string]string{
		"clusters": "a,b", "a.bootstrap.servers": source.addr, "b.bootstrap.servers": s.addr, "a->b.enabled": "true", "a->b.topics": topics,
		"replication.policy.class":    "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
		"offset-syncs.topic.location": "target", "emit.heartbeats.enabled": "false", "sync.topic.acls.enabled": "false",
		"sync.group.offsets.enabled": "true", "tasks.max": strconv.Itoa(runtime.NumCPU()),
		"b.producer.batch.size": "524288", "b.producer.linger.ms": "10", "b.producer.compression.type": codec,
		"b.producer.max.request.size": "4194304", "b.producer.send.buffer.bytes": "-1",
		"a.consumer.max.poll.records": "2000", "a.consumer.receive.buffer.bytes": "-1",
	}
	for _, topic := range []string{
		"", "heartbeats.topic.", "checkpoints.topic.", "offset-syncs.topic.", "config.storage.", "offset.storage.", "status.storage.",
	} {
		settings[topic+"replication.factor"] = "1"
	}
	cmd := java.Start(s.ctx, "org.apache.kafka.connect.mirror.MirrorMaker", properties(s.t, s.t.TempDir(), "mm2.properties", settings))
	// The suite's JVMs are tuned for a fast start. This one gets the compiler, heap and collector of connect-mirror-maker.sh.
	cmd.Args = slices.DeleteFunc(cmd.Args, func(arg string) bool { return strings.HasPrefix(arg, "-X") })
	cmd.Args = slices.Insert(cmd.Args, 1, "-Xms256m", "-Xmx2g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20")
	cmd.Stderr = s.t.Output()
	s.must(cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	return cmd.Process.Pid
}

// TestLinkBenchmarkPartitions mirrors many partitions of 20 records each between two kserver nodes. The measurement after the
// link's deletion shows what the partitions cost by themselves.
func TestLinkBenchmarkPartitions(t *testing.T) {
	if *linkPartitions == 0 {
		t.Skip("needs -link.partitions")
	}
	source, target := startSite(t, 1), startSite(t, 1)
	producer := source.producer()
	var topics []string
	for left := *linkPartitions; left > 0; left -= 100 {
		topic, partitions := fmt.Sprint("many-", left), min(left, 100)
		source.create(int32(partitions), nil, topic)
		source.must(producer.ProduceSync(source.ctx, benchRecords(topic, 20*int64(partitions))...).FirstErr())
		topics = append(topics, topic)
	}
	producer.Close()
	report := func(what string, begin time.Time) {
		took := time.Since(begin)
		time.Sleep(3 * time.Second)
		before, sourceBefore := target.usage(target.brokers[0].PID()), source.usage(source.brokers[0].PID())
		time.Sleep(10 * time.Second)
		after, sourceAfter := target.usage(target.brokers[0].PID()), source.usage(source.brokers[0].PID())
		t.Logf("RESULT %d partitions %s in %.1f s; then idle at %.3f cores (source %.3f), RSS %.0f MB, peak %.0f MB", *linkPartitions,
			what, took.Seconds(), after.coresSince(before), sourceAfter.coresSince(sourceBefore), after.residentMB, after.peakMB)
	}
	begin := time.Now()
	promote := target.follow(source, "many")
	target.awaitCopy(source, topics...)
	report("copied", begin)
	begin = time.Now()
	promote(topics...)
	report("promoted and unlinked", begin)
}

// benchText is JSON with random numbers. It is long enough that the values of a batch rarely overlap.
var benchText = sync.OnceValue(func() (text []byte) {
	for len(text) < 16<<20 {
		text = fmt.Appendf(text, `{"order":"%x","customer":%d,"state":"shipped","cents":%d}`, rand.Uint64(), rand.IntN(1e6), rand.IntN(1e5))
	}
	return text
})

func benchRecords(topic string, n int64) []*kgo.Record {
	records, text := make([]*kgo.Record, n), benchText()
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: text[rand.IntN(len(text)-benchRecordBytes):][:benchRecordBytes]}
	}
	return records
}

// processUsage is the sum of what some processes have used. cpu is user and system time, in seconds.
type processUsage struct {
	at                      time.Time
	cpu, residentMB, peakMB float64
}

func (u processUsage) coresSince(before processUsage) float64 {
	return (u.cpu - before.cpu) / u.at.Sub(before.at).Seconds()
}

func (s *site) usage(pids ...int) processUsage {
	u := processUsage{at: time.Now()}
	for _, pid := range pids {
		stat, statErr := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		status, statusErr := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		s.must(statErr, statusErr)
		user, system := number(s.t, string(stat), `\)(?: \S+){11} (\d+)`), number(s.t, string(stat), `\)(?: \S+){12} (\d+)`)
		u.cpu += (user + system) / 100 // USER_HZ
		u.residentMB += number(s.t, string(status), `VmRSS:\s*(\d+)`) * 1024 / 1e6
		u.peakMB += number(s.t, string(status), `VmHWM:\s*(\d+)`) * 1024 / 1e6
	}
	return u
}
