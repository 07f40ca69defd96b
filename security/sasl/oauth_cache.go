package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kserver/internal/clock"
)

const (
	// minRenewInterval is the least time between two requests to the provider.
	minRenewInterval = time.Second
	// outageRetry limits the backoff of a node that has lost a working token, and with it its connections. Status 429 doubles it.
	outageRetry = 5 * time.Second
	// assumedLife is the lifetime of a token for which the provider gives none.
	assumedLife = time.Minute
)

// tokenCache holds a token from the provider, and renews it in the background after half of its lifetime. The new token is then ready
// when connections reauthenticate, at 80%. A login waits only if there is no valid token.
type tokenCache struct {
	request func(context.Context) (token string, life time.Duration, err error)

	mu            sync.Mutex
	token         string
	renew, expire time.Time
	err           error         // of the last request
	retry         time.Time     // no request begins earlier
	pending       chan struct{} // closed when the running request ends; nil if none runs
	cancel        func()        // cancels the running request
	failures      clock.Backoff
	worked        bool // a token has lasted until its renewal without a refusal
	// A token that a broker has refused is renewed at replace. If its predecessor was refused too, the cause is probably a setting.
	wasRefused bool
	replace    time.Time
	refusals   clock.Backoff
}

func newTokenCache(request func(context.Context) (string, time.Duration, error)) *tokenCache {
	return &tokenCache{
		request:  request,
		failures: clock.Backoff{Min: minRenewInterval, Max: 30 * time.Second},
		refusals: clock.Backoff{Min: 30 * time.Second, Max: 2 * time.Minute},
	}
}

func (c *tokenCache) get(ctx context.Context) (string, error) {
	pending := c.start(context.WithoutCancel(ctx)) // the next login needs the token if this one gives up
	if token, err := c.current(); err == nil || pending == nil {
		return token, err
	}
	select {
	case <-pending:
		return c.current()
	case <-ctx.Done():
		return "", fmt.Errorf("waiting for a token from the provider: %w", ctx.Err())
	}
}

func (c *tokenCache) current() (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.expire) {
		return c.token, nil
	}
	return "", cmp.Or(c.err, errors.New("the provider's token has expired"))
}

// refused brings the renewal forward, because the provider may have withdrawn the token's key.
func (c *tokenCache) refused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wasRefused = true; c.replace.Before(c.renew) {
		c.renew = c.replace
	}
}

// Renew implements Renewer.
func (c *tokenCache) Renew(ctx context.Context) error {
	c.start(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// start begins a request if one is due, and returns c.pending.
func (c *tokenCache) start(ctx context.Context) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if began := time.Now(); c.pending == nil && !began.Before(c.renew) && !began.Before(c.retry) {
		c.pending = make(chan struct{})
		ctx, c.cancel = context.WithCancel(ctx)
		go c.fetch(ctx, began)
	}
	return c.pending
}

// Release implements Renewer. It cancels the running request, and waits for it.
func (c *tokenCache) Release() {
	c.mu.Lock()
	pending, cancel := c.pending, c.cancel
	c.mu.Unlock()
	if pending != nil {
		cancel()
		<-pending
	}
}

func (c *tokenCache) fetch(ctx context.Context, began time.Time) {
	token, life, err := c.request(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.worked = c.worked || c.token != "" && !c.wasRefused
	if c.err, c.retry = err, now.Add(max(minRenewInterval, c.delayAfter(err))); err == nil {
		life = cmp.Or(life, assumedLife)
		c.token, c.renew, c.expire = token, began.Add(life/2), now.Add(life)
		if c.failures.Reset(); c.wasRefused {
			c.replace, c.wasRefused = now.Add(c.refusals.Next()), false
		} else {
			c.refusals.Reset()
		}
	}
	c.cancel()
	close(c.pending)
	c.pending = nil
}

// delayAfter returns the backoff after a request. A provider that cannot be reached gets none, so that the nodes recover with it.
func (c *tokenCache) delayAfter(err error) time.Duration {
	response, responded := errors.AsType[responseError](err)
	if !responded {
		return 0
	}
	delay, limit := c.failures.Next(), outageRetry
	if response.throttled {
		delay, limit = 2*delay, 2*limit
	}
	delay = max(delay, response.retryAfter)
	left := time.Until(c.expire)
	if left > 0 {
		delay = min(delay, left/2) // the backoff must not outlast a valid token
	}
	if c.worked && (left <= 0 || c.wasRefused) {
		delay = min(delay, limit)
	}
	return delay
}
