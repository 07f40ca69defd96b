package gate

import (
	"context"
	"hash/maphash"
	"net/netip"
	"time"

	"kserver/internal/machine"
	"kserver/web"
)

const (
	// maxWait is how long a login waits for its turn.
	maxWait = 5 * time.Second
	// queueCount is the number of queues that the client addresses are hashed to.
	queueCount = 256
)

// throttle bounds the CPU time of logins. They use at most a quarter of the cores, and at least one
// core. An address has one login in progress, and its next login waits for the delay after a failure.
// Guessing is therefore slow, and does not hold up the clients of other addresses.
type throttle struct {
	delay  time.Duration // connection.failed.authentication.delay.ms
	seed   maphash.Seed
	queues [queueCount]chan struct{}
	cores  chan struct{}
}

func newThrottle(delay time.Duration) *throttle {
	t := &throttle{delay: delay, seed: maphash.MakeSeed(), cores: make(chan struct{}, max(1, machine.Cores()/4))}
	for i := range t.queues {
		t.queues[i] = make(chan struct{}, 1)
	}
	return t
}

// do runs check when it is the turn of the address, and returns its error or web.ErrBusy.
func (t *throttle) do(ctx context.Context, from netip.Addr, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	queue := t.queue(from)
	if !acquire(ctx, queue) {
		return web.ErrBusy
	}
	defer func() { <-queue }()
	err := t.run(ctx, check)
	if err != nil {
		time.Sleep(t.delay) // also if the client has gone: hanging up must not speed up guessing
	}
	return err
}

func (t *throttle) run(ctx context.Context, check func() error) error {
	if !acquire(ctx, t.cores) {
		return web.ErrBusy
	}
	defer func() { <-t.cores }()
	return check()
}

func (t *throttle) queue(from netip.Addr) chan struct{} {
	address := from.As16()
	if from.Is6() {
		clear(address[8:]) // one host can use a whole /64
	}
	return t.queues[maphash.Bytes(t.seed, address[:])%queueCount]
}

func acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
