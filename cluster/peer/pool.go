package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"
)

// pool implements Pool with sockets: it holds the lanes to other nodes.
type pool struct {
	cfg       Config
	formatter *kmsg.RequestFormatter
	closing   context.Context // canceled by Close
	close     context.CancelFunc
	running   sync.WaitGroup // goroutines that may run a done callback

	memory *semaphore.Weighted // the bytes of responses; nil unless Config.Foreign

	mu     sync.Mutex // guards the fields below, and all fields of lanes and calls
	closed bool
	lanes  map[laneKey]*lane // each has a goroutine in run
	// unreachable holds the nodes to which the last connection attempt failed.
	unreachable map[Node]outage
}

// outage is what has happened since a node was last reached.
type outage struct {
	logged      bool
	misdirected bool // a different node has responded at its address
}

type laneKey struct {
	to    Node
	class string
	loop  Loop // reads the responses, if not nil
}

// New returns a Pool that connects to other nodes by TCP.
func New(cfg Config) Pool {
	cfg.ensureDefaults()
	p := &pool{
		cfg: cfg, formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(cfg.ClientID)),
		lanes: map[laneKey]*lane{}, unreachable: map[Node]outage{},
	}
	if cfg.Foreign {
		p.memory = semaphore.NewWeighted(int64(cfg.MaxResponseBytes))
	}
	p.closing, p.close = context.WithCancel(context.Background())
	return p
}

// call is one pending request. It starts in the queue of its lane, and then moves to inFlight.
type call struct {
	req         kmsg.Request
	done        func(kmsg.Response, error)
	timer       *time.Timer
	correlation int32
	unsupported error // why the node cannot take req
	own         bool  // sent by the lane itself, not by a caller of Send
}

// Send implements Client.
func (p *pool) Send(to Node, class string, req kmsg.Request, timeout time.Duration, done func(kmsg.Response, error)) {
	key := laneKey{to: to, class: class}
	b, buffered := req.(*BufferedRequest)
	if buffered {
		key.loop = b.Loop
	}
	l, alone := p.enqueue(key, &call{req: req, done: done}, timeout)
	if l == nil {
		return
	}
	if buffered && b.Small && alone { // the socket is empty, so the write cannot block
		if w := l.writer.Load(); w != nil && w.tryFlush() {
			return
		}
	}
	select {
	case l.wake <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// enqueue adds a call to its lane, and reports whether that has no other. It returns no lane if the call has failed.
func (p *pool) enqueue(key laneKey, c *call, timeout time.Duration) (l *lane, alone bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		p.cfg.Scope.Go(func() { c.done(nil, ErrClosed) })
		return nil, false
	}
	if l = p.lanes[key]; l == nil {
		l = &lane{laneKey: key, p: p, wake: make(chan struct{}, 1)}
		p.lanes[key] = l
		p.running.Go(l.run)
	}
	if len(l.queue)+len(l.inFlight) >= p.cfg.MaxWaiting {
		p.running.Go(func() { c.done(nil, fmt.Errorf("%w: node %d", ErrBusy, key.to.ID)) })
		return nil, false
	}
	l.queue = append(l.queue, c)
	c.timer = time.AfterFunc(timeout, func() { l.expire(c) })
	return l, len(l.queue)+len(l.inFlight) == 1
}

var errAbandoned = errors.New("the cluster considers the node to be down")

// Abandon implements Pool.
func (p *pool) Abandon(to Node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.lanes {
		if l.to != to {
			continue
		}
		l.disconnect(errAbandoned)
		queued := l.queue
		l.queue = nil
		p.running.Go(func() { // safe during Close: lane.run is still running
			for _, c := range queued {
				c.end(nil, fmt.Errorf("%w: node %d at %s: %w", ErrUnreachable, to.ID, to.Addr(), errAbandoned))
			}
		})
	}
}

// Connect implements Pool.
func (p *pool) Connect(to Node, timeout time.Duration, done func(error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		p.cfg.Scope.Go(func() { done(ErrClosed) })
		return
	}
	p.running.Go(func() {
		ctx, cancel := context.WithTimeout(p.closing, timeout)
		defer cancel()
		conn, err := p.cfg.Dial(ctx, "tcp", to.Addr())
		if err == nil {
			defer conn.Close()
		}
		done(err)
	})
}

// Close implements Client.
func (p *pool) Close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.close()
	p.running.Wait()
}

// closeAfter closes conn when ctx ends, unless stop is called first, as context.AfterFunc does. Close waits for that. Only a
// running lane may call it, and must call stop.
func (p *pool) closeAfter(ctx context.Context, conn io.Closer) (stop func() bool) {
	p.running.Add(1)
	cancel := context.AfterFunc(ctx, func() {
		defer p.running.Done()
		_ = conn.Close()
	})
	return func() bool {
		canceled := cancel()
		if canceled {
			p.running.Done()
		}
		return canceled
	}
}

// recordAttempt records the result of a connection attempt, logs state changes, and returns the error to
// pass to the callers.
func (p *pool) recordAttempt(to Node, err error) error {
	_, wrong := errors.AsType[*WrongNodeError](err)
	handled := err != nil && p.cfg.Failed(to, err)
	p.mu.Lock()
	before, failed := p.unreachable[to]
	if err != nil {
		p.unreachable[to] = outage{logged: before.logged || !handled, misdirected: before.misdirected || wrong}
	} else {
		delete(p.unreachable, to)
	}
	p.mu.Unlock()
	switch {
	case err != nil && !handled && !before.logged:
		p.cfg.Logger.Warn("cannot connect to a node: retrying", "node", to.ID, "address", to.Addr(), "err", err)
	case err == nil && failed:
		p.cfg.Logger.Info("reconnected to the node", "node", to.ID, "address", to.Addr())
	}
	if before.misdirected && errors.Is(err, syscall.ECONNREFUSED) {
		// Callers treat a refused connection as proof that the node is down, so the cause is not wrapped.
		return errors.New(err.Error() + "; a different node was at this address before")
	}
	return err
}

// end stops the timer and calls done. The call must already be removed from its lane.
func (c *call) end(resp kmsg.Response, err error) {
	c.timer.Stop()
	c.done(resp, err)
}
