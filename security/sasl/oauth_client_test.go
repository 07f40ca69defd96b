package sasl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// firstMessage is what the client sends to log in.
func firstMessage(t *testing.T, c Client) (string, error) {
	t.Helper()
	_, message, err := c.Authenticate(t.Context(), "")
	return string(message), err
}

func TestTokensOfAProvider(t *testing.T) {
	response, status := "", http.StatusOK
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		if r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "kafka" || id != "node" || secret != "s" || r.Method != http.MethodPost {
			t.Errorf("%s %v of %s:%s", r.Method, r.Form, id, secret)
		}
		w.WriteHeader(status)
		fmt.Fprint(w, response)
	}))
	defer provider.Close()
	from := TokenSource{URL: provider.URL, ClientID: "node", ClientSecret: "s", Scope: "kafka"}
	jwt := claims{"exp": time.Now().Add(5 * time.Hour).Unix()}.unsecured()
	for _, c := range []struct {
		response string
		status   int
		want     string
	}{
		{`{"error":"invalid_client"}`, 401, "401 Unauthorized invalid_client"},
		{`{}`, 200, "has no access_token"},
		{`<html>`, 200, "is not a JSON object"},
		{`{"access_token":"a","expires_in":7200}`, 200, "a 2h0m0s <nil>"},
		{`{"access_token":"a","expires_in":"3600"}`, 200, "a 1h0m0s <nil>"},
		{`{"access_token":"a","expires_in":"soon"}`, 200, "a 0s <nil>"},
		{`{"access_token":"` + jwt + `"}`, 200, jwt + " 5h0m0s <nil>"},
	} {
		response, status = c.response, c.status
		token, life, err := from.requestToken(t.Context())
		if got := fmt.Sprintln(token, life.Round(time.Hour), err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s", c.response, got)
		}
	}
}

// With tokens of 40 s and a provider that takes 4 s, only the first login waits.
func TestTokensAreRenewedInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int32
		var down atomic.Bool
		c := newTokenCache(func(context.Context) (string, time.Duration, error) {
			if time.Sleep(4 * time.Second); down.Load() {
				return "", 0, errors.New("down")
			}
			return fmt.Sprint(requests.Add(1)), 40 * time.Second, nil
		})
		hasty, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.get(hasty); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if token, err := c.get(t.Context()); token != "1" {
			t.Errorf("the first request was not kept: %q, %v", token, err)
		}
		after := func(seconds int, want string, failed bool) {
			t.Helper()
			var renewal error
			for range seconds {
				time.Sleep(time.Second)
				synctest.Wait()
				renewal = c.Renew(t.Context())
			}
			began := time.Now()
			if token, err := c.get(t.Context()); token != want || failed != (renewal != nil) || want != "" && time.Since(began) > 0 {
				t.Errorf("token %q (%v) after %v, want %q; the renewal: %v", token, err, time.Since(began), want, renewal)
			}
		}
		after(18, "1", false) // during the renewal
		after(90, "6", false)
		c.refused()
		after(6, "7", false)
		down.Store(true)
		after(30, "7", true)
		after(10, "", true)
		down.Store(false)
		after(6, "8", false)
	})
}

func TestTokensOfAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	c, err := NewTokenClient(TokenSource{URL: "file://" + path})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := firstMessage(t, c); !os.IsNotExist(err) {
		t.Error(err)
	}
	for _, token := range []string{"a", "b"} {
		if err := os.WriteFile(path, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if message, err := firstMessage(t, c); message != "n,,\x01auth=Bearer "+token+"\x01\x01" || err != nil {
			t.Errorf("%q, %v", message, err)
		}
	}
	for want, from := range map[string]TokenSource{
		"endpoint.url is required": {},
		"must start with":          {URL: "tokens"},
		"client.id and client.sec": {URL: "https://example.org/tokens", ClientID: "x"},
	} {
		if _, err := NewTokenClient(from); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v", from, err)
		}
	}
}

func TestRefusedTokenIsNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := NewTokenClient(TokenSource{URL: "file://" + file})
	if err != nil {
		t.Fatal(err)
	}
	session, _, err := c.Authenticate(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := session.Challenge([]byte(`{"status":"invalid_token"}`)); !strings.Contains(fmt.Sprint(err), "invalid_token") {
		t.Errorf("the error is %v", err)
	}
}

// handlerTransport serves requests without a socket, so that time can be virtual.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	return w.Result(), nil
}

// For ten minutes, a node tries to log in twice a second, and each token is refused.
func TestRequestsToTheProviderBackOff(t *testing.T) {
	defer func(usual http.RoundTripper) { http.DefaultTransport = usual }(http.DefaultTransport)
	for _, c := range []struct {
		keys        bool
		status      int
		retryAfter  string
		least, most int32
	}{
		{false, 200, "", 5, 10}, {false, 401, "", 15, 25}, {false, 429, "", 10, 15}, {false, 503, "130", 5, 5},
		{false, 429, "99999999999", 2, 3}, {false, 429, "Sat, 01 Jan 2000 00:20:00 GMT", 2, 3}, {true, 429, "130", 60, 61},
	} {
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int32
			http.DefaultTransport = handlerTransport(func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				w.Header().Set("Retry-After", c.retryAfter)
				w.WriteHeader(c.status)
				fmt.Fprint(w, `{"access_token":"a","expires_in":3600}`)
			})
			const url = "http://provider.invalid"
			client, _ := NewTokenClient(TokenSource{URL: url, ClientID: "node", ClientSecret: "s"})
			end := time.Now().Add(10 * time.Minute)
			if c.keys {
				defer ReadKeys(KeysConfig{URL: url, Backoff: time.Second, BackoffMax: 10 * time.Second}).Close()
				time.Sleep(time.Until(end))
			}
			for ; time.Now().Before(end); time.Sleep(time.Second / 2) {
				if session, _, err := client.Authenticate(t.Context(), ""); err == nil {
					_, _, _ = session.Challenge([]byte("refused"))
				}
			}
			if n := requests.Load(); n < c.least || n > c.most {
				t.Errorf("%+v: %d requests", c, n)
			}
		})
	}
}

// A token is valid for a minute. The provider fails from its renewal on, and is back before or after its expiry.
func TestWorkingNodeRecoversWithTheProvider(t *testing.T) {
	for _, c := range []struct {
		throttled             bool
		retryAfter, back, gap time.Duration // seconds
	}{{false, 90, 35, 0}, {true, 0, 58, 0}, {false, 300, 100, 5}, {false, 0, 100, 5}, {true, 300, 100, 10}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			cache := newTokenCache(func(context.Context) (string, time.Duration, error) {
				if age := time.Since(began); age > 0 && age < c.back*time.Second {
					return "", 0, responseError{errors.New("busy"), c.throttled, c.retryAfter * time.Second}
				}
				return "a", time.Minute, nil
			})
			for ; time.Since(began) < 3*time.Minute; time.Sleep(time.Second / 2) {
				if _, err := cache.get(t.Context()); err != nil && time.Since(began) > (c.back+c.gap)*time.Second {
					t.Fatalf("%+v: no token after %v", c, time.Since(began))
				}
			}
		})
	}
}

func TestReleaseEndsTheRequestForAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, hangs atomic.Bool
		hangs.Store(true)
		c := tokenClient{tokens: newTokenCache(func(ctx context.Context) (string, time.Duration, error) {
			running.Store(true)
			defer running.Store(false)
			if hangs.Load() {
				<-ctx.Done()
			}
			return "token", time.Hour, ctx.Err()
		})}
		hasty, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.get(hasty); err == nil || !running.Load() {
			t.Fatalf("the request has not outlasted the login: %v", err)
		}
		if c.Release(); running.Load() {
			t.Error("the request has outlasted Release")
		}
		hangs.Store(false)
		time.Sleep(minRenewInterval)
		if token, err := c.get(t.Context()); token != "token" {
			t.Errorf("after Release: %q, %v", token, err)
		}
	})
}
