package link

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/serial"
	"kserver/protocol"
	"kserver/protocol/operations"
)

const (
	readClass = "read"
	readBytes = 1 << 20
)

// Read serves ReadLinkSource.
func (m *Manager) Read(req *operations.ReadLinkSource, done func(*operations.SourceRecords, error)) {
	request(m, maxRequests/4, done, func(t *serial.Task) (*operations.SourceRecords, error) {
		if topic, ok := m.image().Topic(req.Topic); ok {
			note := m.image().Mirror(topic)
			for _, l := range *m.links.Load() {
				if l.ID == note.Link {
					records, err := l.read(t, l.newMirror(topic, note), req)
					if err != nil && !isStop(err) {
						err = protocol.Errorf(protocol.LeaderNotAvailable, "%s", sentence(err)) // retriable
					}
					return records, err
				}
			}
		}
		return nil, protocol.Errorf(protocol.ResourceNotFound, "The topic belongs to no link.")
	})
}

func (l *link) read(t *serial.Task, m *mirror, req *operations.ReadLinkSource) (*operations.SourceRecords, error) {
	if wait := l.rate.Until(l.readReservation, l.m.now()); wait > 0 {
		return &operations.SourceRecords{WaitMs: wait.Milliseconds() + 1}, nil
	}
	s := l.source
	c, err := s.catalog(t, []string{m.Name}, false)
	if err != nil {
		return nil, err
	}
	r, err := c.route(req.Partition, m.SourceID)
	if err != nil {
		return nil, err
	}
	on := channel{r.broker, readClass}
	if wait := s.pause(on); wait > 0 {
		return &operations.SourceRecords{WaitMs: wait.Milliseconds() + 1}, nil
	}
	start, startErr := s.listOffsets(t, readClass, []route{r}, protocol.EarliestTimestamp).get(r.Partition)
	end, err := s.listOffsets(t, readClass, []route{r}, protocol.LatestTimestamp).get(r.Partition)
	records := &operations.SourceRecords{Start: start, End: end}
	if err = cmp.Or(startErr, err); err != nil || max(req.Offset, start) >= end {
		return records, err
	}
	fetch := newFetch(!r.id.IsZero(), l.fetchBytes(readBytes))
	addToFetch(fetch, r, max(req.Offset, start), s.tuning.partitionBytes())
	answer, err := s.exchange(t, on, fetch, askTimeout, nil)
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.FetchResponse)
	if len(resp.Topics) == 0 && resp.ThrottleMillis > 0 {
		return &operations.SourceRecords{WaitMs: s.pause(on).Milliseconds() + 1}, nil
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, cmp.Or(refusal(resp.ErrorCode, "Read on the topic"), errOmitted)
	}
	data := &resp.Topics[0].Partitions[0]
	records.End, records.Batches, l.readReservation = max(end, data.HighWatermark), data.RecordBatches, l.spend(len(data.RecordBatches))
	return records, refusal(data.ErrorCode, "Read on the topic")
}
