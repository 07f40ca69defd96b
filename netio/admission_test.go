package netio

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"
)

// door is an Admission made of functions. It counts its calls.
type door struct {
	rest  func(listener string) time.Duration
	enter func(listener string, open int) (Entrance, time.Duration)

	mu                    sync.Mutex
	arrived, entered, all int // all: calls of Enter
}

func (d *door) Arrive(listener string, _ time.Time) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.arrived++
	if d.rest == nil {
		return 0
	}
	return d.rest(listener)
}

func (d *door) Enter(listener string, _ netip.Addr, _ time.Time) (Entrance, time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all++
	e, wait := d.enter(listener, d.entered)
	if e == Entered || e == EnteredOver {
		d.entered++
	}
	return e, wait
}

func (d *door) Leave(string, netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entered--
}

func (d *door) counts() (arrived, entered int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.arrived, d.entered
}

// Connections above the limit wait, one as an accepted socket and the rest in the backlog. They are
// admitted when others close or the limit is raised.
func TestFullListenerWaits(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, b transport) {
		most := 2 // guarded by d.mu
		d := &door{}
		d.enter = func(_ string, open int) (Entrance, time.Duration) {
			if open >= most {
				return Full, 0
			}
			return Entered, 0
		}
		s := serve(t, b, Config{Admission: d, Loops: 2}, &testHandler{})
		var clients []*client
		for range 6 {
			c := s.dial()
			c.send([]byte("x"))
			clients = append(clients, c)
		}
		clients[0].expect([]byte("x"))
		clients[1].expect([]byte("x"))
		eventually(t, "the listener waits", func() bool { return s.Stats().AcceptsFull > 0 })
		if arrived, entered := d.counts(); arrived != 3 || entered != 2 {
			t.Errorf("%d arrived, %d entered", arrived, entered)
		}
		clients[0].Close()
		clients[2].expect([]byte("x"))
		eventually(t, "the listener waits again", func() bool { arrived, _ := d.counts(); return arrived == 4 })
		d.mu.Lock()
		most = 4
		d.mu.Unlock()
		s.Readmit()
		clients[3].expect([]byte("x"))
		clients[4].expect([]byte("x"))
		if _, entered := d.counts(); entered != 4 {
			t.Errorf("%d entered", entered)
		}
		// Leave a socket waiting for admission when the server closes.
		eventually(t, "the last waits", func() bool { arrived, _ := d.counts(); return arrived == 6 })
	})
}

// A connection that exceeds the rate limit is admitted after the backoff, and is counted once.
func TestListenerRests(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		const rest = 50 * time.Millisecond
		d := &door{enter: func(string, int) (Entrance, time.Duration) { return Entered, 0 }}
		n := 0
		d.rest = func(string) time.Duration {
			if n++; n == 2 {
				return rest
			}
			return 0
		}
		s := serve(t, b, Config{Admission: d}, &testHandler{})
		first := s.dial()
		first.send([]byte("x"))
		first.expect([]byte("x"))
		start := time.Now()
		for range 3 {
			c := s.dial()
			c.send([]byte("x"))
			c.expect([]byte("x"))
		}
		if took := time.Since(start); took < rest {
			t.Errorf("came in after %v", took)
		}
		if arrived, entered := d.counts(); arrived != 4 || entered != 4 || d.all != 4 || s.Stats().AcceptRests != 1 {
			t.Errorf("%d arrived, %d entered, %d asked, %d rests", arrived, entered, d.all, s.Stats().AcceptRests)
		}
	})
}

// Refused sockets are closed, immediately or after a delay. Closing the server does not wait for the delay.
func TestRefusedSockets(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		const while = 50 * time.Millisecond
		answers := []struct {
			e    Entrance
			wait time.Duration
		}{{TooMany, 0}, {TooFast, while}, {Entered, 0}, {TooFast, time.Hour}}
		d := &door{}
		d.enter = func(string, int) (Entrance, time.Duration) {
			a := answers[0]
			answers = answers[1:]
			return a.e, a.wait
		}
		s := serve(t, b, Config{Admission: d}, &testHandler{})
		start := time.Now() // both sockets may be accepted in one turn, whose time the delay counts from
		s.dial().expectEnd()
		s.dial().expectEnd()
		if took := time.Since(start); took < while {
			t.Errorf("closed after %v", took)
		}
		c := s.dial()
		c.send([]byte("x"))
		c.expect([]byte("x"))
		s.dial()
		eventually(t, "the last is refused", func() bool { return s.Stats().RejectedRate == 2 })
		if st := s.Stats(); st.RejectedPerIP != 1 || st.Connections != 1 {
			t.Errorf("%+v", st)
		}
	})
}

// A crowded listener closes the longest idle connection of the address that has the most. It spares older
// connections of other listeners and other addresses, and those with a pending request or unsent output.
func TestCrowdedListenerMakesRoom(t *testing.T) {
	eachBackend(t, func(t *testing.T, b transport) {
		const slots = 7
		d := &door{}
		d.enter = func(_ string, open int) (Entrance, time.Duration) {
			switch open {
			case slots:
				return Full, 0
			case slots - 1:
				return Crowded, 0
			}
			return Entered, 0
		}
		ends, pending, large := make(chan error, 2*slots), make(chan *Request, 1), pattern(1, 1<<20)
		h := &testHandler{opened: (*Conn).Authenticated, closed: func(_ *Conn, err error) { ends <- err }, request: func(r *Request) {
			switch string(r.Frame()) {
			case "wait":
				pending <- r
			case "large":
				r.Response().Write(large)
				r.Respond()
				pending <- nil
			default:
				echo(r)
			}
		}}
		s := serve(t, b, Config{Admission: d, Loops: 2, CrowdedIdleTimeout: 20 * time.Millisecond, SendBufferBytes: 4096}, h, "admin")
		admin := *s
		admin.addr = s.more["admin"]
		echoed := func(c *client) *client {
			c.send([]byte("x"))
			c.expect([]byte("x"))
			return c
		}
		bystander := echoed(s.dial())
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).Dial("tcp", admin.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		modest := echoed(&client{Conn: conn, t: t})
		waiting, reading := admin.dial(), admin.dial()
		waiting.send([]byte("wait"))
		r := wait(t, pending)
		reading.send([]byte("large"))
		wait(t, pending)
		var leaked [2]*client
		for i := range leaked {
			leaked[i] = echoed(admin.dial())
			for _, l := range slices.Concat(s.loops, s.loops) { // the turn that ends the send is over
				onLoop(t, l, func() {})
			}
			time.Sleep(s.cfg.CrowdedIdleTimeout) // at least
		}
		echoed(admin.dial())
		if err := wait(t, ends); !errors.Is(err, ErrCrowdedOut) {
			t.Errorf("closed with %v", err)
		}
		onLoop(t, r.Conn().Loop(), func() {
			r.Response().Write([]byte("x"))
			r.Respond()
		})
		waiting.expect([]byte("x"))
		reading.expect(large)
		echoed(bystander)
		echoed(modest)
		leaked[0].expectEnd()
		echoed(leaked[1])
	})
}

// Admitting a connection above the limit closes the longest idle connection of another listener.
func TestCrowdedOut(t *testing.T) {
	t.Parallel()
	eachBackend(t, func(t *testing.T, b transport) {
		ends := make(chan error, 8)
		d := &door{}
		d.enter = func(listener string, open int) (Entrance, time.Duration) {
			if listener == "admin" && open >= 2 {
				return EnteredOver, 0
			}
			return Entered, 0
		}
		h := &testHandler{closed: func(_ *Conn, err error) { ends <- err }}
		s := serve(t, b, Config{Admission: d, Spared: []string{"nodes"}}, h, "admin", "nodes")
		admin, nodes := *s, *s
		admin.addr, nodes.addr = s.more["admin"], s.more["nodes"]
		echoed := func(c *client) *client {
			c.send([]byte("x"))
			c.expect([]byte("x"))
			return c
		}
		spared := echoed(nodes.dial())
		silent := echoed(s.dial())
		busy := echoed(s.dial())
		for range 2 {
			echoed(admin.dial())
			if err := wait(t, ends); !errors.Is(err, ErrCrowdedOut) {
				t.Errorf("closed with %v", err)
			}
			if silent != nil {
				silent.expectEnd()
				echoed(busy)
				silent = nil
			}
		}
		busy.expectEnd()
		// No other connection is left to close.
		third := echoed(admin.dial())
		echoed(third)
		echoed(spared)
		if n := s.Stats().CrowdedOut; n != 2 {
			t.Errorf("%d crowded out", n)
		}
	})
}
