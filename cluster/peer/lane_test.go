package peer

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// closedWhenChecked closes a pool at the moment when a lane checks whether the pool is closing.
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

func TestAbandon(t *testing.T) {
	cfg := Config{Disconnected: func(_ Node, class string) {
		if class == "markers" {
			t.Error("the node is blamed for the closed connection")
		}
	}}
	test(t, cfg, func(t *testing.T, c Client, n *fakeNode) {
		n.on(12, silent)
		waiting := send(c, "markers", beat(1), time.Minute)
		synctest.Wait()
		c.(Pool).Abandon(Node{ID: 7, Host: "seven", Port: 9092})
		if synctest.Wait(); len(waiting) > 0 {
			t.Error("a request to another listener has failed")
		}
		c.(Pool).Abandon(Node{ID: 7, Host: "seven", Port: 9093})
		wantErr(t, <-waiting, ErrDisconnected)
		n.on(12, heartbeat)
		if o := <-send(c, "markers", beat(2), time.Minute); o.err != nil {
			t.Error(o.err)
		}
		c.Close()
	})
}
