package sso

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kserver/security/sso/ssotest"
)

// loggedIn returns a provider, and a file with a login there.
func loggedIn(t *testing.T) (*ssotest.Provider, *File) {
	t.Parallel()
	p := ssotest.New(t)
	path := filepath.Join(t.TempDir(), "prod.token")
	f := &File{Provider: NewProvider(Config{Issuer: p.URL, ClientID: "cli"}), Path: path, Command: "LOGIN"}
	if err := f.Login(t.Context(), func(string, string) {}); err != nil {
		t.Fatal(err)
	}
	return p, f
}

// edit changes the stored token, and returns its access token.
func edit(t *testing.T, f *File, change func(*Token)) string {
	t.Helper()
	token, err := f.read()
	change(&token)
	if err := errors.Join(err, f.write(token)); err != nil {
		t.Fatal(err)
	}
	return token.Access
}

func makeDue(t *Token) { t.RefreshAt = time.Time{} }
func expire(t *Token)  { t.Expiry = time.Time{} }

func wantLoggedOut(t *testing.T, f *File, reason string) {
	t.Helper()
	if _, err := f.AccessToken(t.Context()); !errors.Is(err, ErrLoggedOut) || !strings.HasSuffix(err.Error(), reason+"; run LOGIN") {
		t.Errorf("got %v, want the advice to log in after %q", err, reason)
	}
}

func TestCommandsShareOneRefresh(t *testing.T) {
	p, f := loggedIn(t)
	const rounds, commands = 3, 8
	for range rounds {
		old := edit(t, f, makeDue)
		var all sync.WaitGroup
		for range commands {
			own := &File{Provider: NewProvider(f.Provider.cfg), Path: f.Path}
			all.Go(func() {
				if token, err := own.AccessToken(t.Context()); err != nil || token == old {
					t.Errorf("no new token: %v", err)
				}
			})
		}
		all.Wait()
	}
	if got := p.State().Refreshes; got != rounds {
		t.Errorf("%d refreshes, want %d", got, rounds)
	}
	if info, err := os.Stat(f.Path); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file is %v (%v)", info, err)
	}
}

func TestTokenOutlastsAnOutage(t *testing.T) {
	p, f := loggedIn(t)
	p.Change(func(s *ssotest.State) { s.Down = true })
	old := edit(t, f, makeDue)
	if token, err := f.AccessToken(t.Context()); err != nil || token != old {
		t.Fatalf("the valid token is not used: %v", err)
	}
	if kept, _ := f.read(); kept.RefreshAt.IsZero() {
		t.Error("the next command would wait for the provider too")
	}
	edit(t, f, expire)
	_, err := f.AccessToken(t.Context())
	if err == nil || errors.Is(err, ErrLoggedOut) || !strings.Contains(err.Error(), p.URL) || strings.Contains(err.Error(), "\x1b") {
		t.Errorf("after the token's end: %q", err)
	}
	p.Change(func(s *ssotest.State) { s.Down = false })
	if token, err := f.AccessToken(t.Context()); err != nil || token == old {
		t.Errorf("no new token after the outage: %v", err)
	}
}

func TestLoginEnds(t *testing.T) {
	p, f := loggedIn(t)
	edit(t, f, makeDue)
	other := ssotest.New(t)
	for _, edited := range []Config{{Issuer: other.URL, ClientID: "cli"}, {Issuer: p.URL, ClientID: "other"}} {
		wantLoggedOut(t, &File{Provider: NewProvider(edited), Path: f.Path, Command: f.Command}, "another issuer or client")
	}
	p.EndSessions()
	wantLoggedOut(t, f, `"invalid_grant"`)

	edit(t, f, func(t *Token) { t.Refresh = "" })
	if _, err := f.AccessToken(t.Context()); err != nil {
		t.Errorf("a token without a refresh token does not last: %v", err)
	}
	edit(t, f, expire)
	wantLoggedOut(t, f, "offline_access")

	if err := errors.Join(f.Logout(t.Context()), f.Logout(t.Context())); err != nil {
		t.Error(err)
	}
	wantLoggedOut(t, f, "not logged in")
}

func TestFileThatCannotBeWritten(t *testing.T) {
	p, f := loggedIn(t)
	valid := edit(t, f, makeDue)
	// The lock's name fits into a directory entry, but that of a temporary file does not.
	stuck := &File{Provider: f.Provider, Path: filepath.Join(filepath.Dir(f.Path), strings.Repeat("x", 250))}
	if err := os.Link(f.Path, stuck.Path); err != nil {
		t.Fatal(err)
	}
	if token, err := stuck.AccessToken(t.Context()); token != valid || err != nil || p.State().Refreshes > 0 {
		t.Errorf("%v, after %d refreshes", err, p.State().Refreshes)
	}
}
