package link

import (
	"cmp"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/replica"
	"kserver/protocol/operations"
)

// feed is a partition in a fetcher. While a fetch is under way, its connection owns all but p.
type feed struct {
	p     *partition
	route route
	origin
	// originStart and originEnd are the offsets that the origin has reported.
	originStart, originEnd int64
	// confirmedMs is when the leader has last given the end, if the origin is a follower.
	confirmedMs int64
	// stable is the source's last stable offset. All markers for the transactions that begin before ended should be in the mirror.
	stable, ended int64
	cursor
	// tombstoneLife is the source's value when the feed began. The local one is older after an outage.
	tombstoneLife int64
	requested     int64 // the offset in the session, or -1
	awaited       int64 // the log end before the last fetch
	answered      bool  // the session has reported on it
	received      bool  // the last response had a whole batch
	grew          bool  // and the mirror lacked that batch
	connection    any   // of its responses
	openTxns      int
	err           error // ends the feed
}

func (e *feed) receive(g *replica.AppendGroup, data *kmsg.FetchResponseTopicPartition, nowMs int64) error {
	switch {
	case data.ErrorCode != 0:
		return refusal(data.ErrorCode, "Read on the topic")
	case e.rack != "" && !e.follower && data.PreferredReadReplica >= 0 && data.PreferredReadReplica != e.broker:
		return redirect(data.PreferredReadReplica)
	case data.HighWatermark < e.originEnd || data.HighWatermark > maxOffset:
		return fmt.Errorf("the source's end has moved from offset %d to %d", e.originEnd, data.HighWatermark)
	}
	e.answered, e.originStart, e.originEnd = true, data.LogStartOffset, data.HighWatermark
	if e.end = max(e.end, e.originEnd); !e.follower {
		e.start = max(e.start, e.originStart)
	}
	offset, next := e.offset(), e.next
	err := e.take(g, data.RecordBatches, nowMs)
	if e.received, e.grew = e.offset() != offset, e.next > next; e.received {
		e.openTxns = len(e.log.Log().OpenTxns())
	}
	if e.next >= e.end { // Kafka reads the stable offset after the end, so only that of an earlier response counts
		e.ended = e.stable
	}
	e.stable = data.LastStableOffset
	return err
}

// report tells the partition about the response to a request from the time sentMs.
func (e *feed) report(sentMs int64, now time.Time) {
	p := e.p
	compared := e.phase() != comparing
	if e.unverified && compared {
		p.history.Doubts, e.unverified = p.history.Doubts+1, false
	}
	if e.late {
		p.history.Doubts++
		p.history.Late, e.late = p.history.Doubts, false
	}
	if p.of.State != operations.Mirroring { // inspect has taken over
		return
	}
	if p.openTxns = e.openTxns; e.err != nil {
		return
	}
	p.lacksMarker = e.sparse && max(e.log.Log().FirstOpenTxnOffset(), e.start) < e.ended
	if e.withheld.ms != 0 {
		p.apart = p.apart || sentMs > inMs(e.withheld.ms, maxSilence/4)
	} else if e.grew {
		p.apart = false
	}
	if compared {
		p.wasShort = false
		if e.next >= e.end {
			p.history.CaughtUp = 1
		}
		p.saw(sighting{e.end, cmp.Or(e.confirmedMs, sentMs)})
		p.forwarding.saw(e.end, now)
	}
	if compared && !p.final() && (e.grew || e.next >= e.end) {
		p.problem = nil
		p.backoff.Reset()
	}
}
