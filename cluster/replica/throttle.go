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
	if !p.state.MayThrottle(req.Replica) {
		return 0
	}
	return pause
}
