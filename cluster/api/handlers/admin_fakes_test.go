package handlers

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/control/controller"
	"kserver/cluster/control/quorum/quorumtest"
	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/internal/clock"
	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// liveSettings applies changes of broker settings and ignores all other metadata.
type liveSettings struct{ live *configs.Live }

func (p liveSettings) Publish(_ *metadata.Delta, image *metadata.MetadataImage) error {
	p.live.Update(image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker}),
		image.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"}))
	return nil
}

// anySettings accepts every setting and treats every key as a list.
type anySettings struct{}

func (anySettings) ListDefault(metadata.ResourceType, string, controller.ConfigOp) (string, error) {
	return "", nil
}

func (anySettings) Check(*metadata.MetadataImage, metadata.ConfigResource, map[string]string) error {
	return nil
}

// newAdminBroker returns a broker with a controller and a configuration, but no storage. Its metadata
// starts with the records in first.
func newAdminBroker(t testing.TB, change func(*controller.Config), first ...metadata.Record) *Broker {
	t.Helper()
	cfg, err := configs.ParseBroker(configs.FlagSetting("node.id", "1"), configs.FlagSetting("num.partitions", "4"),
		configs.FlagSetting("max.request.partition.size.limit", "6"))
	if err != nil {
		t.Fatal(err)
	}
	live := configs.NewLive(cfg)
	cc := controller.Config{
		NodeID: 1, ClusterID: func() string { return "some-cluster" }, Clock: clock.System, Executor: serial.New(),
		NumPartitions: 4, ValidateTopic: configs.ValidateTopic, Settings: anySettings{},
	}
	if change != nil {
		change(&cc)
	}
	b := &Broker{
		Identity: Identity{Configs: cfg, Live: live, ClusterID: func() string { return "some-cluster" }},
		Metadata: Metadata{Control: &fakeControl{}},
		Workers:  func(_ int64, f func()) { go f() },
	}
	var q *quorumtest.Single
	cc.Propose = func(b recordbatch.Batch, done func(error)) { q.Quorum.Propose(b, done) }
	cc.Await = func(offset int64, done func(error)) { q.Await(offset, done) }
	cc.Resign = func(epoch int32) { q.Quorum.Resign(epoch) }
	if b.Controller, err = controller.New(cc); err != nil {
		t.Fatal(err)
	}
	log := &quorumtest.Log{}
	first = append([]metadata.Record{
		&metadata.QuorumRecord{ClusterID: "some-cluster"},
		&metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion},
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{
			ID: 1, Epoch: 1, Endpoints: []metadata.Endpoint{{Name: "PLAINTEXT", Host: "one", Port: 9092}}, Rack: new("r1"), LogDirs: []metadata.UUID{{7}},
		}},
	}, first...)
	batches, err := metadata.EncodeBatches(first, 0, 1, 0)
	if err == nil {
		err = log.Append(batches)
	}
	if err != nil {
		t.Fatal(err)
	}
	leading := make(chan int64, 1)
	q = quorumtest.New(t, log, quorumtest.Callbacks{
		Leading: func(epoch int32, image *metadata.MetadataImage) {
			b.Controller.Lead(epoch, image)
			leading <- image.Version
		},
		Lost: b.Controller.Follow, Publish: liveSettings{live}.Publish,
	})
	q.Quorum.Start()
	visible := make(chan error, 1)
	q.Await(<-leading, func(err error) { visible <- err })
	if err := <-visible; err != nil {
		t.Fatal(err)
	}
	b.Image, b.Quorum = q.Image, q.Status
	b.EnsureTopic = func(name string, done func(error)) {
		topic := []controller.CreatableTopic{{Name: name, NumPartitions: -1, ReplicationFactor: -1}}
		b.Controller.CreateTopics(time.Minute, topic, false, nil, func(r []controller.TopicResult) {
			if r[0].Err != nil {
				done(r[0].Err)
				return
			}
			done(nil)
		})
	}
	var ids atomic.Int64
	b.NewProducerID = func(done func(int64, error)) { done(ids.Add(1)-1, nil) }
	return b
}

// adminResponder receives one response. Posted functions run on the posting goroutine, and deadlines
// expire when the test calls late.
type adminResponder struct {
	bytes []byte
	done  chan error
	due   func()
	late  func()
}

func (r *adminResponder) Post(f func())                           { f() }
func (r *adminResponder) Await(_ time.Duration, due, late func()) { r.due, r.late = due, late }
func (r *adminResponder) Due()                                    { r.due() }
func (r *adminResponder) Write(p []byte)                          { r.bytes = append(r.bytes, p...) }
func (r *adminResponder) File(*engine.Range)                      { panic("no files here") }
func (r *adminResponder) Send()                                   { r.done <- nil }
func (r *adminResponder) NoResponse()                             { r.done <- errors.New("no response") }
func (r *adminResponder) Close(err error)                         { r.done <- err }
func (r *adminResponder) ChargeMemory(int64)                      {}
func (r *adminResponder) HasMemory(int64) bool                    { return true }
func (r *adminResponder) Detach(body []byte) []byte               { return body }
func (r *adminResponder) Loop() engine.EventLoop                  { return nil }
func (r *adminResponder) Attempt(_, then func())                  { then() }
func (r *adminResponder) Proceed()                                {}

// ask dispatches a request through the API table, as package front does, and returns the response as a
// client decodes it.
func ask[R kmsg.Response](t *testing.T, b *Broker, req kmsg.Request, version int16) R {
	t.Helper()
	req.SetVersion(version)
	api := Lookup(req.Key())
	if api == nil || !api.Serves(version) {
		t.Fatalf("key %d version %d is not served", req.Key(), version)
	}
	w := &adminResponder{done: make(chan error, 1)}
	h := protocol.RequestHeader{Key: req.Key(), Version: version, CorrelationID: 5}
	body := req.AppendTo(nil)
	api.Handle(b, NewRequest(h, body, &Client{Listener: "PLAINTEXT", From: Clients, Host: "/127.0.0.1", Principal: protocol.Anonymous}, w, slog.New(slog.DiscardHandler)))
	if err := <-w.done; err != nil {
		t.Fatal(err)
	}
	for i := range body {
		body[i] = 0xee // the connection reuses its buffer
	}
	resp := req.ResponseKind()
	resp.SetVersion(version)
	head := len(protocol.AppendResponseHeader(nil, req.Key(), version, 5))
	if err := resp.ReadFrom(w.bytes[head:]); err != nil {
		t.Fatalf("key %d version %d: %v", req.Key(), version, err)
	}
	return resp.(R)
}

func str(s string) *string { return &s }

// makeTopic creates a topic through its handler.
func makeTopic(t *testing.T, b *Broker, name string, partitions int32, settings ...string) [16]byte {
	t.Helper()
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, partitions, -1
	for i := 0; i < len(settings); i += 2 {
		rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: settings[i], Value: &settings[i+1]})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = 10000, append(req.Topics, rt)
	resp := ask[*kmsg.CreateTopicsResponse](t, b, req, 7)
	if resp.Topics[0].ErrorCode != 0 {
		t.Fatalf("create %s: %d", name, resp.Topics[0].ErrorCode)
	}
	return resp.Topics[0].TopicID
}
