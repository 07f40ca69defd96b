package controller

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// logOfKafka is a log written by Kafka; see ../metadata/testdata/README.md.
func logOfKafka(t testing.TB) *quorumtest.Log {
	t.Helper()
	data, err := os.ReadFile("../../metadata/testdata/kafka-4.3.1.log")
	if err != nil {
		t.Fatal(err)
	}
	log := &quorumtest.Log{}
	if err := log.Append(data); err != nil {
		t.Fatal(err)
	}
	return log
}

var testRandom = &counterRandom{}

// counterRandom is a deterministic source of distinct bytes.
type counterRandom struct {
	mu sync.Mutex
	n  uint64
}

func (r *counterRandom) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range p {
		r.n = r.n*6364136223846793005 + 1442695040888963407
		p[i] = byte(r.n >> 56)
	}
	return len(p), nil
}

func testConfig() Config {
	return Config{
		NodeID: 1, ClusterID: func() string { return "test-cluster" }, NumPartitions: 3,
		ValidateTopic: func(overrides map[string]string) error {
			if _, ok := overrides["bad"]; ok {
				return protocol.Errorf(protocol.InvalidConfig, "Unknown topic config name: bad")
			}
			return nil
		},
		Settings: testRules{}, Random: testRandom, Clock: clock.System, Executor: serial.New(), SessionTimeout: time.Hour,
	}
}

var errDisk = fmt.Errorf("disk gone: %w", engine.ErrStorage)

// node is a controller that leads a quorum of one.
type node struct {
	*Controller
	*quorumtest.Single
	epoch int64 // of broker 1, which is registered
}

// open starts a node on log and registers its broker. The node runs until Stop or the end of the test.
func open(t *testing.T, log *quorumtest.Log, cfg Config) *node {
	t.Helper()
	n := lead(t, log, cfg)
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.BrokerID, req.IncarnationID, req.LogDirs = 1, [16]byte{7}, [][16]byte{{1, 2, 3}}
	req.Listeners = []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "localhost", Port: 9092}}
	req.Features = ownFeatures()
	resp := serve[*kmsg.BrokerRegistrationResponse](n, req)
	if resp.ErrorCode != 0 {
		t.Fatalf("registration: %d", resp.ErrorCode)
	}
	n.epoch = resp.BrokerEpoch
	visible := make(chan error, 1)
	n.Await(n.epoch, func(err error) { visible <- err })
	if err := <-visible; err != nil {
		t.Fatal(err)
	}
	return n
}

// lead starts a controller on log, without a broker.
func lead(t *testing.T, log *quorumtest.Log, cfg Config) *node {
	t.Helper()
	n := &node{}
	leading := make(chan struct{}, 1)
	cfg.Propose = func(b recordbatch.Batch, done func(error)) { n.Quorum.Propose(b, done) }
	cfg.Await = func(offset int64, done func(error)) { n.Await(offset, done) }
	cfg.Resign = func(epoch int32) { n.Quorum.Resign(epoch) }
	var err error
	if n.Controller, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	n.Single = quorumtest.New(t, log, quorumtest.Callbacks{
		Leading: func(epoch int32, image *metadata.MetadataImage) {
			n.Lead(epoch, image)
			select {
			case leading <- struct{}{}:
			default:
			}
		},
		Lost: n.Follow,
	})
	n.Quorum.Start()
	<-leading
	return n
}

// serve passes a broker's request to the controller and returns the response.
func serve[R kmsg.Response](n *node, req kmsg.Request) R {
	answer := make(chan kmsg.Response, 1)
	n.Serve(req, func(r kmsg.Response) { answer <- r })
	return (<-answer).(R)
}

// create creates one topic and fails the test if it cannot. Any goroutine may call it.
func create(t *testing.T, c *node, name string, partitions int32) *metadata.Topic {
	t.Helper()
	r := c.CreateTopics(t.Context(), []CreatableTopic{{Name: name, NumPartitions: partitions, ReplicationFactor: -1}}, false, nil)
	if r[0].Err != nil {
		t.Errorf("create %s: %v", name, r[0].Err)
		return &metadata.Topic{}
	}
	return r[0].Topic
}

// dump formats a whole image as text, for comparison.
func dump(t *testing.T, m *metadata.MetadataImage) string {
	t.Helper()
	var topics []*metadata.Topic
	for topic := range m.Topics() {
		byID, ok := m.TopicByID(topic.ID)
		if !ok || byID != topic {
			t.Fatalf("topic %s is not found by its id", topic)
		}
		topics = append(topics, topic)
	}
	if len(topics) != m.TopicCount() {
		t.Fatalf("%d topics, counted %d", len(topics), m.TopicCount())
	}
	configs := map[string]map[string]string{}
	for kind := metadata.ResourceType(0); kind < 64; kind++ {
		for _, name := range m.ConfigResources(kind) {
			configs[string(rune('0'+kind))+name] = m.Configs(metadata.ConfigResource{Type: kind, Name: name})
		}
	}
	b, err := json.MarshalIndent(map[string]any{
		"version": m.Version, "cluster": m.ClusterID, "ids": m.NextProducerID, "topics": topics,
		"brokers": m.Brokers(), "features": m.Features(), "configs": configs,
	}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// loadImage replays a log without a controller.
func loadImage(t *testing.T, log *quorumtest.Log) *metadata.MetadataImage {
	t.Helper()
	x := metadata.NewDraft("")
	for _, b := range log.Batches {
		if err := x.Apply(b); err != nil {
			t.Fatal(err)
		}
	}
	return x.Image()
}

// testRules defines one list setting, "list", with the default "a". It rejects the key "bad" and unknown topics.
type testRules struct{}

func (testRules) ListDefault(_ metadata.ResourceType, key string, op ConfigOp) (string, error) {
	if key != "list" {
		return "", protocol.Errorf(protocol.InvalidConfig, "%s of %s", op, key)
	}
	return "a", nil
}

func (testRules) Check(image *metadata.MetadataImage, r metadata.ConfigResource, after map[string]string) error {
	if _, ok := after["bad"]; ok {
		return protocol.Errorf(protocol.InvalidConfig, "bad")
	}
	if _, ok := image.Topic(r.Name); !ok && r.Type == metadata.ResourceTopic {
		return protocol.Errorf(protocol.UnknownTopicOrPartition, "The topic '%s' does not exist.", r.Name)
	}
	return nil
}

// ownFeatures returns the features of this release, as a broker registers them.
func ownFeatures() (out []kmsg.BrokerRegistrationRequestFeature) {
	for _, f := range metadata.BrokerFeatures() {
		out = append(out, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	return out
}
