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

// KeysConfig locates the keys that verify token signatures.
type KeysConfig struct {
	// URL is the http, https or file URL of a JWKS (RFC 7517).
	URL string
	// TLS configures connections to URL; nil trusts the system's CAs.
	TLS *certificates.Config
	// Refresh is the reload interval. A file is reloaded at least every 10 s.
	Refresh time.Duration
	// Backoff is the delay after a failed load. It doubles with each failure up to BackoffMax.
	Backoff, BackoffMax time.Duration
	// Logger reports when loading fails and when it recovers.
	Logger *slog.Logger
}

// CheckKeysURL returns an error if address is not a supported JWKS URL.
func CheckKeysURL(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil:
		return errors.New("is not a URL")
	case u.Scheme == "file" && u.Path != "" && (u.Host == "" || u.Host == "localhost"):
		return nil
	case (u.Scheme == "http" || u.Scheme == "https") && u.Host != "":
		return nil
	}
	return errors.New("must start with https://, http:// or file:///")
}

// Keys holds the keys that verify token signatures. A goroutine reloads them periodically until Close.
type Keys struct {
	cfg   KeysConfig
	set   atomic.Pointer[jose.JSONWebKeySet]
	again chan struct{} // signaled when a token names an unknown key
	stop  context.CancelFunc
	done  chan struct{}
}

const (
	keysTimeout       = 10 * time.Second
	maxKeysBytes      = 1 << 20
	fileInterval      = 10 * time.Second
	minReloadInterval = 10 * time.Second // between reloads caused by unknown keys
)

// ReadKeys starts loading keys in the background. All tokens are rejected until the keys are loaded.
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

// Close stops reloading.
func (k *Keys) Close() {
	k.stop()
	<-k.done
}

// find returns the keys that may have signed a token: the keys with this id, or all keys if id is
// empty.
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
				k.cfg.Logger.Warn("cannot load the JWKS that verifies tokens: retrying", "url", k.cfg.URL, "err", err)
			}
			pause, again, failed = backoff, nil, true
			backoff = min(2*backoff, k.cfg.BackoffMax)
		default:
			if failed {
				k.cfg.Logger.Info("loaded the JWKS after earlier failures", "url", k.cfg.URL)
			}
			k.set.Store(set)
			backoff, failed = k.cfg.Backoff, false
		}
		if !wait(ctx, max(time.Millisecond, min(pause, minReloadInterval)), nil) || !wait(ctx, pause-minReloadInterval, again) {
			return
		}
	}
}

// wait blocks for d or until value is signaled, and reports whether ctx is still active.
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
		return nil, fmt.Errorf("the JWKS has more than %d bytes", maxKeysBytes)
	}
	return parseKeys(text)
}

// parseKeys parses a JWKS, skipping keys of unsupported types.
func parseKeys(text []byte) (*jose.JSONWebKeySet, error) {
	var raw struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &raw); err != nil {
		return nil, fmt.Errorf("not a valid JWKS: %w", err)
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
		return nil, errors.New("the JWKS has no key that can check a signature")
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
		return nil, fmt.Errorf("the response status is %s", resp.Status)
	}
	return resp.Body, nil
}
