package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// minRenewInterval is the least time between two requests to the provider.
	minRenewInterval = time.Second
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
	answered      time.Time     // when the last request ended
	pending       chan struct{} // closed when the running request ends; nil if none runs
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

// refused makes a renewal due, because the provider may have withdrawn the token's key.
func (c *tokenCache) refused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renew = time.Time{}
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
	if began := time.Now(); c.pending == nil && !began.Before(c.renew) && began.Sub(c.answered) >= minRenewInterval {
		c.pending = make(chan struct{})
		go c.fetch(ctx, began)
	}
	return c.pending
}

func (c *tokenCache) fetch(ctx context.Context, began time.Time) {
	token, life, err := c.request(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err, c.answered = err, time.Now(); err == nil {
		life = cmp.Or(life, assumedLife)
		c.token, c.renew, c.expire = token, began.Add(life/2), c.answered.Add(life)
	}
	close(c.pending)
	c.pending = nil
}
