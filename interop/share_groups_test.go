package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Main classes of the tools for share groups.
const (
	classConsoleShareConsumer = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
	classShareGroups          = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"
)

// TestToolsShareGroups reads a topic with Apache Kafka's share consumer and resumes where it stopped. It
// also resets, describes and deletes the group with Kafka's tools.
func TestToolsShareGroups(t *testing.T) {
	t.Parallel()
	topic, group := newTopic(t, 1), uniqueName(t)
	tool(t, classConfigs, "--alter", "--entity-type", "groups", "--entity-name", group, "--add-config", "share.auto.offset.reset=earliest")
	produce := func(from, to int) {
		t.Helper()
		var lines strings.Builder
		for i := from; i < to; i++ {
			fmt.Fprintf(&lines, "%04d\n", i)
		}
		runTool(t, lines.String(), classConsoleProducer, "--bootstrap-server", suite.endpoint, "--topic", topic)
	}
	consume := func(from, to int) {
		t.Helper()
		out := runTool(t, "", classConsoleShareConsumer, "--bootstrap-server", suite.endpoint, "--topic", topic, "--group", group,
			"--max-messages", fmt.Sprint(to-from), "--timeout-ms", "60000")
		got := strings.Fields(out)
		slices.Sort(got)
		var want []string
		for i := from; i < to; i++ {
			want = append(want, fmt.Sprintf("%04d", i))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("read %d records, %q..., and not %04d to %04d", len(got), got[:min(len(got), 3)], from, to-1)
		}
	}
	produce(0, 500)
	consume(0, 500)
	produce(500, 600)
	consume(500, 600)
	eventuallyLines(t, "the offsets of the group", func() string {
		return tool(t, classShareGroups, "--describe", "--group", group, "--offsets")
	}, fmt.Sprintf(`^%s +%s +0 +600 +0`, group, topic))
	tool(t, classShareGroups, "--reset-offsets", "--to-earliest", "--group", group, "--topic", topic, "--execute")
	consume(0, 600)
	wantLines(t, "groups", tool(t, classShareGroups, "--list", "--state"), `^`+group+` +Empty`)
	tool(t, classShareGroups, "--delete", "--group", group)
	if out := tool(t, classShareGroups, "--list"); strings.Contains(out, group) {
		t.Errorf("the deleted group is listed:\n%s", out)
	}
}

// shareOptions tell a share group member to read count records of a single-partition topic. The member
// releases every third record on its first delivery, rejects the record after each of those, and accepts
// the rest.
type shareOptions struct {
	count        int
	topic, group string
}

// sharers are the clients that support share groups.
var sharers = map[string]func(t *testing.T, o shareOptions){
	"franz-go": franzShare,
	"java 4.4.0": func(t *testing.T, o shareOptions) {
		out := runTool(t, "", "JavaShare", "share", suite.endpoint, fmt.Sprint(o.count), o.topic, o.group)
		if strings.TrimSpace(out) != fmt.Sprint("ok ", o.count) {
			t.Errorf("the program said %q", out)
		}
	},
	"librdkafka": func(t *testing.T, o shareOptions) {
		l := pythonProgram("confluent_kafka_client.py")
		if _, total := l.run(t, nil, "share", suite.endpoint, fmt.Sprint(o.count), o.topic, o.group); total != o.count {
			t.Errorf("%d records were read, want %d", total, o.count)
		}
	},
}

// TestShareGroups accepts, releases and rejects records with every client, until the group has finished
// all records.
func TestShareGroups(t *testing.T) {
	t.Parallel()
	servedRange(t, 78)
	const records = 300
	topic := newTopic(t, 1)
	franzProduce(t, topic, produceOptions{}, plainRecords(0, records, "v"))
	for name, share := range sharers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := shareOptions{count: records, topic: topic, group: uniqueName(t)}
			alter, earliest := kmsg.NewPtrIncrementalAlterConfigsRequest(), "earliest"
			alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: o.group,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: &earliest}},
			}}
			resp, err := alter.RequestWith(testContext(t), newKgo(t))
			if err != nil {
				t.Fatal(err)
			}
			wantCode(t, "alter the group's configs", resp.Resources[0].ErrorCode, 0)
			share(t, o)
			eventually(t, "the end of all records", func() error {
				offsets, err := newAdmin(t).DescribeShareGroupOffsets(testContext(t), o.group)
				if err != nil {
					return err
				}
				at, ok := offsets[o.group].Offsets.Lookup(topic, 0)
				if !ok {
					return fmt.Errorf("%+v, want an offset of partition 0", offsets[o.group])
				}
				if at.Lag != 0 || at.Err != nil {
					return fmt.Errorf("%+v, want no lag", at)
				}
				return nil
			})
		})
	}
}

func franzShare(t *testing.T, o shareOptions) {
	ctx := testContext(t)
	client := newKgo(t, kgo.ShareGroup(o.group), kgo.ConsumeTopics(o.topic))
	for left := o.count; left > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v with %d records left", err, left)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			switch again := r.DeliveryCount() > 1; {
			case r.Offset%3 == 0 && !again:
				client.MarkAcks(kgo.AckRelease, r)
				return
			case r.Offset%3 != 0 && again:
				t.Errorf("record %d came again", r.Offset)
			case r.Offset%3 == 1:
				client.MarkAcks(kgo.AckReject, r)
			default:
				client.MarkAcks(kgo.AckAccept, r)
			}
			left--
		})
		if err := client.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
	}
}
