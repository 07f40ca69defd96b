package netio

import (
	"sync/atomic"
	"time"
)

// sendStall is the longest expected time to send sendfile.MaxWindow bytes, or to read one small
// range, from the page cache. A slower call has probably waited for the disk and blocked the whole
// loop, because the range was evicted after its source reported it as cached. Occasionally the
// thread was only preempted.
const sendStall = time.Millisecond

// stalledSend counts a stall if reading or sending a file range took sendStall or longer.
func (l *Loop) stalledSend(took time.Duration) {
	if took >= sendStall {
		l.stats.sendStalls.Add(1)
		l.stats.sendStalled.Add(int64(took))
	}
}

// peak tracks the maximum value of the last one to two minutes. One goroutine calls observe; any
// goroutine may call read.
type peak struct {
	minute       atomic.Int64 // the minute that current belongs to
	current, old atomic.Int64 // maximum of that minute and of the minute before
}

// observe records the value v at time now, both in nanoseconds.
func (p *peak) observe(v, now int64) {
	minute := now / int64(time.Minute)
	if last := p.minute.Load(); minute != last {
		old := int64(0)
		if minute == last+1 {
			old = p.current.Load()
		}
		p.old.Store(old)
		p.current.Store(0)
		p.minute.Store(minute)
	}
	if v > p.current.Load() {
		p.current.Store(v)
	}
}

// read returns the peak as of now, a time in nanoseconds.
func (p *peak) read(now int64) int64 {
	switch now/int64(time.Minute) - p.minute.Load() {
	case 0:
		return max(p.current.Load(), p.old.Load())
	case 1:
		return p.current.Load()
	}
	return 0
}
