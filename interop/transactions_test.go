package interop

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// copyOptions tell a client to copy count committed records from one topic to another, as a group
// member. Each transaction copies a few records and commits the offsets after them. Then the client
// copies the same records again, with earlier offsets, and aborts.
type copyOptions struct {
	count           int
	from, to, group string
}

// copiers are the clients that support transactions. Clients up to Kafka 3.9, including librdkafka,
// explicitly add partitions and groups to a transaction (transaction version 1).
var copiers = map[string]func(t *testing.T, o copyOptions){
	"franz-go":        franzCopy,
	"librdkafka":      librdkafkaCopy,
	"sarama":          saramaCopy,
	"java 3.9.1":      programCopy(javaProgram("3.9.1", "JavaTransactions")),
	"java 4.4.0":      javaCopy,
	"confluent-kafka": programCopy(pythonProgram("confluent_kafka_client.py")),
	"kafka-python":    programCopy(pythonProgram("kafka_python_client.py")),
	"aiokafka":        programCopy(pythonProgram("aiokafka_client.py")),
	"kafkajs":         programCopy(nodeProgram("kafkajs_client.js")),
	"platformatic":    programCopy(nodeProgram("platformatic_client.js")),
}

// programCopy runs the copy verb of a client program.
func programCopy(l launcher) func(t *testing.T, o copyOptions) {
	return func(t *testing.T, o copyOptions) {
		if _, total := l.run(t, nil, "copy", suite.endpoint, strconv.Itoa(o.count), o.from, o.to, o.group); total != o.count {
			t.Errorf("%d records were copied, want %d", total, o.count)
		}
	}
}

// javaCopy copies with the newest Java client and broker-side assignment, in the tools' JVM.
func javaCopy(t *testing.T, o copyOptions) {
	args := []string{"copy", suite.endpoint, strconv.Itoa(o.count), o.from, o.to, o.group}
	if served(t, 68) {
		args = append(args, "group.protocol=consumer")
	}
	if out := runTool(t, "", "JavaTransactions", args...); strings.TrimSpace(out) != fmt.Sprint("ok ", o.count) {
		t.Errorf("the program said %q", out)
	}
}

// TestTransactions copies a topic that includes aborted records with every client. In the copy,
// read_committed consumers must see each record once, and read_uncommitted consumers also the aborted
// records. The group's offsets must be those of the committed transactions.
func TestTransactions(t *testing.T) {
	t.Parallel()
	const partitions, records = 2, 60
	from := newTopic(t, partitions)
	writer := newKgo(t, kgo.TransactionalID(from), kgo.DefaultProduceTopic(from), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ends := make(map[int32]int64)
	var want []string
	for n, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		if err := writer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		for i := range records / 2 {
			r := &kgo.Record{Partition: int32(i % partitions), Value: fmt.Appendf(nil, "%d-%02d", n, i)}
			if err := writer.ProduceSync(testContext(t), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if commit {
				want = append(want, string(r.Value))
				ends[r.Partition] = r.Offset + 1
			}
		}
		if err := writer.EndTransaction(testContext(t), commit); err != nil {
			t.Fatal(err)
		}
	}
	for name, copyAll := range copiers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "platformatic" && suite.account != nil {
				t.Skip("it sends AddPartitionsToTxn in a version for brokers, which needs ClusterAction, in Kafka too")
			}
			o := copyOptions{count: records, from: from, to: newTopic(t, 3), group: uniqueName(t)}
			copyAll(t, o)
			committed, all := readToEnd(t, o.to, 3)
			if !slices.Equal(committed, want) {
				t.Errorf("%d records are committed, want %d: %v", len(committed), len(want), committed)
			}
			if twice := slices.Sorted(slices.Values(slices.Concat(want, want))); !slices.Equal(all, twice) {
				t.Errorf("%d records are in the log, want %d: %v", len(all), len(twice), all)
			}
			offsets, err := newAdmin(t).FetchOffsets(testContext(t), o.group)
			got := make(map[int32]int64)
			offsets.Each(func(r kadm.OffsetResponse) { got[r.Partition] = r.At })
			if err != nil || !maps.Equal(got, ends) {
				t.Errorf("the group's offsets are %v, want %v: %v", got, ends, err)
			}
		})
	}
}

// readToEnd returns a topic's sorted values at read_committed and at read_uncommitted. It appends a
// sentinel record to each partition to detect the end.
func readToEnd(t *testing.T, topic string, partitions int) (committed, all []string) {
	t.Helper()
	const end = "end"
	var last []record
	for p := range partitions {
		last = append(last, record{Partition: int32(p), Value: []byte(end)})
	}
	franzProduce(t, topic, produceOptions{}, last)
	read := func(isolation kgo.IsolationLevel) (values []string) {
		client := newKgo(t, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(isolation))
		for ends := 0; ends < partitions; {
			fetches := client.PollFetches(testContext(t))
			if err := fetches.Err(); err != nil {
				t.Fatalf("%v after %d records", err, len(values))
			}
			fetches.EachRecord(func(r *kgo.Record) {
				if string(r.Value) == end {
					ends++
				} else {
					values = append(values, string(r.Value))
				}
			})
		}
		slices.Sort(values)
		return values
	}
	return read(kgo.ReadCommitted()), read(kgo.ReadUncommitted())
}
