package link

import (
	"fmt"
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/replica"
	"kserver/internal/serial"
)

// With client.rack, the source's leader may send a partition to a follower in that rack (KIP-392). A follower only supplies records.
// Its end may be older than the leader's and its start later, so it proves no loss and no deletion: whatever goes wrong there, the
// partition returns to the leader, which decides.

// leaderPause is how long a partition reads from the leader after it has left a follower.
const leaderPause = 30 * time.Second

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

// chooseOrigin gives p a route. A follower outside the ISR would report an old end for ever.
func (l *link) chooseOrigin(p *partition, r route, inSync []int32) {
	if p.follower != metadata.NoLeader && (r != p.route || !slices.Contains(inSync, p.follower)) {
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

// confirmStarts asks the leaders about the records that a follower has deleted.
func (f *fetcher) confirmStarts(t *serial.Task) {
	if !f.follower || f.l.m.now().Sub(f.confirmed).Abs() < refreshInterval {
		return
	}
	var routes []route
	for _, e := range f.feeds {
		if e.originStart > e.start {
			routes = append(routes, e.route)
		}
	}
	starts := f.l.source.listOffsets(t, f.on.class, routes, replica.EarliestTimestamp)
	for _, e := range f.feeds {
		if start, err := starts.get(e.route.Partition); err == nil {
			e.start = max(e.start, start)
		}
	}
	f.confirmed = f.l.m.now()
}
