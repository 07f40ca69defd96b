package replica

import "time"

// throttled returns how long records are withheld from a follower that is catching up. It returns 0 if
// the high watermark depends on the follower.
func (p *Partition) throttled(req *FetchRequest) time.Duration {
	if req.Isolation != ReadLogEnd || !p.leadership.Load().LeaderThrottled {
		return 0
	}
	pause := p.m.leading.Pause(p.m.cfg.Clock.Now())
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.state.asLeader.find(req.Replica); f == nil || f.counts() {
		return 0
	}
	return pause
}

// pauseCopying counts the bytes that this follower has fetched, and returns how long to pause
// fetching. Only a replica below the high watermark pauses, because the high watermark may be waiting
// for any other replica.
func (p *Partition) pauseCopying(bytes int, behind bool) time.Duration {
	if !p.leadership.Load().FollowerThrottled {
		return 0
	}
	now := p.m.cfg.Clock.Now()
	p.m.following.Record(bytes, now)
	if !behind {
		return 0
	}
	return p.m.following.Pause(now)
}
