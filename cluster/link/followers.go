package link

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/serial"
	"kserver/protocol"
)

// With client.rack, the source's leader may send a partition to a follower in that rack (KIP-392). A follower only supplies records.
// It may be cut off, or have deleted or lost records, so the start and the end come from the leader. At a gap, or whatever else
// goes wrong, the partition returns to the leader, which decides.

const (
	// leaderPause is how long a partition reads from the leader after it has left a follower.
	leaderPause = 30 * time.Second
	// confirmInterval is how often the leader is asked meanwhile. It keeps the last contact as recent as an idle fetch does.
	confirmInterval = maxFetchWait
)

var errFollowerGap = errors.New("the follower lacks an offset")

// origin is the broker from which a partition is read.
type origin struct {
	broker   int32
	follower bool
	// rack is "" if the leader must serve the records itself.
	rack string
}

// redirect is the follower that a leader names instead of sending records.
type redirect int32

func (r redirect) Error() string { return fmt.Sprintf("the source prefers broker %d", int32(r)) }

// chooseOrigin gives p a route.
func (l *link) chooseOrigin(p *partition, r route) {
	if p.follower != metadata.NoLeader && r != p.route {
		l.leaveFollower(p)
	}
	switch p.route = r; {
	case p.apart || l.m.now().Sub(p.leftFollower).Abs() < leaderPause:
		p.origin = origin{broker: r.broker}
	case p.follower != metadata.NoLeader:
		p.origin = origin{p.follower, true, l.source.tuning.Rack}
	default:
		p.origin = origin{r.broker, false, l.source.tuning.Rack}
	}
}

func (l *link) leaveFollower(p *partition) { p.follower, p.leftFollower = metadata.NoLeader, l.m.now() }

// confirm asks the leaders for the ends of a follower's partitions, and for the starts that the follower has raised.
func (f *fetcher) confirm(t *serial.Task) {
	nowMs := f.l.m.nowMs()
	due := func(e *feed) bool { return nowMs < e.confirmedMs || nowMs >= inMs(e.confirmedMs, confirmInterval) }
	if !f.follower || !slices.ContainsFunc(f.feeds, due) {
		return
	}
	var all, trimmed []route
	for _, e := range f.feeds {
		if all = append(all, e.route); e.originStart > e.start {
			trimmed = append(trimmed, e.route)
		}
	}
	ends := f.l.source.listOffsets(t, f.on.class, all, protocol.LatestTimestamp)
	starts := f.l.source.listOffsets(t, f.on.class, trimmed, protocol.EarliestTimestamp)
	for _, e := range f.feeds {
		if end, err := ends.get(e.route.Partition); err != nil {
			e.err = err
		} else {
			e.end, e.confirmedMs = max(e.end, end), nowMs
		}
		if start, err := starts.get(e.route.Partition); err == nil {
			e.start = max(e.start, start)
		}
	}
}
