package engine

import "sync/atomic"

// background schedules calls to Step on Config.Background.
type background struct {
	m      *LogManager
	posted atomic.Bool // a Step is already scheduled
}

// stepLater schedules a Step if Config.Background is set.
func (b *background) stepLater() {
	if x := b.m.cfg.Background; x != nil && b.posted.CompareAndSwap(false, true) {
		x.Post(func() {
			b.posted.Store(false)
			b.m.Step()
		})
	}
}

// Step runs all background work that is due, for a manager with Config.Stepped. The manager must not
// be used concurrently with it.
func (m *LogManager) Step() {
	for more := true; more; {
		more = false
		for _, d := range m.dirs {
			again, _ := d.committer.turn()
			more = d.keeper.turn() || again || more
		}
		f, wait, _ := m.janitor.next()
		switch {
		case f != nil:
			f()
			more = true
		case wait >= 0 && !more:
			m.janitor.setTimer(wait)
		}
	}
}
