package handlers

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/protocol"
)

// delayedListOffsets is a ListOffsets request whose searches wait for tiered storage. From park on, it
// belongs to the request's event loop.
type delayedListOffsets struct {
	b       *Broker
	r       *Request
	resp    *kmsg.ListOffsetsResponse
	lookups []*replica.OffsetLookup
	left    int // unfinished lookups
	ended   bool
}

var errLookupTimedOut = &protocol.Error{Code: protocol.RequestTimedOut}

// add adds a search whose result belongs in part.
func (d *delayedListOffsets) add(p *replica.Partition, q replica.OffsetQuery, part *kmsg.ListOffsetsResponseTopicPartition) {
	version := d.r.Version
	setListedOffset(part, replica.OffsetAndTimestamp{}, errLookupTimedOut, version)
	d.left++
	d.lookups = append(d.lookups, &replica.OffsetLookup{
		Partition: p, Query: q, Do: func(f func()) { d.b.Workers(small(0), f) },
		Done: func(found replica.OffsetAndTimestamp, err *protocol.Error) {
			d.r.Post(func() {
				if d.ended {
					return
				}
				setListedOffset(part, found, err, version)
				if d.left--; d.left == 0 {
					d.CompleteNow()
				}
			})
		},
	})
}

// park starts the searches and waits for them.
func (d *delayedListOffsets) park(timeout time.Duration) {
	if !d.r.mayWait() || d.b.Stopping.Load() {
		d.CompleteNow()
		return
	}
	d.r.Await(timeout, nil, d.CompleteNow)
	d.r.WaitIn(d)
	for _, l := range d.lookups {
		l.Wake()
	}
}

// CompleteNow implements Waiting and also runs at the deadline. Unfinished searches time out.
func (d *delayedListOffsets) CompleteNow() {
	if d.ended {
		return
	}
	d.ended = true
	for _, l := range d.lookups {
		l.Cancel()
	}
	d.r.async = false
	d.r.Reply(d.resp)
}

// Cancel implements Waiting.
func (d *delayedListOffsets) Cancel() { d.CompleteNow() }
