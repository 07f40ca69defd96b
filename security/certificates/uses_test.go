package certificates

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"kserver/internal/clock"
	"kserver/security/certificates/certificatestest"
)

func usage(usages ...x509.ExtKeyUsage) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.ExtKeyUsage = usages }
}

// TestReplacementIsCheckedForEveryUse replaces working files, by a change of the files and by other settings.
func TestReplacementIsCheckedForEveryUse(t *testing.T) {
	ours, next := certificatestest.New(t, "Ours"), certificatestest.New(t, "Next")
	issue := func(change func(*x509.Certificate)) certificatestest.Pair {
		return ours.Issue(t, "node", change, "node")
	}
	serverOnly, clientOnly, moved := issue(usage(x509.ExtKeyUsageServerAuth)), issue(usage(x509.ExtKeyUsageClientAuth)), next.Issue(t, "node", nil, "node")
	nodes, clients := Uses{Server: true, Host: "node", BetweenNodes: true, HasPeers: true}, Uses{Server: true, Host: "node"}
	for name, c := range map[string]struct {
		uses          Uses
		pair          certificatestest.Pair
		trusted, want string
	}{
		"renewed":                        {nodes, issue(usage(x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth)), ours.Certificate, ""},
		"no clientAuth":                  {nodes, serverOnly, ours.Certificate, "clientAuth"},
		"no clientAuth, for clients":     {clients, serverOnly, ours.Certificate, ""},
		"no serverAuth":                  {clients, clientOnly, ours.Certificate, "serverAuth"},
		"no serverAuth, not opened":      {Uses{BetweenNodes: true, HasPeers: true}, clientOnly, ours.Certificate, ""},
		"no signing":                     {clients, issue(func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageKeyAgreement }), ours.Certificate, "digitalSignature"},
		"expired":                        {clients, issue(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }), ours.Certificate, "valid only"},
		"another host":                   {nodes, ours.Issue(t, "node", nil, "other"), ours.Certificate, "advertised host node"},
		"another authority":              {nodes, moved, ours.Certificate, "unknown authority"},
		"another authority, for clients": {clients, moved, ours.Certificate, ""},
		"own authority not trusted":      {nodes, issue(nil), next.Certificate, "unknown authority"},
		"both authorities trusted":       {nodes, moved, ours.Certificate + next.Certificate, ""},
		"old authority dropped at once":  {nodes, moved, next.Certificate, "does not trust the current certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			write := func(dir string, pair certificatestest.Pair, trusted string) settings {
				return settings{"client.auth", "required", "allow.san.changes", "true", "keystore.type", "PEM", "truststore.type", "PEM",
					"keystore.location", certificatestest.File(t, dir, "keys", pair.Key, pair.Certificate),
					"truststore.location", certificatestest.File(t, dir, "trust", trusted)}
			}
			var log bytes.Buffer
			dir := t.TempDir()
			store := open(t, Options{Uses: c.uses, Logger: slog.New(slog.NewTextHandler(&log, nil))}, write(dir, issue(nil), ours.Certificate))
			before := store.current.Load()
			other, _ := read(t, write(t.TempDir(), c.pair, c.trusted))
			if err := store.Check(other); (err != nil) != (c.want != "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("other settings: %v, want %q", err, c.want)
			}
			write(dir, c.pair, c.trusted)
			store.Refresh()
			if kept := store.current.Load() == before; kept != (c.want != "") || !strings.Contains(log.String(), c.want) {
				t.Errorf("changed files: kept %t, want %q in the log: %s", kept, c.want, &log)
			}
		})
	}
}

// TestConfigureAfterRestart restarts a node after its CA was rotated in three dynamic config changes.
// The node starts with the files of its static settings, and sees only the final state.
func TestConfigureAfterRestart(t *testing.T) {
	old, next := certificatestest.New(t, "Old"), certificatestest.New(t, "Next")
	store := open(t, Options{Uses: Uses{Server: true, BetweenNodes: true, HasPeers: true}}, trusting(old.Issue(t, "node", nil), old))
	cfg, _ := read(t, trusting(next.Issue(t, "node", nil), next))
	if err := store.Configure(cfg); err != nil {
		t.Error(err)
	}
}

// TestPipeIsRefused: opening a named pipe blocks until it has a writer.
func TestPipeIsRefused(t *testing.T) {
	ours, pipe := certificatestest.New(t, "Ours"), filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	running := open(t, Options{}, trusting(ours.Issue(t, "node", nil), ours))
	for _, store := range []string{"keystore", "truststore"} {
		cfg, _ := read(t, settings{store + ".type", "PEM", store + ".location", pipe})
		if err := running.Check(cfg); !strings.Contains(fmt.Sprint(err), "not a regular file") {
			t.Errorf("%s: %v", store, err)
		}
	}
}

// TestCertificateFromTheFuture: the issuer's clock is ahead, so the file is used a little later.
func TestCertificateFromTheFuture(t *testing.T) {
	authority, dir, now := certificatestest.New(t, "Ours"), t.TempDir(), clock.NewManual(time.Now())
	write := func(from time.Duration) string {
		pair := authority.Issue(t, "node", func(c *x509.Certificate) { c.NotBefore = now.Now().Add(from) })
		return certificatestest.File(t, dir, "keys", pair.Key, pair.Certificate)
	}
	store := open(t, Options{Clock: now}, settings{"keystore.type", "PEM", "keystore.location", write(-time.Hour)})
	write(time.Minute)
	for _, want := range []int64{2, 3} {
		store.Refresh()
		if got := store.current.Load().own.Leaf.SerialNumber.Int64(); got != want {
			t.Errorf("certificate %d, want %d", got, want)
		}
		now.Advance(2 * time.Minute)
	}
}

func TestStartWithoutClientAuth(t *testing.T) {
	ours := certificatestest.New(t, "Ours")
	for auth, refused := range map[string]bool{"required": true, "none": false} {
		cfg, _ := read(t, append(trusting(ours.Issue(t, "node", usage(x509.ExtKeyUsageServerAuth)), ours), "client.auth", auth))
		if _, err := Open(cfg, Options{Uses: Uses{Server: true, BetweenNodes: true, HasPeers: true}}); (err != nil) != refused {
			t.Errorf("ssl.client.auth=%s: %v", auth, err)
		}
		var log strings.Builder
		upgraded := Options{Uses: Uses{Server: true, BetweenNodes: true, HasPeers: true}, HasData: true}
		upgraded.Logger = slog.New(slog.NewTextHandler(&log, nil))
		if _, err := Open(cfg, upgraded); err != nil || strings.Contains(log.String(), "clientAuth") != refused {
			t.Errorf("ssl.client.auth=%s, with data: %v, log %q", auth, err, log.String())
		}
	}
}
