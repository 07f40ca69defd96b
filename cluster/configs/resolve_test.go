package configs

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"

	"kserver/engine"
	"kserver/protocol/recordbatch"
)

func mustParse(t *testing.T, settings ...Setting) *Broker {
	t.Helper()
	b, err := ParseBroker(settings...)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestResolveDefaults: with nothing set anywhere, a topic's log runs with the engine's own defaults.
func TestResolveDefaults(t *testing.T) {
	got, err := ResolveTopic(mustParse(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	want := Topic{Log: engine.DefaultLogConfig(), CopyLagBytes: -1}
	want.Log.RetentionFromAppend = true
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(engine.LogConfig{})); diff != "" {
		t.Errorf("-engine +configs:\n%s", diff)
	}
}

// TestResolveEveryField: each topic key reaches its field, and the broker's synonyms do too.
func TestResolveEveryField(t *testing.T) {
	want := Topic{MinInsyncReplicas: 2, ThrottledLeaders: Replicas{"0:1", "1:2"}, ThrottledFollowers: Replicas{"*"}, Log: engine.LogConfig{
		SegmentBytes: 1 << 21, SegmentMs: 11, SegmentJitterMs: 12, SegmentIndexBytes: 1234, IndexIntervalBytes: 13,
		RetentionMs: 14, RetentionBytes: 15, FileDeleteDelayMs: 16, Delete: true, Compact: true,
		MinCleanableRatio: 0.25, MinCompactionLagMs: 22, MaxCompactionLagMs: 23, DeleteRetentionMs: 24,
		MaxMessageBytes: 17, FlushMessages: 18, FlushMs: 19, LogAppendTime: true, BeforeMaxMs: 20, AfterMaxMs: 21,
		CompressionType: recordbatch.CompressionZstd, CompressionLevel: 7, HeaderOnly: true,
	}, CopyLagMs: 25, CopyLagBytes: 26}
	overrides := map[string]string{
		"segment.bytes": "2097152", "segment.ms": "11", "segment.jitter.ms": "12", "segment.index.bytes": "1234",
		"index.interval.bytes": "13", "retention.ms": "14", "retention.bytes": "15", "file.delete.delay.ms": "16",
		"cleanup.policy": "delete,compact", "max.message.bytes": "17", "flush.messages": "18", "flush.ms": "19",
		"message.timestamp.type": "LogAppendTime", "message.timestamp.before.max.ms": "20",
		"message.timestamp.after.max.ms": "21", "compression.type": "zstd", "compression.zstd.level": "7",
		"min.insync.replicas": "2", "min.cleanable.dirty.ratio": "0.25", "min.compaction.lag.ms": "22",
		"max.compaction.lag.ms": "23", "delete.retention.ms": "24", "compressed.batch.validation": "header",
		"leader.replication.throttled.replicas": "0:1,1:2", "follower.replication.throttled.replicas": "*",
		"remote.copy.lag.ms": "25", "remote.copy.lag.bytes": "26",
	}
	byTopic, err := ResolveTopic(mustParse(t), overrides)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, byTopic, cmp.AllowUnexported(engine.LogConfig{})); diff != "" {
		t.Errorf("by topic, -want +got:\n%s", diff)
	}

	var settings []Setting
	for key, value := range overrides {
		if d := topicTable.byName[key]; len(d.Synonyms) > 0 {
			settings = append(settings, FlagSetting(d.Synonyms[0].Name, value))
		}
	}
	want.ThrottledLeaders, want.ThrottledFollowers = nil, nil // only topics have them
	byBroker, err := ResolveTopic(mustParse(t, settings...), nil)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, byBroker, cmp.AllowUnexported(engine.LogConfig{})); diff != "" {
		t.Errorf("by broker, -want +got:\n%s", diff)
	}
}

func TestResolveUnits(t *testing.T) {
	for _, c := range []struct {
		settings []Setting
		want     int64
	}{
		{[]Setting{FlagSetting("log.retention.hours", "2")}, 7200000},
		{[]Setting{FlagSetting("log.retention.hours", "-1")}, -1},
		{[]Setting{FlagSetting("log.retention.hours", "2147483647")}, 2147483647 * 3600000},
		{[]Setting{FlagSetting("log.retention.hours", "2"), FlagSetting("log.retention.minutes", "3")}, 180000},
		{[]Setting{FlagSetting("log.retention.minutes", "3"), FlagSetting("log.retention.ms", "4")}, 4},
		{[]Setting{FlagSetting("log.retention.ms", "-7")}, -1},
		{[]Setting{FlagSetting("log.retention.minutes", "-7")}, -1},
		{[]Setting{FlagSetting("log.retention.minutes", "-1"), FlagSetting("log.retention.hours", "4")}, -1},
	} {
		c1, err := ResolveLogConfig(mustParse(t, c.settings...), nil)
		if err != nil || c1.RetentionMs != c.want {
			t.Errorf("%v: %d, %v; want %d", c.settings, c1.RetentionMs, err, c.want)
		}
	}
	if got := scale(math.MaxInt64/2, hour); got != math.MaxInt64 {
		t.Errorf("scale overflows to %d", got)
	}
}

func TestResolveInternalSegmentBytes(t *testing.T) {
	c, err := ResolveLogConfig(mustParse(t), map[string]string{"internal.segment.bytes": "5000", "segment.bytes": "2097152"})
	if err != nil || c.SegmentBytes != 5000 {
		t.Errorf("%d, %v", c.SegmentBytes, err)
	}
}

func TestGzipLevel(t *testing.T) {
	for value, want := range map[string]int{"-1": recordbatch.DefaultLevel, "9": 9} {
		c, err := ResolveLogConfig(mustParse(t), map[string]string{"compression.type": "gzip", "compression.gzip.level": value})
		if err != nil || c.CompressionLevel != want || c.CompressionType != recordbatch.CompressionGzip {
			t.Errorf("%s: %v level %d, %v", value, c.CompressionType, c.CompressionLevel, err)
		}
	}
}

func TestInitialFactor(t *testing.T) {
	for _, topic := range InternalTopics {
		byDefault := mustParse(t).Topics.Internal[topic.Name]
		b, err := ParseBroker(FlagSetting(topic.FactorKey, "3"))
		if err != nil {
			t.Fatal(err)
		}
		for brokers, want := range map[int]int16{0: 1, 1: 1, 2: 2, 5: 3} {
			if got, set := byDefault.InitialFactor(brokers), b.Topics.Internal[topic.Name].InitialFactor(brokers); got != want || set != 3 {
				t.Errorf("%s on %d brokers: %d by default and %d if set, want %d and 3", topic.Name, brokers, got, set, want)
			}
		}
	}
}

func TestNearest(t *testing.T) {
	for key, want := range map[string]string{
		"log.dir": "log.dir", "log.drs": "log.dirs", "listners": "listeners", "num.partition": "num.partitions",
		"auto.create.topic.enable": "auto.create.topics.enable", "lgo.dirs": "log.dirs", "completely.different": "",
	} {
		if got := brokerTable.nearest(key); got != want {
			t.Errorf("nearest to %s is %q, want %q", key, got, want)
		}
	}
}
