package deadletter

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/cluster/peer"
	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/clock"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// fixture is a Writer on broker 1 of two, which leads the source partition and the dead-letter topic. The
// test answers its Produce requests, and moves its clock.
type fixture struct {
	*Writer
	t      *testing.T
	clock  *clock.Manual
	source *replica.Partition
	log    strings.Builder
	sent   []produced

	abandoned bool // the result of Request.Abandoned
}

type produced struct {
	req  *kmsg.ProduceRequest
	done func(kmsg.Response, error)
}

func (p produced) batch() recordbatch.Batch { return p.req.Topics[0].Partitions[0].Records }

func (f *fixture) Send(_ peer.Node, _ string, req kmsg.Request, _ time.Duration, done func(kmsg.Response, error)) {
	f.sent = append(f.sent, produced{req.(*kmsg.ProduceRequest), done})
}

// newFixture returns a fixture whose source partition has one batch for each value.
func newFixture(t *testing.T, values ...string) *fixture {
	f := &fixture{t: t, clock: clock.NewManual(time.Unix(1_700_000_000, 0))}
	logs, err := engine.OpenLogManager(engine.Config{Dirs: []string{"/data"}, FS: vfs.NewMem(), Clock: f.clock, DiskReserveBytes: -1})
	f.check(err)
	replicas := replica.NewManager(replica.Config{NodeID: 1, Logs: logs, Clock: f.clock, Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() {
		replicas.Close()
		f.check(logs.Close())
	})
	led := metadata.Partition{Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}
	delta := metadata.NewDelta(metadata.NewImage("cluster"))
	f.check(delta.ApplyAll([]metadata.Record{
		&metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 1}}, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2}},
		&metadata.TopicRecord{Name: "t", ID: metadata.UUID{1}}, &metadata.PartitionRecord{TopicID: metadata.UUID{1}, Partition: led},
		&metadata.TopicRecord{Name: "dlq", ID: metadata.UUID{2}}, &metadata.PartitionRecord{TopicID: metadata.UUID{2}, Partition: led},
	}))
	image := delta.Image()
	topic, _ := image.Topic("t")
	f.check(replicas.Apply(topic, replica.Settings{Log: engine.DefaultLogConfig(), MinISR: 1}, false))
	f.source, _ = replicas.Partition("t", 0)
	for _, value := range values {
		f.append(value)
	}
	f.Writer = &Writer{
		NodeID: 1, Image: func() *metadata.MetadataImage { return image }, Replicas: replicas, Peers: f, Clock: f.clock,
		Settings: func(string) configs.DeadLetters { return configs.DeadLetters{Topic: "dlq", CopyRecord: true} },
		TopicSettings: func(*metadata.Topic) configs.Topic {
			return configs.Topic{Log: engine.DefaultLogConfig(), AcceptsDeadLetters: true}
		},
		Nodes:  func(id int32) (peer.Node, bool) { return peer.Node{ID: id}, true },
		Do:     func(_ int64, run func()) { run() },
		Logger: slog.New(slog.NewTextHandler(&f.log, nil)),
	}
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// append appends a record to the source partition, and waits until it is committed.
func (f *fixture) append(value string) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{})
	b.Append(f.clock.Now().UnixMilli(), nil, []byte(value))
	batch, err := b.Build()
	f.check(err)
	info, err := f.source.Append(batch, replica.AnyEpoch, true, engine.AppendOptions{Origin: engine.OriginClient})
	f.check(err)
	committed := make(chan *protocol.Error, 1)
	already, err := f.source.WaitAppended(info, true, appended(func(err *protocol.Error) { committed <- err }), 0)
	if f.check(err); !already && <-committed != nil {
		f.t.Fatal("the record was not committed")
	}
}

// outcome is the result of a Write.
type outcome struct {
	done bool
	next int64
	err  *protocol.Error
}

// write starts to write the dead letters of the offsets first to last.
func (f *fixture) write(first, last int64) *outcome {
	o := new(outcome)
	r := Request{Group: "g", Source: f.source, Runs: []Run{{First: first, Last: last, Deliveries: 1}}}
	r.Abandoned = func() bool { return f.abandoned }
	f.Write(r, func(next int64, err *protocol.Error) {
		*o = outcome{true, next, err}
	})
	return o
}

// answer responds to the oldest Produce request, and returns the values in it.
func (f *fixture) answer(code protocol.ErrorCode) (values []string) {
	f.t.Helper()
	if len(f.sent) == 0 {
		f.t.Fatal("there is no Produce request")
	}
	p := f.sent[0]
	if f.sent = f.sent[1:]; p.req.Acks != -1 {
		f.t.Errorf("acks=%d", p.req.Acks)
	}
	for r, err := range p.batch().Records(0) {
		f.check(err)
		values = append(values, string(r.Value))
	}
	p.done(&kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{
		Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: int16(code)}},
	}}}, nil)
	return values
}

func TestClockThatIsBehindAgesNoDeadLetter(t *testing.T) {
	f := newFixture(t, "a")
	now := f.clock.Now().AddDate(1, 0, 0)
	f.Majority = new(clock.Majority)
	f.Majority.Set(clock.Reading{Time: now, Received: f.clock.Now()})
	if f.write(0, 0); f.sent[0].batch().MaxTimestamp() != now.UnixMilli() {
		t.Errorf("the dead letter is from %v", time.UnixMilli(f.sent[0].batch().MaxTimestamp()))
	}
}

// No error and no outage finishes a record without its dead letter.
func TestRecordsWaitForTheirDeadLetters(t *testing.T) {
	for _, code := range []protocol.ErrorCode{protocol.NotEnoughReplicas, protocol.TopicAuthorizationFailed, protocol.InvalidRecord} {
		f := newFixture(t, "a", "b")
		o := f.write(0, 1)
		for waited := time.Duration(0); waited < time.Hour; waited += maxBackoff {
			if f.answer(code); o.done || f.memory.used != 0 {
				t.Fatalf("%v, after %v: %+v, with %d bytes held", code, waited, o, f.memory.used)
			}
			f.clock.Advance(maxBackoff)
		}
		log := f.log.String()
		if !strings.Contains(log, "group=g dead_letter_topic=dlq topic=t partition=0 first_offset=0") || !strings.Contains(log, code.String()) {
			t.Errorf("%v: logged %q", code, log)
		}
		if lines, stalled := strings.Count(log, "\n"), f.Metrics.Stalled.Load(); lines > 60 || stalled != 2 {
			t.Errorf("%v: %d lines were logged, and %d records are stalled", code, lines, stalled)
		}
		if f.answer(protocol.None); *o != (outcome{true, 2, nil}) || f.Metrics.Written.Load() != 2 || f.Metrics.Stalled.Load() != 0 {
			t.Errorf("%v, in the end: %+v, %d written, %d stalled", code, o, f.Metrics.Written.Load(), f.Metrics.Stalled.Load())
		}
	}
}

// A share-partition that is loaded again makes a new request, so the old one must end.
func TestAbandonedRequestEnds(t *testing.T) {
	f := newFixture(t, "a")
	o := f.write(0, 0)
	f.answer(protocol.TopicAuthorizationFailed)
	f.abandoned = true
	if f.clock.Advance(maxBackoff); o.err == nil || len(f.sent) > 0 || f.Metrics.Stalled.Load() != 0 {
		t.Errorf("%+v, with %d requests sent and %d records stalled", o, len(f.sent), f.Metrics.Stalled.Load())
	}
}

// A broker that stops leaves the records to the next leader, whatever error its shutdown causes.
func TestClosedWriterDropsNothing(t *testing.T) {
	f := newFixture(t, "a")
	o := f.write(0, 0)
	f.Writer.Close()
	f.answer(protocol.UnknownServerError)
	if f.clock.Advance(maxBackoff); o.err == nil || f.Metrics.Dropped.Load() != 0 {
		t.Errorf("%+v, %d dropped", o, f.Metrics.Dropped.Load())
	}
}

func TestDeletedRecordGetsOnlyHeaders(t *testing.T) {
	f := newFixture(t, "a", "b", "c")
	f.check(f.source.Prune(1))
	o := f.write(0, 2)
	if got := f.answer(protocol.None); !slices.Equal(got, []string{"", "b", "c"}) || o.next != 3 || f.Metrics.Uncopied.Load() != 1 {
		t.Errorf("wrote %q: %+v, %d uncopied", got, o, f.Metrics.Uncopied.Load())
	}
}

func TestMemoryIsBounded(t *testing.T) {
	value := strings.Repeat("x", 900<<10)
	f := newFixture(t, value, value)
	var all []*outcome
	for range 100 {
		all = append(all, f.write(0, 1))
	}
	for _, o := range all {
		inFlight := 0
		for _, p := range f.sent {
			inFlight += len(p.batch())
		}
		if inFlight > maxMemory {
			t.Fatalf("%d bytes are in flight", inFlight)
		}
		if f.answer(protocol.None); *o != (outcome{true, 1, nil}) {
			t.Fatalf("%+v, want the one record that fits in a batch", o)
		}
	}
	if f.memory.used != 0 || f.Metrics.Waiting.Load() != 0 {
		t.Errorf("%d bytes are still held, and %d records wait", f.memory.used, f.Metrics.Waiting.Load())
	}
}

// Records that tiered storage cannot supply wait, until the group no longer asks for copies.
func TestUnreadableRemoteRecords(t *testing.T) {
	f := newFixture(t)
	f.check(f.source.Log().AsLeader(0).RestartAt(2, 0, []engine.EpochEntry{{Epoch: 0, Start: 0}}, nil))
	o := f.write(0, 1)
	if f.clock.Advance(3 * time.Minute); len(f.sent) > 0 || f.Metrics.Stalled.Load() != 2 {
		t.Fatalf("%d batches were sent without the records, and %d records are stalled", len(f.sent), f.Metrics.Stalled.Load())
	}
	f.Settings = func(string) configs.DeadLetters { return configs.DeadLetters{Topic: "dlq"} }
	f.clock.Advance(maxBackoff)
	f.answer(protocol.None)
	if m := &f.Metrics; *o != (outcome{true, 2, nil}) || m.Written.Load() != 2 || m.Dropped.Load() != 0 {
		t.Errorf("%+v, with %d written and %d dropped", *o, m.Written.Load(), m.Dropped.Load())
	}
}
