package peer

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// closedWhenChecked closes a pool at the moment when a link checks whether the pool is closing.
type closedWhenChecked struct {
	context.Context
	p *pool
}

func (c closedWhenChecked) Err() error {
	c.p.mu.Lock()
	c.p.closed = true
	c.p.mu.Unlock()
	c.p.close()
	return c.Context.Err()
}

func TestCloseJustAfterConnecting(t *testing.T) {
	test(t, Config{}, func(t *testing.T, c Client, n *fakeNode) {
		p := c.(*pool)
		p.closing = closedWhenChecked{p.closing, p}
		wantErr(t, <-send(c, "control", beat(1), time.Minute), ErrClosed)
		synctest.Wait()
		if err := n.conns[0].SetDeadline(time.Time{}); err == nil { // fails on a closed pipe
			t.Error("the connection is still open")
		}
	})
}
