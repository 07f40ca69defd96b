//go:build e2e

package cluster

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/internal/testkit/slowtest"
)

// bits maps each numeric setting type to its width.
var bits = map[configs.Type]int{configs.Short: 16, configs.Int: 32, configs.Long: 64}

// outermost returns the accepted value that is closest to limit, searching from usual, which is accepted.
func outermost(usual, limit int64, accepted func(int64) bool) int64 {
	if accepted(limit) {
		return limit
	}
	for good, bad := usual, limit; ; {
		middle := good/2 + bad/2 + (good%2+bad%2)/2
		switch {
		case middle == good || middle == bad:
			return good
		case accepted(middle):
			good = middle
		default:
			bad = middle
		}
	}
}

// settingBound is one kind of extreme value, which is tried for all keys together.
type settingBound struct {
	name     string
	number   func(d *configs.Def, usual int64, accepted func(int64) bool) int64
	double   string
	word     func(choices []string) string // picks the value of a non-numeric key
	spoilers []string                      // keys that, by design, prevent serving at this value
}

// value returns the key's value at the bound; ok is false when there is none.
func (b *settingBound) value(d *configs.Def, accepted func(value string) bool) (value string, ok bool) {
	switch d.Type {
	case configs.Short, configs.Int, configs.Long:
		usual := int64(1)
		if d.Default != nil {
			usual, _ = strconv.ParseInt(*d.Default, 10, 64)
		}
		value = strconv.FormatInt(b.number(d, usual, func(n int64) bool { return accepted(strconv.FormatInt(n, 10)) }), 10)
	case configs.Double:
		value = b.double
	case configs.Boolean:
		value = b.word([]string{"false", "true"})
	default:
		if d.Valid == nil || !strings.HasPrefix(d.Valid.String(), "[") || strings.Contains(d.Valid.String(), ":") {
			return "", false
		}
		value = b.word(strings.Split(strings.Trim(d.Valid.String(), "[]"), ", "))
		if d.Type == configs.List {
			value += "," + value
		}
	}
	return value, accepted(value)
}

// settings returns the keys whose value at the bound is accepted, with those values.
func (b *settingBound) settings(defs []*configs.Def, accepted func(key, value string) bool) (all []configs.Setting) {
	for _, d := range defs {
		value, ok := b.value(d, func(value string) bool {
			_, err := d.Parse(value)
			return err == nil && (d.Support == configs.Inert || accepted(d.Name, value))
		})
		// With log.flush.interval.messages at 1, log.write.caching may only be false.
		ok = ok && (d.Name != configs.DefaultWriteCaching || b.name != "1")
		if ok && d.Name != "node.id" && d.Name != "broker.id" && d.Name != "io.backend" {
			all = append(all, configs.FlagSetting(d.Name, value))
		}
	}
	return all
}

// serving leaves out the spoilers.
func (b *settingBound) serving(all []configs.Setting) []configs.Setting {
	return slices.DeleteFunc(slices.Clone(all), func(s configs.Setting) bool { return slices.Contains(b.spoilers, s.Key) })
}

var settingBounds = []settingBound{
	{"smallest", func(d *configs.Def, usual int64, accepted func(int64) bool) int64 {
		return outermost(usual, math.MinInt64>>(64-bits[d.Type]), accepted)
	}, "4.9E-324", first, tooSmall},
	{"largest", func(d *configs.Def, usual int64, accepted func(int64) bool) int64 {
		return outermost(usual, math.MaxInt64>>(64-bits[d.Type]), accepted)
	}, "1.7976931348623157E308", last, tooLarge},
	{"-1", func(*configs.Def, int64, func(int64) bool) int64 { return -1 }, "-1", padded, tooSmall},
	{"0", func(*configs.Def, int64, func(int64) bool) int64 { return 0 }, "0", padded, tooSmall},
	{"1", func(*configs.Def, int64, func(int64) bool) int64 { return 1 }, "1", last, tooSmall},
	// Milliseconds, and minutes, that are just above 2^64 nanoseconds.
	{"overflow", func(d *configs.Def, _ int64, _ func(int64) bool) int64 {
		if d.Type == configs.Long {
			return math.MaxUint64/1_000_000 + 1
		}
		return math.MaxUint64/60_000_000_000 + 1
	}, "NaN", last, tooLarge},
}

func first(choices []string) string  { return choices[0] }
func last(choices []string) string   { return choices[len(choices)-1] }
func padded(choices []string) string { return " " + choices[len(choices)/2] + "\t" }

var (
	tooSmall = []string{
		"max.connections", "max.connections.per.ip", "max.connection.creation.rate", "socket.request.max.bytes", "message.max.bytes",
		"connections.max.idle.ms", "connection.output.stall.timeout.ms", "connection.request.timeout.ms", "offsets.commit.timeout.ms",
		configs.PolicyMaxPartitions, configs.PolicyMaxReplicas,
	}
	tooLarge = []string{
		"log.dir.reserve.bytes", "offsets.topic.num.partitions", configs.PolicyMinFactor,
		"offsets.topic.replication.factor", "transaction.state.log.replication.factor", "share.coordinator.state.topic.replication.factor",
	}
)

// A broker starts with every value that its configuration accepts, serves, and starts again.
func TestBrokerSettingBounds(t *testing.T) {
	t.Parallel()
	slowtest.SkipIfShort(t)
	parse := func(dir string, settings ...configs.Setting) (*configs.Broker, error) {
		return configs.ParseBroker(append([]configs.Setting{
			configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0"), configs.FlagSetting("log.dirs", dir),
		}, settings...)...)
	}
	for _, bound := range settingBounds {
		t.Run(bound.name, func(t *testing.T) {
			all := bound.settings(configs.BrokerDefs(), func(key, value string) bool {
				_, err := parse("/d", configs.FlagSetting(key, value))
				return err == nil
			})
			serving := bound.serving(all)
			dir := t.TempDir()
			run := func(settings []configs.Setting, use func(*Broker)) {
				cfg, err := parse(dir, settings...)
				if err != nil {
					t.Fatal(err)
				}
				b, err := serve(t, Config{Broker: cfg})
				if err != nil {
					t.Fatal(err)
				}
				defer stopBroker(t, b)
				use(b)
			}
			run(all, func(*Broker) {})
			run(serving, func(b *Broker) { leaveTraces(t, b) })
			run(serving, func(b *Broker) { findTraces(t, b) })
		})
	}
}

// A broker starts again with every value that it accepts from clients, for topics and for itself, and serves.
func TestClientSettingBounds(t *testing.T) {
	t.Parallel()
	for _, bound := range settingBounds {
		t.Run(bound.name, func(t *testing.T) {
			dir := t.TempDir()
			b := startBroker(t, "epoll", dir)
			cl := client(t, b, kgo.MetadataMinAge(10*time.Millisecond)) // it must discover each new topic
			ofBroker := bound.serving(bound.settings(slices.Concat(configs.BrokerDefs(), configs.DynamicDefs()), func(key, value string) bool {
				return b.live.CheckDynamic(false, nil, map[string]string{key: value}, nil) == nil
			}))
			ofTopics := bound.settings(configs.TopicDefs(), func(key, value string) bool {
				overrides := map[string]string{key: value}
				return configs.ValidateTopic(overrides) == nil && !configs.Tiered(overrides) // this broker has no store
			})
			for _, s := range ofTopics {
				createTopic(t, cl, s.Key, 1, nil)
				if refusal := alter(t, cl, kmsg.ConfigResourceTypeTopic, s.Key, s.Key, &s.Value); refusal != "" {
					t.Errorf("%s=%s: %s", s.Key, s.Value, refusal)
				}
				// It may be refused: as too large, or too old.
				_ = cl.ProduceSync(testContext(t), &kgo.Record{Topic: s.Key, Value: []byte("x")}).FirstErr()
			}
			for _, s := range ofBroker {
				alter(t, cl, kmsg.ConfigResourceTypeBroker, "", s.Key, &s.Value)
			}
			ends := endOffsets(t, cl)
			leaveTraces(t, b)
			stopBroker(t, b)
			b = startBroker(t, "epoll", dir)
			defer stopBroker(t, b)
			findTraces(t, b)
			after := endOffsets(t, client(t, b))
			for topic, end := range ends {
				if got := after[topic]; got != end {
					t.Errorf("topic with another %s ends at %d, before the restart at %d", topic, got, end)
				}
			}
		})
	}
}

// endOffsets returns the log end offset of each topic's first partition.
func endOffsets(t *testing.T, cl *kgo.Client) map[string]int64 {
	t.Helper()
	listed, err := kadm.NewClient(cl).ListEndOffsets(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	ends := map[string]int64{}
	listed.Each(func(o kadm.ListedOffset) {
		if o.Err != nil {
			t.Errorf("%s: %v", o.Topic, o.Err)
		}
		ends[o.Topic] = o.Offset
	})
	return ends
}

// leaveTraces writes a record to a topic that has its own settings, and commits an offset.
func leaveTraces(t *testing.T, b *Broker) {
	t.Helper()
	cl := client(t, b)
	defer cl.Close()
	own := map[string]*string{}
	for _, d := range configs.TopicDefs() {
		if d.Default != nil {
			own[d.Name] = d.Default
		}
	}
	createTopic(t, cl, "t", 1, own)
	if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var o kadm.Offsets
	o.AddOffset("t", 0, 1, -1)
	if err := kadm.NewClient(cl).CommitAllOffsets(testContext(t), "g", o); err != nil {
		t.Fatal(err)
	}
}

// findTraces reads back what leaveTraces wrote.
func findTraces(t *testing.T, b *Broker) {
	t.Helper()
	cl := client(t, b)
	defer cl.Close()
	consume(t, b, "t", 1)
	offsets, err := kadm.NewClient(cl).FetchOffsets(testContext(t), "g")
	if o, ok := offsets.Lookup("t", 0); err != nil || !ok || o.At != 1 {
		t.Errorf("committed offset %+v, %v, want 1", o, err)
	}
}
