package state

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/internal/clock"
	"kserver/internal/planted"
	"kserver/protocol"
)

// Client sends requests to the share coordinator of a key, on this broker or another. It retries while
// the coordinator is unavailable.
type Client struct {
	// Local is the coordinator of this broker.
	Local *Coordinator
	// Leader returns the leader of a partition of __share_group_state. here is true if that is this broker.
	Leader func(partition int32) (node peer.Node, here, ok bool)
	Peers  peer.Client
	Clock  clock.Clock
	// EnsureTopic creates __share_group_state unless it exists.
	EnsureTopic func(done func(error))
}

// peerClass is the class of connections to coordinators.
const peerClass = "share-state"

// The total retry timeout, the timeout of one request, and the initial and maximum backoff.
const (
	retryTimeout   = 15 * time.Second
	requestTimeout = 10 * time.Second
	initialBackoff = 50 * time.Millisecond
	maxBackoff     = time.Second
)

// result is the error code and message of one partition in a response.
type result struct {
	code    int16
	message *string
}

// err returns the result as an error, or nil on success.
func (a result) err() *protocol.Error {
	if a.code == 0 {
		return nil
	}
	code := protocol.ErrorCode(a.code)
	if a.message == nil {
		return protocol.Errorf(code, "%s", code.Message())
	}
	return protocol.Errorf(code, "%s", *a.message)
}

// errNoCoordinator is returned when no coordinator could be reached.
var errNoCoordinator = protocol.Errorf(protocol.CoordinatorNotAvailable, "%s", protocol.CoordinatorNotAvailable.Message())

// call sends a request about one key, and retries until a coordinator handles it or the retry timeout
// expires. read extracts the result from the response.
func (c *Client) call(k Key, req kmsg.Request, read func(kmsg.Response) result, done func(*protocol.Error)) {
	deadline, backoff := c.Clock.Now().Add(retryTimeout), clock.Backoff{Min: initialBackoff, Max: maxBackoff}
	var try func()
	again := func(last *protocol.Error) {
		if c.Clock.Now().Add(backoff.Peek()).After(deadline) {
			done(last)
			return
		}
		c.Clock.AfterFunc(backoff.Next(), try)
	}
	answered := func(resp kmsg.Response) {
		switch err := read(resp).err(); {
		case err == nil:
			done(nil)
		case err.Code == protocol.NotCoordinator, err.Code == protocol.CoordinatorNotAvailable, err.Code == protocol.CoordinatorLoadInProgress:
			again(err)
		default:
			done(err)
		}
	}
	try = func() {
		node, here, ok := c.Leader(c.Local.PartitionFor(k))
		switch {
		case !ok:
			c.EnsureTopic(func(error) { again(errNoCoordinator) })
		case here:
			c.Local.Serve(req, answered)
		default:
			c.Peers.Send(node, peerClass, req, requestTimeout, func(resp kmsg.Response, err error) {
				switch {
				case err == nil:
					answered(resp)
				case errors.Is(err, peer.ErrClosed), errors.Is(err, peer.ErrUnsupported):
					done(errNoCoordinator)
				default: // the operations are safe to repeat
					again(errNoCoordinator)
				}
			})
		}
	}
	try()
}

// State is the stored state of a share-partition.
type State struct {
	Epoch   int32 // state epoch; changes when an administrator resets the start offset
	Start   int64 // start offset; -1 if the group has not read the partition yet
	Batches []Batch
}

// Read reads the state for the partition leader of leaderEpoch, and fences earlier leaders.
func (c *Client) Read(k Key, leaderEpoch int32, done func(State, *protocol.Error)) {
	req := kmsg.NewPtrReadShareGroupStateRequest()
	req.GroupID = k.Group
	req.Topics = []kmsg.ReadShareGroupStateRequestTopic{{
		TopicID: k.Topic, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: k.Partition, LeaderEpoch: leaderEpoch}},
	}}
	var s State
	c.call(k, req, func(resp kmsg.Response) result {
		for _, t := range resp.(*kmsg.ReadShareGroupStateResponse).Topics {
			if len(t.Partitions) > 0 {
				p := &t.Partitions[0]
				s = State{Epoch: p.StateEpoch, Start: p.StartOffset}
				for _, b := range p.StateBatches {
					s.Batches = append(s.Batches, Batch{b.FirstOffset, b.LastOffset, Delivery(b.DeliveryState), b.DeliveryCount})
				}
				return result{p.ErrorCode, p.ErrorMessage}
			}
		}
		return noResult
	}, func(err *protocol.Error) { done(s, err) })
}

// noResult is the result when a response lacks the requested partition.
var noResult = result{code: int16(protocol.UnknownServerError)}

// Change is a state update from the partition leader.
type Change struct {
	StateEpoch, LeaderEpoch int32
	Start                   int64
	Done                    int32 // number of records at or after Start that will never be delivered again
	Batches                 []Batch
}

// Write stores a change.
func (c *Client) Write(k Key, change Change, done func(*protocol.Error)) {
	if planted.Is(planted.TakenAndLost) {
		done(nil)
		return
	}
	p := kmsg.WriteShareGroupStateRequestTopicPartition{
		Partition: k.Partition, StateEpoch: change.StateEpoch, LeaderEpoch: change.LeaderEpoch,
		StartOffset: change.Start, DeliveryCompleteCount: change.Done,
	}
	for _, b := range change.Batches {
		p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
			FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.State), DeliveryCount: b.Deliveries,
		})
	}
	req := kmsg.NewPtrWriteShareGroupStateRequest()
	req.Version = 1
	req.GroupID = k.Group
	req.Topics = []kmsg.WriteShareGroupStateRequestTopic{{TopicID: k.Topic, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p}}}
	c.call(k, req, func(resp kmsg.Response) result {
		for _, t := range resp.(*kmsg.WriteShareGroupStateResponse).Topics {
			if len(t.Partitions) > 0 {
				p := &t.Partitions[0]
				return result{p.ErrorCode, p.ErrorMessage}
			}
		}
		return noResult
	}, done)
}

// Initialize creates a state with the given start offset; -1 lets the partition leader choose it. A
// higher epoch replaces an existing state.
func (c *Client) Initialize(k Key, epoch int32, start int64, done func(*protocol.Error)) {
	req := kmsg.NewPtrInitializeShareGroupStateRequest()
	req.GroupID = k.Group
	req.Topics = []kmsg.InitializeShareGroupStateRequestTopic{{
		TopicID: k.Topic, Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{Partition: k.Partition, StateEpoch: epoch, StartOffset: start}},
	}}
	c.call(k, req, func(resp kmsg.Response) result {
		for _, t := range resp.(*kmsg.InitializeShareGroupStateResponse).Topics {
			if len(t.Partitions) > 0 {
				p := &t.Partitions[0]
				return result{p.ErrorCode, p.ErrorMessage}
			}
		}
		return noResult
	}, done)
}

// Delete deletes a state.
func (c *Client) Delete(k Key, done func(*protocol.Error)) {
	req := kmsg.NewPtrDeleteShareGroupStateRequest()
	req.GroupID = k.Group
	req.Topics = []kmsg.DeleteShareGroupStateRequestTopic{{
		TopicID: k.Topic, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: k.Partition}},
	}}
	c.call(k, req, func(resp kmsg.Response) result {
		for _, t := range resp.(*kmsg.DeleteShareGroupStateResponse).Topics {
			if len(t.Partitions) > 0 {
				p := &t.Partitions[0]
				return result{p.ErrorCode, p.ErrorMessage}
			}
		}
		return noResult
	}, done)
}

// Summary is a state without its batches.
type Summary struct {
	Epoch, LeaderEpoch int32
	Start              int64 // start offset; -1 if the group has not read the partition yet
	Done               int32 // number of records at or after Start that will never be delivered again; -1 if unknown
}

// ReadSummary reads a group's progress on a partition.
func (c *Client) ReadSummary(k Key, done func(Summary, *protocol.Error)) {
	req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
	req.Version = 1
	req.GroupID = k.Group
	req.Topics = []kmsg.ReadShareGroupStateSummaryRequestTopic{{
		TopicID: k.Topic, Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: k.Partition, LeaderEpoch: -1}},
	}}
	var s Summary
	c.call(k, req, func(resp kmsg.Response) result {
		for _, t := range resp.(*kmsg.ReadShareGroupStateSummaryResponse).Topics {
			if len(t.Partitions) > 0 {
				p := &t.Partitions[0]
				s = Summary{p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount}
				return result{p.ErrorCode, p.ErrorMessage}
			}
		}
		return noResult
	}, func(err *protocol.Error) { done(s, err) })
}
