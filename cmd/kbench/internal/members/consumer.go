package members

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/pace"
)

// consumer implements the consumer protocol, in which the broker assigns the partitions (KIP-848).
type consumer struct {
	*member
	id         string
	epoch      int32
	topic      [16]byte
	partitions []int32 // that it owns
	// reported says that the coordinator knows which partitions the member owns.
	reported bool
}

// Special member epochs.
const (
	joinEpoch  = 0
	leaveEpoch = -1
)

// step sends a heartbeat. It has all fields when the member joins or has a new assignment, and is minimal otherwise.
func (c *consumer) step() (pause time.Duration, err error) {
	req := c.request(c.epoch)
	if c.epoch == joinEpoch {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = int32(rebalanceTimeout.Milliseconds()), []string{c.group.o.Topic}
	}
	if !c.reported {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(c.partitions) > 0 {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: c.topic, Partitions: c.partitions})
		}
	}
	asked := pace.Now()
	resp, err := c.send(req)
	switch {
	case errors.Is(err, kerr.FencedMemberEpoch), errors.Is(err, kerr.UnknownMemberID):
		c.epoch, c.reported, c.partitions = joinEpoch, false, nil
		return 0, nil
	case again(err):
		return retryPause, nil
	case err != nil:
		return 0, err
	}
	c.epoch, c.reported = resp.MemberEpoch, true
	if resp.Assignment != nil {
		c.partitions, c.reported = nil, false
		for _, t := range resp.Assignment.Topics {
			c.topic, c.partitions = t.TopicID, t.Partitions
		}
	}
	c.group.holding(c.member, holding{c.epoch, c.partitions}, asked)
	if !c.reported {
		return 0, nil
	}
	return time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond, nil
}

func (c *consumer) request(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch, req.RebalanceTimeoutMillis = c.group.o.Group, c.id, epoch, -1
	return req
}

func (c *consumer) send(req *kmsg.ConsumerGroupHeartbeatRequest) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	r, err := c.do(req)
	if err != nil {
		return nil, err
	}
	resp := r.(*kmsg.ConsumerGroupHeartbeatResponse)
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// quit implements protocol.
func (c *consumer) quit() error {
	_, err := c.send(c.request(leaveEpoch))
	return err
}
