package interop

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// cleansOften makes compaction and retention run soon.
var cleansOften = withSettings(map[string]string{
	"log.cleaner.backoff.ms": "200", "log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0",
})

// TestLinkClients moves real clients from Apache Kafka to the suite's broker.
func TestLinkClients(t *testing.T) {
	apache := startSite(t, 1, cleansOften, withKafka(t, "4.4.0"))
	for _, c := range []struct {
		name string
		// All topics and groups of the test begin with prefix.
		test func(t *testing.T, source, target *site, prefix string)
	}{{"groups", testGroupsMove}, {"streams", testStreamsMove}, {"readers", testReadPromoted}, {"waiting", testWaitAtCut}} {
		t.Run(c.name, func(t *testing.T) {
			source := siteAt(t, apache.addr)
			source.brokers = apache.brokers
			c.test(t, source, siteAt(t, suite.endpoint), uniqueName(t))
		})
	}
}

// follow links the source's topics with a prefix. The returned function waits for the named topics, promotes all, and deletes the link.
func (s *site) follow(source *site, prefix string) (promote func(topics ...string)) {
	s.link("create", "--source", source.addr, "--topics", prefix+".*")
	return func(topics ...string) {
		source.awaitStable(topics...)
		s.awaitCopy(source, topics...)
		s.link("promote")
		s.link("delete")
	}
}

// testGroupsMove stops groups of both protocols, and starts them on the target. They have a backlog in two partitions, and are
// at the cut in the third. Each record must be delivered once.
func testGroupsMove(t *testing.T, source, target *site, topic string) {
	const each = 100
	source.create(3, nil, topic)
	promote := target.follow(source, topic)
	total := 0
	write := func(s *site, partitions ...int32) {
		for _, p := range partitions {
			total += len(franzProduce(t, topic, produceOptions{addr: s.addr, idempotent: true}, plainRecords(p, each, "order")))
		}
	}
	groups := []memberOptions{
		{name: "java", strategy: "classic", ledger: newLedger()}, {name: "java", strategy: "consumer", ledger: newLedger()},
		{name: "librdkafka", strategy: "range", ledger: newLedger()}, {name: "librdkafka", strategy: byBroker, ledger: newLedger()},
	}
	consume := func(s *site) {
		for i, o := range groups {
			o.addr, o.topic, o.group = s.addr, topic, fmt.Sprint(topic, "-", i)
			if o.name == "java" {
				javaConsume(t, o, total-o.ledger.total)
			} else {
				member := librdkafkaJoin(t, o)
				o.ledger.awaitDelivered(t, total)
				member.close()
			}
			o.ledger.check(t)
			if o.ledger.total != total || o.ledger.repeats() > 0 {
				t.Fatalf("%s (%s) got %d of %d records, and %d again", o.name, o.strategy, o.ledger.total, total, o.ledger.repeats())
			}
		}
	}
	write(source, 0, 1, 2)
	consume(source)
	write(source, 0, 1)
	promote(topic)
	write(target, 0, 1, 2)
	consume(target)
}

// javaConsume runs the only member of a group until it has consumed and committed count records. Its strategy is a group.protocol.
func javaConsume(t *testing.T, o memberOptions, count int) {
	t.Helper()
	out, err := javaTools(t).Run(testContext(t), "", classVerifiableConsumer, "--bootstrap-server", o.addr, "--topic", o.topic,
		"--group-id", o.group, "--group-protocol", o.strategy, "--max-messages", strconv.Itoa(count), "--verbose")
	if err != nil {
		t.Fatal(err)
	}
	parseEvents(t, strings.NewReader(out), func(e event) {
		if e.Name == "record_data" {
			o.ledger.assigned(o.name, -1, []int32{e.Partition})
			o.ledger.delivered(o.name, e.Partition, e.Offset)
		}
	})
}

// testStreamsMove stops an exactly-once application, and starts it on the target with an empty state directory. It has no
// cache, so the committed counts of each word must be 1, 2, 3 and so on, up to the number of lines.
func testStreamsMove(t *testing.T, source, target *site, app string) {
	input, output, words := app+"-input", app+"-output", strings.Fields("a b c d e f g h")
	source.create(3, nil, input)
	source.create(1, nil, output)
	promote := target.follow(source, app)
	var lines int64
	write := func(s *site) {
		records := orders(input)
		for _, r := range records {
			r.Value = []byte(strings.Join(words, " "))
		}
		s.must(s.producer().ProduceSync(s.ctx, records...).FirstErr())
		lines += int64(len(records))
	}
	count := func(s *site) {
		instance := startWordCount(t, s.addr, app, input, output, "processing.guarantee=exactly_once_v2")
		results := counts{newKgoAt(t, s.addr, kgo.ConsumeTopics(output), kgo.FetchIsolationLevel(kgo.ReadCommitted())), map[string]int64{}}
		for range 3 {
			write(s)
			results.await(t, testContext(t), len(words), lines)
		}
		instance.close(t)
	}
	count(source)
	write(source) // a backlog
	promote(input, output, app+"-counts-changelog", app+"-words-repartition")
	count(target)

	got := make(map[string]int64)
	for _, r := range target.read(kgo.ReadCommitted(), output)[topicPartition{output, 0}] {
		word, n := string(r.Key), int64(binary.BigEndian.Uint64(r.Value))
		if n != got[word]+1 || n > lines {
			t.Fatalf("offset %d: the count of %q goes from %d to %d, with %d lines", r.Offset, word, got[word], n, lines)
		}
		got[word] = n
	}
}

// quietRecords is how many records the topics of moveQuiet have, unless they have none.
const quietRecords = 8

// keyedRecords returns records whose keys all differ.
func keyedRecords(n int, prefix string) []record {
	records := plainRecords(0, n, prefix)
	for i := range records {
		records[i].Key = records[i].Value
	}
	return records
}

func hourOlder(records ...record) []record {
	for i := range records {
		records[i].Timestamp -= time.Hour.Milliseconds()
	}
	return records
}

func (s *site) write(topic string, records []record) []record {
	return franzProduce(s.t, topic, produceOptions{addr: s.addr, idempotent: true}, records)
}

// moveQuiet moves each kind of quiet topic once by a promotion and once by a failover. It returns their records and end offsets at
// the source. Each topic has a group of the same name without lag.
func moveQuiet(source, target *site, prefix string) (logs map[topicPartition][]record, ends map[topicPartition]int64) {
	var topics []string
	create := func(topic string, settings map[string]*string, writes ...[]record) string {
		source.create(1, settings, topic)
		for _, records := range writes {
			source.write(topic, records)
		}
		topics = append(topics, topic)
		return topic
	}
	records := hourOlder(keyedRecords(quietRecords, "old")...) // retention can delete them and keep new records
	outdated := hourOlder(records[0], records[1], records[1])  // the next record rolls their segment
	for _, name := range []string{prefix + "-promote-", prefix + "-failover-"} {
		create(name+"idle", nil, records)
		create(name+"empty", nil)
		source.trim(create(name+"trimmed", nil, plainRecords(0, 900, "deleted"), records), 900)
		source.trim(create(name+"emptied", nil, records), quietRecords)
		compacted := create(name+"compacted", map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("600000")},
			outdated, records[2:])
		source.awaitCompaction(compacted, quietRecords)
	}
	logs, ends = source.read(kgo.ReadUncommitted(), topics...), source.offsets(logEnds, topics...)
	for p, end := range ends {
		source.await("the commit", func() error {
			return source.admin.CommitAllOffsets(source.ctx, p.topic, kadm.OffsetsList{{Topic: p.topic, At: end, LeaderEpoch: -1}}.Offsets())
		})
	}
	target.link("create", "--source", source.addr, "--topics", prefix+".*")
	target.awaitCopy(source, topics...)
	for p, end := range ends {
		target.await("the group's offset", func() error {
			offsets, err := target.admin.FetchOffsets(target.ctx, p.topic)
			if o, found := offsets.Lookup(p.topic, 0); !found || o.At != end {
				return errors.Join(err, fmt.Errorf("%s has %v, want %d", p.topic, offsets, end))
			}
			return nil
		})
	}
	target.link("promote", "--topics", prefix+"-promote-.*")
	target.link("failover", "--topics", prefix+"-failover-.*")
	target.link("delete")
	return logs, ends
}

// awaitCompaction waits until partition 0 has at most count records.
func (s *site) awaitCompaction(topic string, count int32) {
	conn := newConnAt(s.t, s.addr)
	s.await("compaction", func() error {
		var left int32
		for _, b := range fetchBatches(s.t, conn, topic, 0, 0) {
			left += b.Count
		}
		if left > count {
			return fmt.Errorf("%s has %d records, want %d", topic, left, count)
		}
		return nil
	})
}

// testReadPromoted reads promoted topics with every client, before and after the first write. Debezium's schema history and Faust's
// recovery read until the record before the end offset arrives. Spark's KafkaRDD needs consecutive offsets across the cut.
func testReadPromoted(t *testing.T, source, target *site, prefix string) {
	logs, cuts := moveQuiet(source, target, prefix)
	readAll := func(t *testing.T, count int, committed bool) {
		var topics []string
		for p := range logs {
			topics = append(topics, p.topic)
		}
		ends := target.offsets(logEnds, topics...)
		for _, c := range slices.DeleteFunc(slices.Clone(matrixClients), func(c matrixClient) bool { return c.read == nil }) {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				got := c.read(t, topics, count, committed)
				for p, want := range logs {
					if err := sameRecords(got[p.topic], c.seen(want)); err != nil {
						t.Errorf("%s: %v", p.topic, err)
					} else if last := got[p.topic][count-1].Offset; last != ends[p]-1 {
						t.Errorf("%s: the last record is at %d, but the end offset is %d", p.topic, last, ends[p])
					}
				}
			})
		}
	}
	t.Run("to the end", func(t *testing.T) { readAll(t, quietRecords, false) })
	for p, cut := range cuts {
		for i, r := range target.write(p.topic, keyedRecords(2*quietRecords-len(logs[p]), "new")) {
			r.Offset = cut + int64(i)
			logs[p] = append(logs[p], r)
		}
	}
	t.Run("across the cut", func(t *testing.T) { readAll(t, 2*quietRecords, true) })
}

// testWaitAtCut lets consumers wait at the end of promoted topics. It needs its own target, which checks retention often.
func testWaitAtCut(t *testing.T, source, _ *site, prefix string) {
	target := startSite(t, 1, cleansOften)
	logs, cuts := moveQuiet(source, target, prefix)
	for p, cut := range cuts {
		t.Run(strings.TrimPrefix(p.topic, prefix+"-"), func(t *testing.T) {
			t.Parallel()
			s := siteAt(t, target.addr)
			s.wantKafkaGo(p.topic+"-new", p.topic, logs[p])
			s.wantKafkaGo(p.topic, p.topic, nil)
			if strings.HasSuffix(p.topic, "idle") {
				_, early := nodeProgram("kafkajs_client.js").run(t, nil, "idle", s.addr, strconv.Itoa(quietRecords), p.topic)
				if early > 0 {
					t.Errorf("KafkaJS has sent %d fetches more than its maximum wait allows", early)
				}
				s.setConfig(kmsg.ConfigResourceTypeTopic, p.topic, "retention.ms", "1800000")
				s.awaitOffsets(logStarts, s.offsets(logEnds, p.topic), p.topic)
			}
			written := s.write(p.topic, keyedRecords(5, "new"))
			// kafka-go hides an offset that is out of range. Other clients would reset it, and by default skip the new records.
			fetchBatches(t, newConnAt(t, s.addr), p.topic, 0, cut)
			s.wantKafkaGo(p.topic, p.topic, written)
		})
	}
}

// wantKafkaGo checks what kafka-go delivers to a group, up to its third fetch after the wanted records. It commits nothing.
func (s *site) wantKafkaGo(group, topic string, want []record) {
	s.t.Helper()
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{s.addr}, GroupID: group, Topic: topic, MaxWait: 250 * time.Millisecond})
	defer reader.Close()
	var got []record
	var idleFetches int64
	eventually(s.t, "kafka-go", func() error {
		stats := reader.Stats() // it resets the counters
		if len(got) >= len(want) {
			idleFetches += stats.Fetches
		}
		for range stats.QueueLength {
			m, err := reader.FetchMessage(s.ctx)
			s.must(err)
			got = append(got, record{Offset: m.Offset, Timestamp: m.Time.UnixMilli(), Key: m.Key, Value: m.Value})
		}
		if idleFetches < 3 && len(got) <= len(want) {
			return fmt.Errorf("%d of %d records, and then %d fetches", len(got), len(want), idleFetches)
		}
		return nil
	})
	if err := sameRecords(got, want); err != nil {
		s.t.Errorf("kafka-go has delivered %d records to %s, want %d: %v", len(got), group, len(want), err)
	}
}

// TestKafkaGoAtLastTombstone reads an idle topic whose tombstones have expired. The last one must stay, as it does in Kafka's active
// segment, because kafka-go loops on a log that ends in an empty batch.
func TestKafkaGoAtLastTombstone(t *testing.T) {
	t.Parallel()
	s, topic := startSite(t, 1, cleansOften), uniqueName(t)
	s.create(1, map[string]*string{"cleanup.policy": new("compact"), "delete.retention.ms": new("1")}, topic)
	records := keyedRecords(5, "key")
	records[1].Value, records[4].Value = nil, nil
	written := append(s.write(topic, records[:4]), s.write(topic, records[4:])...)
	s.setConfig(kmsg.ConfigResourceTypeTopic, topic, "max.compaction.lag.ms", "100") // only now, so both tombstones expire together
	s.awaitCompaction(topic, 4)
	s.wantKafkaGo(topic, topic, slices.Delete(written, 1, 2))
}
