//go:build e2e

package cluster

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestUploadSettingsAndMetrics follows in the metrics which uploads the settings and the quota hold back.
func TestUploadSettingsAndMetrics(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	b := startBroker(t, "epoll", t.TempDir(), "metrics.listeners", "http://127.0.0.1:0", "metrics.partitions", "true",
		"remote.log.storage.url", "file://"+t.TempDir(), "remote.log.manager.task.interval.ms", "20",
		"remote.log.manager.copier.thread.pool.size", "1", "remote.log.upload.max.delay.ms", "1",
		"remote.log.manager.copy.max.bytes.per.second", "1", "log.remote.copy.lag.ms", "3600000", "log.remote.copy.lag.bytes", "1000000")
	defer stopBroker(t, b)
	cl := client(t, b)
	await := func(line string) string {
		t.Helper()
		var text string
		waitFor(t, line, func() bool { text = scrape(t, b, "text/plain"); return strings.Contains(text, "\n"+line+"\n") })
		return text
	}
	tiered := new("true")
	createTopic(t, cl, "by-time", 1, map[string]*string{"remote.storage.enable": tiered, "remote.copy.lag.ms": new("0")})
	createTopic(t, cl, "by-size", 1, map[string]*string{"remote.storage.enable": tiered, "remote.copy.lag.bytes": new("0")})
	createTopic(t, cl, "held", 1, map[string]*string{"remote.storage.enable": tiered, "remote.copy.lag.ms": new("0"),
		"remote.log.copy.disable": new("true")})
	createTopic(t, cl, "lagging", 1, map[string]*string{"remote.storage.enable": tiered})
	for _, topic := range []string{"held", "lagging", "by-time", "by-size"} {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("a")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	has(t, await("kserver_tier_upload_lag_bytes 276"), "kserver_tier_uploaded_segments_total 0", "kserver_tier_partitions 4")

	changes := []kadm.AlterConfig{
		{Name: "remote.log.manager.copy.max.bytes.per.second", Value: new("1000000000")},
		{Name: "remote.log.manager.copier.thread.pool.size", Value: new("2")}, {Name: "remote.log.reader.threads", Value: new("7")},
	}
	if r, err := kadm.NewClient(cl).AlterBrokerConfigs(ctx, changes); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	waitFor(t, "7 reader threads", func() bool { return b.reader.Cache.Threads() == 7 })
	text := await("kserver_tier_remote_segments 3") // a recovery point has uploaded the lagging topic
	has(t, text, "kserver_tier_upload_lag_bytes 69", "kserver_tier_remote_bytes 207", "kserver_tier_store_writable 1",
		`kserver_tier_partition_remote_bytes{partition="0",topic="by-size"} 69`,
		`kserver_tier_partition_remote_bytes{partition="0",topic="by-time"} 69`,
		`kserver_tier_errors_total{operation="upload"} 0`, `kserver_tier_store_errors_total{cause="denied"} 0`,
		"kserver_tier_cache_hits_total 0", "kserver_tier_backup_errors_total ")
	if problems, err := promlint.New(strings.NewReader(text)).Lint(); err != nil || len(problems) > 0 {
		t.Error(problems, err)
	}
}
