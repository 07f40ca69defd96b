package membership

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/protocol"
)

// ISRs sends ISR changes to the active controller. It implements replica.ISRAlterer. One request is in
// flight at a time, and changes made in the meantime are batched into the next, because after a
// failover all partitions change at once.
type ISRs struct {
	Controller *ToController
	NodeID     int32
	// BrokerEpoch returns the epoch of this broker's registration.
	BrokerEpoch func() int64

	mu       sync.Mutex
	waiting  []isrChange
	inFlight bool
}

// isrChange is an ISR change that waits for its result.
type isrChange struct {
	replica.ISRChange
	done func(replica.ISRResult)
}

const (
	// maxISRChanges bounds the partitions of one request.
	maxISRChanges = 1000
	// isrTimeout is the request timeout. Partitions retry after it.
	isrTimeout = 10 * time.Second
)

// AlterISR implements replica.ISRAlterer.
func (s *ISRs) AlterISR(c replica.ISRChange, done func(replica.ISRResult)) {
	s.mu.Lock()
	s.waiting = append(s.waiting, isrChange{c, done})
	s.mu.Unlock()
	s.sendQueued()
}

// sendQueued sends the queued changes, unless a request is in flight.
func (s *ISRs) sendQueued() {
	s.mu.Lock()
	if s.inFlight || len(s.waiting) == 0 {
		s.mu.Unlock()
		return
	}
	n := min(len(s.waiting), maxISRChanges)
	asked := s.waiting[:n:n]
	s.waiting, s.inFlight = s.waiting[n:], true
	s.mu.Unlock()

	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 3, s.NodeID, s.BrokerEpoch()
	topics := map[[16]byte]int{} // index in req.Topics
	for i := range asked {
		c := &asked[i].ISRChange
		at, ok := topics[c.TopicID]
		if !ok {
			at = len(req.Topics)
			topics[c.TopicID] = at
			t := kmsg.NewAlterPartitionRequestTopic()
			t.TopicID = c.TopicID
			req.Topics = append(req.Topics, t)
		}
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, alterPartition(c))
	}
	s.Controller.Send("isr", req, isrTimeout, func(resp kmsg.Response, err error) {
		s.onResponse(asked, resp, err)
		s.mu.Lock()
		s.inFlight = false
		s.mu.Unlock()
		s.sendQueued()
	})
}

func alterPartition(c *replica.ISRChange) kmsg.AlterPartitionRequestTopicPartition {
	p := kmsg.NewAlterPartitionRequestTopicPartition()
	p.Partition, p.LeaderEpoch, p.PartitionEpoch, p.LeaderRecoveryState = c.Partition, c.LeaderEpoch, c.PartitionEpoch, c.LeaderRecoveryState
	for _, b := range c.ISR {
		member := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		member.BrokerID, member.BrokerEpoch = b.ID, b.Epoch
		p.NewEpochISR = append(p.NewEpochISR, member)
	}
	return p
}

// onResponse passes each partition the result of its change.
func (s *ISRs) onResponse(asked []isrChange, resp kmsg.Response, err error) {
	type partition struct {
		topic [16]byte
		index int32
	}
	results := map[partition]replica.ISRResult{}
	code := protocol.RequestTimedOut
	if err == nil {
		r := resp.(*kmsg.AlterPartitionResponse)
		if code = protocol.ErrorCode(r.ErrorCode); code == protocol.None {
			code = protocol.UnknownServerError // for partitions missing from the response
		}
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				p := &r.Topics[i].Partitions[j]
				result := replica.ISRResult{ISR: p.ISR, PartitionEpoch: p.PartitionEpoch, LeaderRecoveryState: p.LeaderRecoveryState}
				if c := protocol.ErrorCode(p.ErrorCode); c != protocol.None {
					result.Err = &protocol.Error{Code: c}
				}
				results[partition{r.Topics[i].TopidID, p.Partition}] = result
			}
		}
	}
	for i := range asked {
		result, ok := results[partition{asked[i].TopicID, asked[i].Partition}]
		if !ok {
			result.Err = &protocol.Error{Code: code}
		}
		asked[i].done(result)
	}
}
