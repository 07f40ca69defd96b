package interop

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestLinkClients moves real clients from Apache Kafka to the suite's broker.
func TestLinkClients(t *testing.T) {
	kafka := startSite(t, 1, withKafka(t, "4.4.0"))
	for _, c := range []struct {
		name string
		// All topics and groups of the test begin with prefix.
		test func(t *testing.T, source, target *site, prefix string)
	}{{"groups", testGroupsMove}, {"streams", testStreamsMove}, {"readers", testReadPromoted}} {
		t.Run(c.name, func(t *testing.T) {
			source := siteAt(t, kafka.addr)
			source.brokers = kafka.brokers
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

// testReadPromoted reads promoted topics with every client. The producer reset is their first batch, a middle one, the last, or
// the only one. One log starts far above offset 0.
func testReadPromoted(t *testing.T, source, target *site, prefix string) {
	const highStart = 200_000
	first, middle, last, high, only := prefix+"-first", prefix+"-middle", prefix+"-last", prefix+"-high", prefix+"-only-"
	readers := slices.DeleteFunc(slices.Clone(matrixClients), func(c matrixClient) bool { return c.read == nil })
	emptied := []string{first}
	for _, c := range readers {
		emptied = append(emptied, only+c.name)
	}
	topics, records := append([]string{middle, last, high}, emptied...), matrixRecords()
	write := func(s *site, topic string, records []record) []record {
		return franzProduce(t, topic, produceOptions{addr: s.addr, idempotent: true}, records)
	}
	source.create(1, nil, topics...)
	write(source, high, slices.Repeat(plainRecords(0, 1, ""), highStart))
	source.trim(high, highStart)
	for _, topic := range emptied {
		write(source, topic, records[:1])
	}
	want := map[string][]record{
		first: nil, middle: write(source, middle, records[:4]), high: write(source, high, records[:4]), last: write(source, last, records),
	}
	promote := target.follow(source, prefix)
	promote(topics...)
	for _, topic := range emptied {
		target.trim(topic, 1)
	}
	for topic, mirrored := range want {
		want[topic] = append(mirrored, write(target, topic, records[len(mirrored):])...)
	}
	for _, c := range readers {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			begin := time.Now()
			for _, committed := range []bool{false, true} {
				got := c.read(t, []string{first, middle, last, high}, len(records), committed)
				for topic := range want {
					if err := sameRecords(got[topic], c.seen(want[topic])); err != nil {
						t.Errorf("%s (read_committed: %t): %v", topic, committed, err)
					}
				}
			}
			waitAtReset(t, c, only+c.name, time.Since(begin)/2+time.Second)
		})
	}
}

// waitAtReset starts a reader on a log that has only the producer reset, at offset 1, and writes a record after a delay. A reader
// that needs longer than that for its first fetch only has an easier task.
func waitAtReset(t *testing.T, c matrixClient, topic string, delay time.Duration) {
	if c.name == "kcat" { // it exits at the end of the log
		wantRecords(t, c.read(t, []string{topic}, 0, true)[topic], nil)
		return
	}
	client, value := newKgo(t, kgo.DefaultProduceTopic(topic)), []byte("new")
	defer time.AfterFunc(delay, func() { client.Produce(t.Context(), kgo.SliceRecord(value), nil) }).Stop()
	wantRecords(t, c.read(t, []string{topic}, 1, true)[topic], []record{{Offset: 2, Timestamp: anyTime, Value: value}})
}
