//go:build e2e

package main

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/protocol/recordbatch"
)

// fence is the value of the record that takes the offset with which Redpanda begins a transaction.
const fence = "fence"

// hiding returns an edit that leaves batches out of Fetch responses.
func hiding(hidden func(recordbatch.Batch) bool) func(*kmsg.FetchResponseTopicPartition) {
	return func(p *kmsg.FetchResponseTopicPartition) {
		var shown []byte
		for b, rest, err := recordbatch.Next(p.RecordBatches); err == nil; b, rest, err = recordbatch.Next(rest) {
			if !hidden(b) {
				shown = append(shown, b...)
			}
		}
		p.RecordBatches = shown
	}
}

func redpandaSettings(x exchange) {
	x.describe("delete.retention.ms", "-1", kmsg.ConfigSourceDefaultConfig)
	x.describe("segment.ms", "-1", kmsg.ConfigSourceDynamicTopicConfig)
	x.describe("compression.type", "none", kmsg.ConfigSourceDynamicTopicConfig)
	x.describe("segment.bytes", "4294967296", kmsg.ConfigSourceDynamicTopicConfig)
	x.describe("cleanup.policy", "none", kmsg.ConfigSourceDynamicTopicConfig)
	x.describe("redpanda.remote.write", "true", kmsg.ConfigSourceDynamicTopicConfig)
}

var translatedSettings = []string{
	"cleanup.policy=,", "delete.retention.ms=9223372036854775807", "segment.ms=9223372036854775807", "segment.bytes=2147483647",
}

func redpanda(x exchange) {
	redpandaSettings(x)
	x.fetched(hiding(func(b recordbatch.Batch) bool { return bytes.Contains(b, []byte(fence)) }))
}

// rebuilding returns an edit that puts the records outside transactions into new batches, whose size changes with each response.
func rebuilding() func(exchange) {
	var responses atomic.Int64
	return func(x exchange) {
		size := 2 + int(responses.Add(1)%5)
		x.fetched(func(p *kmsg.FetchResponseTopicPartition) {
			p.RecordBatches = rebuild(p.RecordBatches, size, x.fetchOffset())
		})
	}
}

// fetchOffset returns that of a source with one partition, or 0 if the request relies on its session.
func (x exchange) fetchOffset() int64 {
	if len(x.req.(*kmsg.FetchRequest).Topics) == 0 {
		return 0
	}
	return fetchOffsetOf(x.req)
}

// rebuild returns only the first batch that reaches an offset, so that the next fetch begins within one of another size.
func rebuild(batches []byte, size int, offset int64) []byte {
	builder := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	for b, rest, err := recordbatch.Next(batches); err == nil; b, rest, err = recordbatch.Next(rest) {
		if b.IsTransactional() {
			if builder.Count() == 0 {
				return b
			}
			break
		}
		for r := range b.Records(0) {
			at := b.BaseOffset() + int64(r.OffsetDelta)
			if builder.Count() == 0 || (builder.Count() == size && at <= offset) {
				builder.Reset(recordbatch.BuilderConfig{BaseOffset: at, Codec: recordbatch.CodecLZ4})
			}
			if builder.Count() < size {
				builder.Append(b.Timestamp(&r), r.Key, r.Value)
			}
		}
	}
	rebuilt, _ := builder.Build() // nil without records
	return rebuilt
}

func confluent(x exchange) {
	if resp, ok := x.resp.(*kmsg.MetadataResponse); ok && len(resp.Topics) > 0 && len(resp.Topics[0].Partitions) > 0 {
		for tag := range uint32(2000) {
			resp.Topics[0].Partitions[0].UnknownTags.Set(10000+tag, []byte{1})
		}
	}
}

func listing(acls ...string) func(exchange) {
	return func(x exchange) {
		if resp, ok := x.resp.(*kmsg.DescribeACLsResponse); ok {
			resp.ErrorCode, resp.ErrorMessage = 0, nil
			for _, line := range acls {
				f := words(line)
				permission, _ := kmsg.ParseACLPermissionType(f[0])
				operation, _ := kmsg.ParseACLOperation(f[2])
				pattern, _ := kmsg.ParseACLResourcePatternType(f[3])
				resource, _ := kmsg.ParseACLResourceType(f[4])
				resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{
					ResourceType: resource, ResourceName: f[5], ResourcePatternType: pattern,
					ACLs: []kmsg.DescribeACLsResponseResourceACL{{Principal: f[1], Host: "*", Operation: operation, PermissionType: permission}},
				})
			}
		}
	}
}

var aiven = listing(
	`allow User:shop\-app read literal topic orders`, `allow User:audit read prefixed topic orders\.`,
	`allow User:etl\-(.*) read literal topic orders`, `allow User:eu read literal topic orders\.(.*)\.eu`,
	`allow User:audit idempotent_write literal cluster *`)

func slowSearch(x exchange) {
	if req, ok := x.req.(*kmsg.ListOffsetsRequest); ok && req.Topics[0].Partitions[0].Timestamp >= 0 {
		time.Sleep(11 * time.Second) // longer than any other request may take
	}
}

func authorizingTarget(t *testing.T) user {
	return user{t, []string{cli.EnvBootstrap + "=" + startBroker(t,
		configs.FlagSetting(configs.AuthorizerClass, "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		configs.FlagSetting("super.users", "User:ANONYMOUS"))}}
}

// produceBatch appends one batch to the topic orders.
func (m *imitation) produceBatch(values string) {
	m.real.run(exitOK, "produce", "orders", "--file", m.real.file(strings.ReplaceAll(values, " ", "\n")+"\n"))
}

// begin writes a fence and a record of a new transaction, and returns the function that ends it.
func (m *imitation) begin(value string) (end func(kgo.TransactionEndTry)) {
	t := m.real.t
	m.produceBatch(fence)
	producer, err := kgo.NewClient(kgo.SeedBrokers(m.behind), kgo.TransactionalID(value), kgo.TransactionTimeout(10*time.Minute))
	if err == nil {
		t.Cleanup(producer.Close)
		record := &kgo.Record{Topic: "orders", Value: []byte(value)}
		err = errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), record).FirstErr())
	}
	if err != nil {
		t.Fatal(err)
	}
	return func(how kgo.TransactionEndTry) {
		if err := producer.EndTransaction(t.Context(), how); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLinkFromEachDialect(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, flags string
		edit        func(exchange)
		// command prints these texts after the promotion.
		command string
		prints  []string
	}{
		{name: "Redpanda", edit: redpanda, command: "topic describe orders", prints: translatedSettings},
		{name: "WarpStream", edit: rebuilding()},
		{name: "Confluent Server", edit: confluent},
		{name: "Aiven", edit: aiven, flags: "--acls", command: "acl list", prints: []string{"shop-app", "orders. ", "kafka-cluster"}},
		{name: "tiered Kafka", edit: slowSearch, flags: "--start-time 1h"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			source, u := imitate(t, c.edit), authorizingTarget(t)
			source.real.run(exitOK, words("topic create orders")...)
			source.produceBatch("a b c d e f g")
			endFirst := source.begin("committed")
			source.produceBatch("h i j")
			u.contains(exitOK, fmt.Sprint("link create prod --topics orders.* --source ", source.leader, " ", c.flags), "mirrors 1 topic")
			u.awaitMirrored(12)

			u.run(exitOK, words("link pause prod")...)
			source.disconnect()
			source.produceBatch("k l m n o p q")
			endSecond := source.begin("aborted")
			endFirst(kgo.TryCommit)
			u.run(exitOK, words("link resume prod")...)
			u.awaitMirrored(22)
			source.disconnect()
			endSecond(kgo.TryAbort)
			source.produceBatch("r s t")
			u.awaitMirrored(26)

			u.contains(exitOK, "link verify prod", "orders 0 equal")
			u.contains(exitOK, "link promote prod", "orders 0 26")
			got, _ := u.run(exitOK, words("consume orders -e")...)
			const want = "a b c d e f g committed h i j k l m n o p q r s t"
			if got := strings.Join(words(strings.ReplaceAll(got, fence, "")), " "); got != want {
				t.Errorf("the promoted topic has %s", got)
			}
			if c.command != "" {
				u.contains(exitOK, c.command, c.prints...)
			}
		})
	}
}

func TestExportFromRedpanda(t *testing.T) {
	t.Parallel()
	source, u := imitate(t, redpandaSettings), linkTarget(t)
	source.real.run(exitOK, words("topic create orders")...)
	redpanda := user{t, []string{cli.EnvBootstrap + "=" + source.leader.String()}}
	text, notes := redpanda.run(exitOK, "export")
	if !strings.Contains(notes, `delete.retention.ms=-1 as "9223372036854775807"`) {
		t.Error(notes)
	}
	file := u.file(text)
	u.contains(exitOK, "apply -f "+file, "redpanda.remote.write is left out, because only Redpanda has it")
	u.contains(exitOK, "topic describe orders", translatedSettings...)
	for _, cluster := range []user{u, redpanda} {
		cluster.contains(exitOK, "apply --dry-run -f "+file, "nothing to change")
	}
}

func TestLinkThatWouldMirrorNothingIsRefused(t *testing.T) {
	t.Parallel()
	source, u := imitate(t, func(x exchange) { x.describe("compression.type", "brotli", 0) }), linkTarget(t)
	source.real.run(exitOK, words("topic create orders")...)
	u.contains(exitFailed, fmt.Sprint("link create prod --topics .* --source ", source.leader), "would mirror no topic", "brotli")
	u.prints("[]\n", words("link list -o json")...)
}

func TestRebuiltBatchWithAnotherRecord(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "delete")
	s.change(func() {
		s.afterFetch = func() {
			b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
			b.Append(s.batches[0].MaxTimestamp(), []byte("a"), []byte("other"))
			b.Append(s.batches[0].MaxTimestamp(), []byte("b"), []byte("b"))
			s.batches[0], _ = b.Build()
			s.end = 2
		}
	})
	u.awaitOutput("other records at offset 0", words("link status prod")...)
	u.prints("a\n", words("consume orders -e")...)
}

// While the link was interrupted, the source has aborted a transaction, and a compaction has removed it with its marker.
func TestGapThatEndsATransaction(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "delete")
	s.change(func() {
		s.producer = &recordbatch.Producer{ID: 7}
		s.add(1, "aborted")
		s.producer = nil
		s.add(2, "b")
	})
	u.awaitMirrored(3)
	s.change(func() {
		s.afterFetch = func() {
			s.batches, s.producer = slices.Delete(s.batches, 1, 2), &recordbatch.Producer{ID: 7, BaseSequence: 1}
			s.add(4, "committed")
		}
	})
	u.awaitOutput("leaves out offset 3, which may end an open transaction", words("link status prod")...)
}

// The source has stopped compacting, which the link learns only later. The records have old timestamps.
func TestMirrorCompactsNoYoungRecord(t *testing.T) {
	t.Parallel()
	source := imitate(t, func(x exchange) { x.describe("cleanup.policy", "compact", 0) })
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, configs.FlagSetting("log.cleaner.backoff.ms", "10"))}}
	const eager = " -c segment.ms=1 -c min.cleanable.dirty.ratio=0"
	source.real.run(exitOK, words("topic create orders"+eager)...)
	u.run(exitOK, words("topic create local -c cleanup.policy=compact"+eager)...)
	u.run(exitOK, "link", "create", "prod", "--topics", "orders", "--source", source.leader.String())
	for i, value := range words("a b c") {
		record := fmt.Sprintf(`{"key":"k","value":%q,"timestamp":%d}`, value, time.Now().Add(time.Duration(i-10)*time.Minute).UnixMilli())
		source.real.run(exitOK, "produce", "orders", "-i", "json", "--file", u.file(record+"\n"))
		u.awaitMirrored(int64(i + 1))
	}
	for range 2 { // the cleaner has had its turn for the mirror
		u.run(exitOK, words("produce local -k k -v old")...)
		testkit.Slow.WaitFor(t, "a compaction", func() bool {
			u.run(exitOK, words("produce local -k k -v new")...)
			records, _ := u.run(exitOK, words("consume local -e")...)
			return !strings.Contains(records, "old")
		})
	}
	u.prints("a\nb\nc\n", words("consume orders -e")...)
}

func TestLinkNamesAMarkerThatIsNeverSent(t *testing.T) {
	t.Parallel()
	source, u := imitate(t, func(x exchange) { x.fetched(hiding(recordbatch.Batch.IsControl)) }), linkTarget(t)
	source.real.run(exitOK, words("topic create orders")...)
	source.begin("committed")(kgo.TryCommit)
	source.produceBatch("a")
	u.run(exitOK, "link", "create", "prod", "--topics", "orders", "--source", source.leader.String())
	u.awaitMirrored(4)
	source.produceBatch("b")
	u.awaitOutput("without sending its marker", words("link status prod")...)
	u.contains(exitFailed, "link promote prod", "without sending its marker")
}

func TestLinkNamesACLsWithoutATranslation(t *testing.T) {
	t.Parallel()
	u := authorizingTarget(t)
	create := func(name string, edit func(exchange), texts ...string) {
		source := imitate(t, edit)
		source.real.run(exitOK, "topic", "create", name)
		u.contains(exitOK, fmt.Sprint("link create ", name, " --acls --topics ", name, " --source ", source.leader), texts...)
	}
	create("secrets", listing("allow User:* read literal topic *", "deny User:guest(.*) read literal topic secrets"),
		"User:guest(.*) READ on LITERAL TOPIC secrets: it seems to have a regular expression", "may narrow it")
	u.awaitOutput("some changes to the source's ACLs are not copied", words("link status secrets")...)
	if listed, _ := u.run(exitOK, words("acl list -o json")...); strings.Contains(listed, "User:*") {
		t.Errorf("guests may read the secrets: %s", listed)
	}
	u.contains(exitFailed, "link promote secrets", "may narrow it")
	create("orders", aiven, `User:shop\-app READ on LITERAL TOPIC orders: it counts without`,
		`User:etl\-(.*) READ`, `orders\.(.*)\.eu: it seems`)
	create("users", listing("allow RedpandaRole:readers read literal topic users"), "RedpandaRole:readers READ", "knows only users")
}

func TestLinkDescribesSettingsRarely(t *testing.T) {
	t.Parallel()
	var described, listed atomic.Int64
	source, u := imitate(t, func(x exchange) {
		switch req := x.req.(type) {
		case *kmsg.DescribeConfigsRequest:
			described.Add(1)
		case *kmsg.MetadataRequest:
			if req.Topics == nil {
				listed.Add(1)
			}
		}
	}), linkTarget(t)
	source.real.run(exitOK, words("produce orders -v a")...)
	began := time.Now()
	u.run(exitOK, "link", "create", "prod", "--topics", ".*", "--source", source.leader.String())
	u.awaitMirrored(1)
	descriptions, lists := described.Load(), listed.Load()
	testkit.Slow.WaitFor(t, "three lists of the topics", func() bool { return listed.Load() >= lists+3 })
	if more := described.Load() - descriptions; more > int64(time.Since(began)/time.Minute) {
		t.Errorf("the link has described its topic %d more times", more)
	}
	source.real.run(exitOK, words("topic alter orders --partitions 2")...)
	source.real.run(exitOK, words("produce users -v a")...)
	u.awaitOutput("partitions  2", words("topic describe orders")...)
	u.awaitMirrored(2)
	source.real.run(exitOK, words("topic alter orders -c retention.ms=123456789000")...)
	u.run(exitOK, words("link promote prod")...)
	u.contains(exitOK, "topic describe orders", "retention.ms=123456789000")
}
