package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// MinSilence is the minimum time that a broker gets to accept a connection and begin its first
// response.
const MinSilence = 2 * time.Second

// errSilent is the error of a connection to a broker that did not respond in time.
var errSilent = errors.New("no response")

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// failFastDialer keeps one unresponsive broker from using up the timeout of a command. The client
// tries another broker only after a connection has failed. But if a broker hangs or its machine is
// gone, connections to it do not fail, and it stays in the metadata until the controller fences it.
type failFastDialer struct {
	dial DialFunc
	// silence is how long a new connection may go without a response. After such a timeout, the
	// address is avoided for the same duration.
	silence time.Duration
	// exempt is the address of the bootstrap server if there is only one. It is exempt from the
	// timeout, because there is no other broker to try.
	exempt string

	mu     sync.Mutex
	silent map[string]time.Time // when each address was last found silent
}

func newFailFastDialer(dial DialFunc, timeout time.Duration, seeds []string) *failFastDialer {
	d := &failFastDialer{dial: dial, silence: max(timeout/5, MinSilence), silent: make(map[string]time.Time)}
	if len(seeds) == 1 {
		d.exempt = seeds[0]
	}
	return d
}

// DialContext connects. The dial, or the first read, fails with errSilent if the broker is silent.
func (d *failFastDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if address == d.exempt {
		return d.dial(ctx, network, address)
	}
	silent := &net.OpError{Op: "dial", Net: network, Addr: hostPort(address), Err: errSilent}
	if d.avoids(address) {
		return nil, silent
	}
	deadline := time.Now().Add(d.silence)
	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	conn, err := d.dial(limited, network, address)
	if err != nil {
		if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && !time.Now().Before(deadline) {
			d.avoid(address)
			return nil, silent
		}
		return nil, err
	}
	alarm := time.AfterFunc(time.Until(deadline), func() {
		d.avoid(address)
		conn.Close()
	})
	return &watchedConn{Conn: conn, alarm: alarm, silent: silent}, nil
}

func (d *failFastDialer) avoid(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.silent[address] = time.Now()
}

func (d *failFastDialer) avoids(address string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Since(d.silent[address]) < d.silence
}

// hostPort is an unresolved address in an error.
type hostPort string

func (hostPort) Network() string  { return "tcp" }
func (a hostPort) String() string { return string(a) }

// watchedConn is closed by its timer unless the first read returns in time.
type watchedConn struct {
	net.Conn
	alarm  *time.Timer
	silent error
	first  sync.Once
}

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.first.Do(func() {
		if !c.alarm.Stop() {
			n, err = 0, c.silent
		}
	})
	return n, err
}

func (c *watchedConn) Close() error {
	c.first.Do(func() { c.alarm.Stop() })
	return c.Conn.Close()
}
