package state

import (
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// Coordinator is the share coordinator of one broker, for the partitions of __share_group_state that the broker leads. All
// methods may be called from any goroutine, and none waits for the disk.
//
// The request methods call reply once, on any goroutine and possibly before they return. The request
// must not change until then.
type Coordinator struct {
	cfg        Config
	runtime    *coordinator.Runtime
	partitions atomic.Int32 // partition count of __share_group_state
}

// New makes a coordinator that owns no partition yet; see Load.
func New(cfg Config) (*Coordinator, error) {
	cfg.EnsureDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	c := &Coordinator{cfg: cfg}
	c.partitions.Store(cfg.TopicPartitions)
	var err error
	c.runtime, err = coordinator.NewRuntime(coordinator.Config{
		Topic: TopicName, Storage: cfg.Storage, Clock: cfg.Clock, Timer: cfg.Timer, Logger: cfg.Logger,
		WriteTimeout: cfg.WriteTimeout, Loaders: cfg.Loaders, Background: cfg.Background, MaxWaiting: cfg.MaxWaiting,
		NewState: func(p int32) coordinator.State { return newShard(p, &c.cfg) },
	})
	return c, err
}

// SetPartitions sets the real partition count of __share_group_state. Call it before the first Load.
func (c *Coordinator) SetPartitions(n int32) { c.partitions.Store(n) }

// PartitionFor is the partition of __share_group_state that holds a state.
func (c *Coordinator) PartitionFor(k Key) int32 {
	return protocol.CoordinatorPartition(k.String(), c.partitions.Load())
}

// Load makes this broker the coordinator for a partition that it leads as of leaderEpoch.
func (c *Coordinator) Load(partition, leaderEpoch int32) { c.runtime.Load(partition, leaderEpoch) }

// Unload resigns from a partition that another broker leads as of leaderEpoch. leaderEpoch is -1 if
// the topic was deleted.
func (c *Coordinator) Unload(partition, leaderEpoch int32) { c.runtime.Unload(partition, leaderEpoch) }

// Close unloads all partitions.
func (c *Coordinator) Close() { c.runtime.Close() }

// RuntimeMetrics returns the counters of the coordinator runtime.
func (c *Coordinator) RuntimeMetrics() *coordinator.Metrics { return c.runtime.Metrics() }

// TopicsDeleted deletes the states of the topics for which gone returns true.
func (c *Coordinator) TopicsDeleted(gone func(topic [16]byte) bool) {
	for _, p := range c.runtime.Partitions() {
		c.runtime.Continue(p, func(ev *coordinator.Event, s coordinator.State) {
			if err := s.(*shard).topicsDeleted(ev, gone); err != nil {
				c.cfg.Logger.Warn("cannot remove the share state of deleted topics", "partition", p, "err", err)
			}
		}, func(code protocol.ErrorCode) {
			c.cfg.Logger.Warn("cannot remove the share state of deleted topics", "partition", p, "err", code.String())
		})
	}
}

// Serve dispatches a share coordinator request to its method. It panics on any other request.
func (c *Coordinator) Serve(req kmsg.Request, reply func(kmsg.Response)) {
	switch req := req.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		c.Initialize(req, func(resp *kmsg.InitializeShareGroupStateResponse) { reply(resp) })
	case *kmsg.ReadShareGroupStateRequest:
		c.Read(req, func(resp *kmsg.ReadShareGroupStateResponse) { reply(resp) })
	case *kmsg.WriteShareGroupStateRequest:
		c.Write(req, func(resp *kmsg.WriteShareGroupStateResponse) { reply(resp) })
	case *kmsg.DeleteShareGroupStateRequest:
		c.Delete(req, func(resp *kmsg.DeleteShareGroupStateResponse) { reply(resp) })
	case *kmsg.ReadShareGroupStateSummaryRequest:
		c.ReadSummary(req, func(resp *kmsg.ReadShareGroupStateSummaryResponse) { reply(resp) })
	default:
		panic(fmt.Sprintf("share state: unexpected request type %T", req))
	}
}

// gathering sends a response when all partitions of the request have a result.
type gathering struct {
	waiting atomic.Int32
	reply   func()
}

func newGathering(reply func()) *gathering {
	g := &gathering{reply: reply}
	g.waiting.Store(1) // for the request itself
	return g
}

func (g *gathering) done() {
	if g.waiting.Add(-1) == 0 {
		g.reply()
	}
}

// do runs an operation on the state of one share-partition. Once its records are durable, result gets
// the operation's error, or the log's error if the write failed.
func (c *Coordinator) do(g *gathering, k Key, f func(*coordinator.Event, *shard) *protocol.Error, result func(code int16, message *string)) {
	g.waiting.Add(1)
	answer := func(err *protocol.Error) {
		if err == nil {
			result(0, nil)
		} else {
			text := err.Text()
			result(int16(err.Code), &text)
		}
		g.done()
	}
	refused := func(code protocol.ErrorCode) { answer(protocol.Errorf(code, "%s", code.Message())) }
	c.runtime.Do(c.PartitionFor(k), func(ev *coordinator.Event, s coordinator.State) {
		err := f(ev, s.(*shard))
		ev.Answer(func(code protocol.ErrorCode) {
			if code != protocol.None {
				refused(code)
				return
			}
			answer(err)
		})
	}, refused)
}

// Initialize handles InitializeShareGroupState.
func (c *Coordinator) Initialize(req *kmsg.InitializeShareGroupStateRequest, reply func(*kmsg.InitializeShareGroupStateResponse)) {
	resp := kmsg.NewPtrInitializeShareGroupStateResponse()
	g := newGathering(func() { reply(resp) })
	resp.Topics = make([]kmsg.InitializeShareGroupStateResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := make([]kmsg.InitializeShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics[i].TopicID, resp.Topics[i].Partitions = t.TopicID, out
		for j := range t.Partitions {
			p, k := &t.Partitions[j], Key{req.GroupID, t.TopicID, t.Partitions[j].Partition}
			out[j].Partition = p.Partition
			c.do(g, k, func(ev *coordinator.Event, s *shard) *protocol.Error { return s.initialize(ev, &k, p) },
				func(code int16, message *string) { out[j].ErrorCode, out[j].ErrorMessage = code, message })
		}
	}
	g.done()
}

// Write handles WriteShareGroupState.
func (c *Coordinator) Write(req *kmsg.WriteShareGroupStateRequest, reply func(*kmsg.WriteShareGroupStateResponse)) {
	resp := kmsg.NewPtrWriteShareGroupStateResponse()
	g := newGathering(func() { reply(resp) })
	resp.Topics = make([]kmsg.WriteShareGroupStateResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := make([]kmsg.WriteShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics[i].TopicID, resp.Topics[i].Partitions = t.TopicID, out
		for j := range t.Partitions {
			p, k := &t.Partitions[j], Key{req.GroupID, t.TopicID, t.Partitions[j].Partition}
			out[j].Partition = p.Partition
			c.do(g, k, func(ev *coordinator.Event, s *shard) *protocol.Error { return s.write(ev, &k, p) },
				func(code int16, message *string) { out[j].ErrorCode, out[j].ErrorMessage = code, message })
		}
	}
	g.done()
}

// Delete handles DeleteShareGroupState.
func (c *Coordinator) Delete(req *kmsg.DeleteShareGroupStateRequest, reply func(*kmsg.DeleteShareGroupStateResponse)) {
	resp := kmsg.NewPtrDeleteShareGroupStateResponse()
	g := newGathering(func() { reply(resp) })
	resp.Topics = make([]kmsg.DeleteShareGroupStateResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := make([]kmsg.DeleteShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics[i].TopicID, resp.Topics[i].Partitions = t.TopicID, out
		for j := range t.Partitions {
			k := Key{req.GroupID, t.TopicID, t.Partitions[j].Partition}
			out[j].Partition = k.Partition
			c.do(g, k, func(ev *coordinator.Event, s *shard) *protocol.Error { return s.remove(ev, &k) },
				func(code int16, message *string) { out[j].ErrorCode, out[j].ErrorMessage = code, message })
		}
	}
	g.done()
}

// Read handles ReadShareGroupState.
func (c *Coordinator) Read(req *kmsg.ReadShareGroupStateRequest, reply func(*kmsg.ReadShareGroupStateResponse)) {
	resp := kmsg.NewPtrReadShareGroupStateResponse()
	g := newGathering(func() { reply(resp) })
	resp.Topics = make([]kmsg.ReadShareGroupStateResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := make([]kmsg.ReadShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics[i].TopicID, resp.Topics[i].Partitions = t.TopicID, out
		for j := range t.Partitions {
			p, k, leaderEpoch := &out[j], Key{req.GroupID, t.TopicID, t.Partitions[j].Partition}, t.Partitions[j].LeaderEpoch
			p.Partition = k.Partition
			c.do(g, k, func(ev *coordinator.Event, s *shard) *protocol.Error {
				now, err := s.read(ev, &k, leaderEpoch)
				p.StateEpoch, p.StartOffset = now.stateEpoch, now.start
				for _, b := range now.batches {
					p.StateBatches = append(p.StateBatches, kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
						FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.State), DeliveryCount: b.Deliveries,
					})
				}
				return err
			}, func(code int16, message *string) { p.ErrorCode, p.ErrorMessage = code, message })
		}
	}
	g.done()
}

// ReadSummary handles ReadShareGroupStateSummary.
func (c *Coordinator) ReadSummary(req *kmsg.ReadShareGroupStateSummaryRequest, reply func(*kmsg.ReadShareGroupStateSummaryResponse)) {
	resp := kmsg.NewPtrReadShareGroupStateSummaryResponse()
	g := newGathering(func() { reply(resp) })
	resp.Topics = make([]kmsg.ReadShareGroupStateSummaryResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := make([]kmsg.ReadShareGroupStateSummaryResponseTopicPartition, len(t.Partitions))
		resp.Topics[i].TopicID, resp.Topics[i].Partitions = t.TopicID, out
		for j := range t.Partitions {
			p, k := &out[j], Key{req.GroupID, t.TopicID, t.Partitions[j].Partition}
			p.Partition = k.Partition
			c.do(g, k, func(_ *coordinator.Event, s *shard) *protocol.Error {
				now, err := s.summary(&k)
				p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount = now.stateEpoch, now.leaderEpoch, now.start, now.done
				return err
			}, func(code int16, message *string) { p.ErrorCode, p.ErrorMessage = code, message })
		}
	}
	g.done()
}
