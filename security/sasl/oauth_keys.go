package sasl

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"kserver/internal/clock"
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

// Keys holds the keys that verify token signatures. A goroutine reloads them until Close: periodically, and when no key verifies a
// token. An unknown key may be one that the provider has just added. So it is refused only after a load that began later than its
// first use, and is undecided until then.
type Keys struct {
	cfg   KeysConfig
	again chan struct{} // asks for a reload
	tried chan struct{} // closed after the first attempt to load
	stop  context.CancelFunc
	done  chan struct{}

	mu      sync.Mutex
	set     keySet
	loaded  time.Time                       // when the load of set began; zero while there are no keys
	err     error                           // of the last load
	unknown map[[sha256.Size]byte]time.Time // the first use of unknown keys, by the hash of their id
}

const (
	keysTimeout  = 10 * time.Second
	maxKeysBytes = 1 << 20
	fileInterval = 10 * time.Second
	// Anyone can cause a reload with a forged token. So the time between reloads doubles while they follow each other closely.
	minReloadInterval = time.Second
	maxReloadInterval = 10 * time.Second
	// Unknown keys are remembered up to this number and age.
	maxUnknownKeys = 1024
	maxUnknownAge  = time.Minute
)

// ReadKeys starts loading keys in the background.
func ReadKeys(cfg KeysConfig) *Keys {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	ctx, stop := context.WithCancel(context.Background())
	k := &Keys{
		cfg: cfg, again: make(chan struct{}, 1), tried: make(chan struct{}), stop: stop, done: make(chan struct{}),
		err: errors.New("the provider has not responded yet"), unknown: make(map[[sha256.Size]byte]time.Time),
	}
	go k.run(ctx)
	return k
}

// Close stops reloading.
func (k *Keys) Close() {
	k.stop()
	<-k.done
}

// Tried returns a channel that is closed when the first attempt to load has ended, which takes at most 10 seconds.
func (k *Keys) Tried() <-chan struct{} { return k.tried }

// State reports whether there are keys, and the error of the last attempt.
func (k *Keys) State() (usable bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil {
		err = fmt.Errorf("the JWKS cannot be loaded: %w", k.err)
	}
	return !k.loaded.IsZero(), err
}

// verify checks a signature with the keys that have its id, or with all keys if it names none, and returns the payload.
func (k *Keys) verify(signed *jose.JSONWebSignature) ([]byte, error) {
	k.mu.Lock()
	keys, loaded := k.set.keys, k.loaded
	k.mu.Unlock()
	id, known := signed.Signatures[0].Header.KeyID, false
	for _, key := range keys {
		if id != "" && id != key.KeyID {
			continue
		}
		if payload, err := signed.Verify(key); err == nil {
			return payload, nil
		}
		known = id != ""
	}
	defer k.reloadSoon()
	switch {
	case known:
		return nil, errors.New("the signature is wrong")
	case !loaded.Before(k.firstUse(id)):
		return nil, fmt.Errorf("no key %.100q in the JWKS at %s verifies the signature", id, k.cfg.URL)
	}
	return nil, fmt.Errorf("%w: waiting for the JWKS at %s, which may have the key %.100q", ErrUndecided, k.cfg.URL, id)
}

func (k *Keys) reloadSoon() {
	select {
	case k.again <- struct{}{}:
	default:
	}
}

func (k *Keys) firstUse(id string) time.Time {
	hash := sha256.Sum256([]byte(id))
	k.mu.Lock()
	defer k.mu.Unlock()
	if first, seen := k.unknown[hash]; !seen || time.Since(first) > maxUnknownAge {
		if len(k.unknown) >= maxUnknownKeys {
			clear(k.unknown)
		}
		k.unknown[hash] = time.Now()
	}
	return k.unknown[hash]
}

func (k *Keys) run(ctx context.Context) {
	defer close(k.done)
	interval, backoff := max(k.cfg.Refresh, time.Second), clock.Backoff{Min: k.cfg.Backoff, Max: k.cfg.BackoffMax}
	spacing := clock.Backoff{Min: minReloadInterval, Max: maxReloadInterval}
	_, isFile := filePath(k.cfg.URL)
	if isFile {
		interval = min(interval, fileInterval)
	}
	tried := sync.OnceFunc(func() { close(k.tried) })
	for failed := false; ; {
		err, pause := k.load(ctx), interval
		switch tried(); {
		case ctx.Err() != nil:
			return
		case err != nil && !failed:
			k.cfg.Logger.Warn("cannot load the JWKS that verifies tokens: retrying", "url", k.cfg.URL, "err", err)
		case err == nil && failed:
			k.cfg.Logger.Info("loaded the JWKS after earlier failures", "url", k.cfg.URL)
		}
		again := k.again
		if failed = err != nil; failed {
			response, _ := errors.AsType[responseError](err)
			pause, again = max(backoff.Next(), min(response.retryAfter, maxReloadInterval)), nil // logins may be waiting for a key
		} else {
			backoff.Reset()
		}
		began, least := time.Now(), spacing.Next()
		if !wait(ctx, max(time.Millisecond, min(pause, least)), nil) || !wait(ctx, pause-least, again) {
			return
		}
		if failed || isFile || time.Since(began) > 2*maxReloadInterval {
			spacing.Reset()
		}
	}
}

// load replaces the keys, unless it fails. Only run calls it.
func (k *Keys) load(ctx context.Context) error {
	began := time.Now()
	set, err := k.read(ctx)
	if err == nil && !slices.Equal(set.skipped, k.set.skipped) {
		for _, reason := range set.skipped {
			k.cfg.Logger.Warn("ignoring a key in the JWKS", "url", k.cfg.URL, "reason", reason)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err = err; err == nil {
		k.set, k.loaded = set, began
	} else if errors.Is(err, errNoKeys) {
		k.set, k.loaded = set, time.Time{}
	}
	return err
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

func (k *Keys) read(ctx context.Context) (keySet, error) {
	ctx, cancel := context.WithTimeout(ctx, keysTimeout)
	defer cancel()
	body, err := fetch(ctx, ProviderClient(k.cfg.TLS), k.cfg.URL)
	if err != nil {
		return keySet{}, err
	}
	defer func() { _ = body.Close() }()
	text, err := io.ReadAll(io.LimitReader(body, maxKeysBytes+1))
	switch {
	case err != nil:
		return keySet{}, err
	case len(text) > maxKeysBytes:
		return keySet{}, fmt.Errorf("the JWKS has more than %d bytes", maxKeysBytes)
	}
	return parseKeys(text)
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
		return nil, badResponse(resp, "the response status is %s", resp.Status)
	}
	return resp.Body, nil
}
