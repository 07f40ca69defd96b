package sasl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kserver/security/certificates"
)

// KeysConfig says where the keys are that sign tokens.
type KeysConfig struct {
	// URL is the address of a set of keys in JSON (RFC 7517): http, https or file.
	URL string
	// TLS is for connections to that address; nil trusts the system's authorities.
	TLS *certificates.Config
	// Refresh is the time between two readings. A file is read every 10 s, at least.
	Refresh time.Duration
	// Backoff is the pause after a reading that failed. It doubles with each failure up to BackoffMax.
	Backoff, BackoffMax time.Duration
	// Logger is told when the keys cannot be read, and when they can again.
	Logger *slog.Logger
}

// CheckKeysURL refuses an address that keys cannot be read from.
func CheckKeysURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil:
		return errors.New("is no URL")
	case u.Scheme == "file" && u.Path != "" && (u.Host == "" || u.Host == "localhost"):
		return nil
	case (u.Scheme == "http" || u.Scheme == "https") && u.Host != "":
		return nil
	}
	return errors.New("begins neither with https:// nor with http://, and is no file:///path")
}

// Keys are the keys that sign tokens. A goroutine reads them again and again until Close.
type Keys struct {
	cfg   KeysConfig
	set   atomic.Pointer[jose.JSONWebKeySet]
	again chan struct{} // has a value when a token names a key that is not there
	stop  context.CancelFunc
	done  chan struct{}
}

const (
	keysTimeout   = 10 * time.Second
	maxKeysBytes  = 1 << 20
	fileInterval  = 10 * time.Second
	shortestPause = 10 * time.Second // between readings, when tokens name unknown keys
)

// ReadKeys begins to read keys. It does not wait for them: until they are there, no token is good.
func ReadKeys(cfg KeysConfig) *Keys {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	ctx, stop := context.WithCancel(context.Background())
	k := &Keys{cfg: cfg, again: make(chan struct{}, 1), stop: stop, done: make(chan struct{})}
	k.set.Store(new(jose.JSONWebKeySet))
	go k.run(ctx)
	return k
}

// Close ends the reading.
func (k *Keys) Close() {
	k.stop()
	<-k.done
}

// find returns the keys that may have signed a token: those of the id, or all when the token names none.
func (k *Keys) find(id string) []jose.JSONWebKey {
	set := k.set.Load()
	if id == "" {
		return set.Keys
	}
	found := set.Key(id)
	if len(found) == 0 {
		select {
		case k.again <- struct{}{}:
		default:
		}
	}
	return found
}

func (k *Keys) run(ctx context.Context) {
	defer close(k.done)
	interval, backoff, failed := max(k.cfg.Refresh, time.Second), k.cfg.Backoff, false
	if u, _ := url.Parse(k.cfg.URL); u != nil && u.Scheme == "file" {
		interval = min(interval, fileInterval)
	}
	for {
		set, err := k.read(ctx)
		if ctx.Err() != nil {
			return
		}
		pause, again := interval, k.again
		switch {
		case err != nil:
			if !failed {
				k.cfg.Logger.Warn("cannot read the keys that verify tokens: trying again", "url", k.cfg.URL, "err", err)
			}
			pause, again, failed = backoff, nil, true
			backoff = min(2*backoff, k.cfg.BackoffMax)
		default:
			if failed {
				k.cfg.Logger.Info("the keys that verify tokens can be read again", "url", k.cfg.URL)
			}
			k.set.Store(set)
			backoff, failed = k.cfg.Backoff, false
		}
		if !wait(ctx, max(time.Millisecond, min(pause, shortestPause)), nil) || !wait(ctx, pause-shortestPause, again) {
			return
		}
	}
}

// wait returns after d, or when there is a value, and reports whether to go on.
func wait(ctx context.Context, d time.Duration, value <-chan struct{}) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-value:
	case <-ctx.Done():
		return false
	}
	return true
}

func (k *Keys) read(ctx context.Context) (*jose.JSONWebKeySet, error) {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	body, err := fetch(ctx, providerClient(k.cfg.TLS), k.cfg.URL)
	if err != nil {
		return nil, err
	}
	defer func() { _ = body.Close() }()
	text, err := io.ReadAll(io.LimitReader(body, maxKeysBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > maxKeysBytes:
		return nil, fmt.Errorf("more than %d bytes", maxKeysBytes)
	}
	return parseKeys(text)
}

// parseKeys reads a set of keys, without those of a kind that this release does not know.
func parseKeys(text []byte) (*jose.JSONWebKeySet, error) {
	var raw struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &raw); err != nil {
		return nil, fmt.Errorf("not a set of keys in JSON: %w", err)
	}
	set := &jose.JSONWebKeySet{}
	for _, r := range raw.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(r, &key) != nil || key.Use == "enc" {
			continue
		}
		if public := key.Public(); public.IsPublic() && public.Valid() {
			set.Keys = append(set.Keys, public)
		}
	}
	if len(set.Keys) == 0 {
		return nil, errors.New("no key that can check a signature")
	}
	return set, nil
}

func fetch(ctx context.Context, client *http.Client, address string) (io.ReadCloser, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	if u.Scheme == "file" {
		return os.Open(u.Path)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("the answer is %s", resp.Status)
	}
	return resp.Body, nil
}
