package controller

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

func TestFirstStart(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	m := c.Image()
	for _, f := range metadata.SupportedFeatures() {
		if level := m.Features()[f.Name]; level != f.Max {
			t.Errorf("%s is finalized at %d, want %d", f.Name, level, f.Max)
		}
	}
	b, ok := m.Broker(1)
	if !ok || !b.Active() || b.Epoch != m.Version || b.Incarnation.IsZero() || b.Endpoints[0].Port != 9092 || len(b.LogDirs) != 1 {
		t.Errorf("broker %+v at version %d", b, m.Version)
	}
	if m.ClusterID != "test-cluster" {
		t.Errorf("cluster %q", m.ClusterID)
	}
}

// TestReplayEqualsLive makes random changes across several restarts, and compares the live image with
// a replay of the log.
func TestReplayEqualsLive(t *testing.T) {
	log := &quorumtest.Log{}
	r := rand.New(rand.NewPCG(7, 7))
	for range 4 {
		c := open(t, log, testConfig())
		for range 150 {
			name := fmt.Sprintf("t_%d", r.IntN(40))
			switch r.IntN(5) {
			case 0:
				c.DeleteTopics(t.Context(), []TopicRef{{Name: &name}}, nil)
			case 1:
				c.CreatePartitions(t.Context(), []NewPartitions{{Name: name, Count: int32(1 + r.IntN(9))}}, r.IntN(4) == 0, nil)
			default:
				value := fmt.Sprint(r.IntN(100))
				c.CreateTopics(t.Context(), []CreatableTopic{{
					Name: name, NumPartitions: int32(r.IntN(5) - 1), ReplicationFactor: 1, Configs: []TopicSetting{{"retention.ms", &value}},
				}}, r.IntN(4) == 0, nil)
			}
		}
		c.Stop()
		if got, want := dump(t, loadImage(t, log)), dump(t, c.Image()); got != want {
			t.Fatalf("replayed:\n%s\nlive:\n%s", got, want)
		}
	}
}

// TestLostWrite: after a log write fails, the change is not visible and no further change is accepted.
func TestLostWrite(t *testing.T) {
	log := &quorumtest.Log{}
	c := open(t, log, testConfig())
	create(t, c, "kept", 1)
	log.Err.Store(&errDisk)
	one := []CreatableTopic{{Name: "lost", NumPartitions: 1, ReplicationFactor: 1}}
	if r := c.CreateTopics(t.Context(), one, false, nil); r[0].Err == nil || r[0].Err.Code != protocol.KafkaStorageError {
		t.Errorf("answer %v", r[0].Err)
	}
	if _, ok := c.Image().Topic("lost"); ok {
		t.Error("an uncommitted topic is visible")
	}
	log.Err.Store(nil)
	if r := c.CreateTopics(t.Context(), one, false, nil); r[0].Err == nil || r[0].Err.Code != protocol.NotController {
		t.Errorf("answer after the disk came back: %v", r[0].Err)
	}
	c.Stop()
	if m := loadImage(t, log); m.TopicCount() != 1 {
		t.Errorf("%d topics in the log", m.TopicCount())
	}
}

// TestFollowing: a controller refuses changes while another node leads, and completes all pending
// requests when it loses leadership.
func TestFollowing(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			r := c.CreateTopics(t.Context(), []CreatableTopic{{Name: fmt.Sprint("t", i), NumPartitions: 1, ReplicationFactor: 1}}, false, nil)
			if r[0].Err != nil && r[0].Err.Code != protocol.NotController {
				t.Error(r[0].Err)
			}
		})
	}
	c.Follow()
	wg.Wait()
	if r := c.CreateTopics(t.Context(), []CreatableTopic{{Name: "a"}}, false, nil); r[0].Err == nil || r[0].Err.Code != protocol.NotController {
		t.Errorf("create: %v", r[0].Err)
	}
}

func TestTimeout(t *testing.T) {
	c := open(t, &quorumtest.Log{}, testConfig())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if r := c.CreateTopics(ctx, []CreatableTopic{{Name: "never", NumPartitions: 1, ReplicationFactor: 1}}, false, nil); r[0].Err == nil || r[0].Err.Code != protocol.RequestTimedOut {
		t.Errorf("create: %v", r[0].Err)
	}
	name := "never"
	if r := c.DeleteTopics(ctx, []TopicRef{{Name: &name}}, nil); r[0].Err == nil || r[0].Err.Code != protocol.RequestTimedOut || *r[0].Name != name {
		t.Errorf("delete: %+v", r[0])
	}
	if r := c.CreatePartitions(ctx, []NewPartitions{{Name: "never", Count: 2}}, false, nil); r[0].Err == nil || r[0].Err.Code != protocol.RequestTimedOut {
		t.Errorf("partitions: %v", r[0].Err)
	}
	create(t, c, "after", 1)
	if _, ok := c.Image().Topic("never"); ok {
		t.Error("a request that had run out was carried out")
	}
}

func TestConfigErrors(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("an empty configuration opens")
	}
	whole := func() Config {
		cfg := testConfig()
		cfg.Propose = func(recordbatch.Batch, func(error)) {}
		cfg.Await, cfg.Resign = func(int64, func(error)) {}, func(int32) {}
		return cfg
	}
	if _, err := New(whole()); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*Config){
		"propose":  func(c *Config) { c.Propose = nil },
		"clock":    func(c *Config) { c.Clock = nil },
		"validate": func(c *Config) { c.ValidateTopic = nil },
		"settings": func(c *Config) { c.Settings = nil },
		"node":     func(c *Config) { c.NodeID = -1 },
		"count":    func(c *Config) { c.NumPartitions = -1 },
		"factor":   func(c *Config) { c.ReplicationFactor = -1 },
		"pending":  func(c *Config) { c.MaxPending = 1 << 20 },
	} {
		cfg := whole()
		change(&cfg)
		if _, err := New(cfg); err == nil || !strings.HasPrefix(err.Error(), "controller: ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestOpenTransaction: a metadata transaction that Kafka's controller left open (KIP-868) is aborted exactly once.
func TestOpenTransaction(t *testing.T) {
	log := &quorumtest.Log{}
	for i, records := range [][]metadata.Record{
		{&metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion}, &metadata.BeginTransactionRecord{}, &metadata.TopicRecord{Name: "kept", ID: metadata.UUID{1}}},
		{&metadata.PartitionRecord{TopicID: metadata.UUID{1}, Index: 0, Partition: metadata.Partition{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}}, metadata.EndTransactionRecord{}},
		{&metadata.BeginTransactionRecord{}, &metadata.TopicRecord{Name: "aborted", ID: metadata.UUID{2}}, &metadata.AbortTransactionRecord{}},
		{&metadata.BeginTransactionRecord{}, &metadata.TopicRecord{Name: "open", ID: metadata.UUID{3}}},
	} {
		b, err := metadata.EncodeBatches(records, log.End(), 1, int64(i))
		if err != nil {
			t.Fatal(err)
		}
		if err := log.Append(b); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		c := open(t, log, testConfig())
		if topic, ok := c.Image().Topic("kept"); !ok || len(topic.Partitions) != 1 || c.Image().TopicCount() != 1 {
			t.Errorf("%d topics, %v", c.Image().TopicCount(), topic)
		}
		c.Stop()
	}
}
