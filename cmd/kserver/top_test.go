//go:build e2e

package main

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/cluster/configs"
	"kserver/protocol/operations"
)

// top names clients on every broker, with their topics, errors and throttling, and obeys ACLs.
func TestTop(t *testing.T) {
	t.Parallel()
	set := configs.FlagSetting
	settings := []configs.Setting{
		set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), set("allow.everyone.if.no.acl.found", "true"),
	}
	c := startCluster(t, settings...)
	address := c.start(2, "broker", settings...)
	c.run(exitOK, words("topic create orders --partitions 2 --replicas 2")...)
	c.run(exitOK, words("quota set --client-id writer producer_byte_rate=1000")...)
	connect := func(id string, opts ...kgo.Opt) *kgo.Client {
		common := []kgo.Opt{kgo.SeedBrokers(address), kgo.ClientID(id), kgo.SoftwareNameAndVersion("lib", "1.0")}
		cl, err := kgo.NewClient(append(common, opts...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	writer := connect("writer", kgo.ProducerBatchCompression(kgo.NoCompression()))
	reader := connect("reader", kgo.ConsumeTopics("orders"))
	wrong := connect("wrong", kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(4<<20))
	await := func(line string, want ...func(operations.UsageRow) bool) (u client.Usage) {
		t.Helper()
		for end := time.Now().Add(time.Minute); len(want) > 0; time.Sleep(200 * time.Millisecond) {
			writer.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 1000)}, nil)
			wrong.Produce(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 1100<<10)}, nil)
			reader.PollFetches(nil) //lint:ignore SA1012 nil means not to wait
			out, _ := c.run(exitOK, words("top -o json "+line)...)
			u = client.Usage{}
			if err := json.Unmarshal([]byte(out), &u); err != nil || time.Now().After(end) {
				t.Fatalf("top %s lacks %d rows: %v\n%s", line, len(want), err, out)
			}
			want = slices.DeleteFunc(want, func(is func(operations.UsageRow) bool) bool { return slices.ContainsFunc(u.Rows, is) })
		}
		return u
	}
	type row = operations.UsageRow
	for _, topic := range []string{"", "orders"} {
		line := "--by user,client-id,address"
		if topic != "" {
			line += ",topic"
		}
		u := await(line,
			func(r row) bool {
				return r.Client == "writer" && r.Topic == topic && r.BytesIn >= 250 && r.Throttled > 0
			},
			func(r row) bool {
				return r.Client == "reader" && r.Topic == topic && r.BytesOut >= 250 && r.Software == "lib 1.0"
			},
			func(r row) bool {
				return r.Client == "wrong" && r.Errors > 0 && r.User == "ANONYMOUS" && r.Address == "127.0.0.1"
			})
		if topic != "" && slices.ContainsFunc(u.Rows, func(r row) bool { return r.Software != "lib 1.0" }) {
			t.Errorf("replication is counted: %+v", u.Rows)
		}
	}
	await("--by broker,user", func(r row) bool { return r.Broker == "1" }, func(r row) bool { return r.Broker == "2" })
	await("--by partition", func(r row) bool { return r.Topic == "orders" && r.BytesIn > 0 && r.Broker != "" })
	await("--by broker", func(r row) bool { return r.Broker == "2" })
	c.says("REMOTE", "top", "--by", "broker")
	c.says("SHORT-OF-CPU", "top", "--by", "broker")
	c.fails(exitUsage, "not counted by client", "top", "--by", "partition,user")
	c.fails(exitUsage, "sorted by bytes", "top", "--by", "broker", "--sort", "errors")
	c.says("CLIENT-ID", "top")
	c.fails(exitUsage, "give one or more of user, client-id", "top", "--by", "group")

	c.run(exitOK, words("acl add --user other --topic orders all")...)
	// Broker 1 is the controller, so it has the ACL when the command returns.
	await("--by topic", func(r row) bool { return r.Topic == operations.UsageHidden })
	await("--by partition", func(r row) bool { return r.Topic == operations.UsageHidden })
	await("--by topic --batches", func(r row) bool { return r.Topic == operations.UsageHidden })
	partitions := operations.DescribeUsage{View: operations.ViewPartitions, Topic: "orders"}
	_, err := client.DescribeUsage(t.Context(), connect("console", client.PrivateAPIs()...), []int32{1}, partitions)
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("the partitions of a hidden topic: %v", err)
	}
	_, err = client.DescribeHistory(t.Context(), connect("console", client.PrivateAPIs()...), 1, "orders")
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("the history of a hidden topic: %v", err)
	}
}

func TestTopBatches(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(exitOK, words("topic create plain --partitions 1")...)
	c.run(exitOK, words("topic create packed --partitions 1")...)
	c.run(exitOK, words("config set topic packed compression.type=zstd")...)
	_, address, _ := strings.Cut(c.environ[0], "=")
	const records, recordBytes = 10, 1000
	send := func(id, topic string, codec kgo.CompressionCodec) {
		cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID(id), kgo.ProducerBatchCompression(codec), kgo.ManualFlushing())
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		for range records {
			cl.Produce(t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, recordBytes)}, nil)
		}
		if err := cl.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	await := func(by string, want func([]operations.UsageRow) bool) {
		t.Helper()
		for end := time.Now().Add(30 * time.Second); ; time.Sleep(200 * time.Millisecond) {
			send("a", "plain", kgo.NoCompression())
			send("b", "plain", kgo.Lz4Compression())
			send("b", "packed", kgo.Lz4Compression())
			out, _ := c.run(exitOK, words("top --batches -o json --by "+by)...)
			var u client.Usage
			if err := json.Unmarshal([]byte(out), &u); err != nil || time.Now().After(end) {
				t.Fatalf("by %s: %v\n%s", by, err, out)
			}
			if len(u.Rows) == 2 && want(u.Rows) {
				return
			}
		}
	}
	await("topic", func(rows []operations.UsageRow) bool {
		plain, packed := rows[0].Batches, rows[1].Batches
		return plain.Codecs == "lz4,none" && plain.Recompressed == 0 && packed.Codecs == "lz4" && packed.RecompressedPercent() == 100
	})
	await("client-id", func(rows []operations.UsageRow) bool {
		a := rows[0].Batches
		return rows[0].Client == "a" && a.RecordsEach() == records && a.BytesEach()/recordBytes == records
	})
	c.says("RECORDS/BATCH", "top", "--batches")
	c.fails(exitUsage, "not counted by partition", "top", "--batches", "--by", "partition")
}

// A throttled client is a warning, which changes no exit code.
func TestThrottlingIsAWarning(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(exitOK, words("topic create orders")...)
	c.run(exitOK, words("quota set --client-id writer producer_byte_rate=100")...)
	_, address, _ := strings.Cut(c.environ[0], "=")
	writer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID("writer"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if err := writer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 100_000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	const warning = `client "writer" of user "ANONYMOUS" is throttled`
	c.says("the cluster is healthy\nwarning: "+warning, "cluster", "health")
	c.says(warning, "doctor", "--listeners", "PLAINTEXT://"+address, "--log.dirs", t.TempDir())
}
