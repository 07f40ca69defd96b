package membership

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// producerIDs is the block of producer ids that this broker assigns to clients. Ids that remain at
// shutdown are never used.
type producerIDs struct {
	next, end int64
	waiting   []func(int64, error) // callers waiting for the next block, which has been requested
}

// NewProducerID allocates a producer id that is unique in the cluster. done is called once, possibly
// before NewProducerID returns; an error is a *protocol.Error.
func (m *Member) NewProducerID(done func(id int64, err error)) {
	m.mu.Lock()
	if m.ids.next < m.ids.end {
		id := m.ids.next
		m.ids.next++
		m.mu.Unlock()
		done(id, nil)
		return
	}
	m.ids.waiting = append(m.ids.waiting, done)
	first := len(m.ids.waiting) == 1
	epoch := m.epoch
	m.mu.Unlock()
	if !first {
		return
	}
	req := kmsg.NewPtrAllocateProducerIDsRequest()
	req.BrokerID, req.BrokerEpoch = m.cfg.NodeID, epoch
	m.cfg.Controller.Send("control", req, requestTimeout, m.allocated)
}

// DropProducerIDsBelow discards this broker's block of producer ids if it begins below first.
func (m *Member) DropProducerIDsBelow(first int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ids.next < first {
		m.ids.next = m.ids.end
	}
}

func (m *Member) allocated(resp kmsg.Response, err error) {
	if err == nil && codeOf(resp) != protocol.None {
		err = &protocol.Error{Code: codeOf(resp)}
	}
	if err != nil {
		// Return a retriable error, as Kafka does. The controller's error is about this broker, and
		// clients would treat it as fatal.
		m.cfg.Logger.Warn("the controller has not allocated producer ids", "err", err)
		err = &protocol.Error{Code: protocol.CoordinatorLoadInProgress}
	}
	m.mu.Lock()
	if err == nil {
		r := resp.(*kmsg.AllocateProducerIDsResponse)
		m.ids.next, m.ids.end = r.ProducerIDStart, r.ProducerIDStart+int64(r.ProducerIDLen)
	}
	waiting := m.ids.waiting
	m.ids.waiting = nil
	m.mu.Unlock()
	for _, done := range waiting {
		if err != nil {
			done(-1, err)
			continue
		}
		m.NewProducerID(done)
	}
}
