package certificates

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kserver/internal/clock"
	"kserver/security/certificates/certificatestest"
)

// settings are pairs of a key, without the "ssl." prefix, and its value.
type settings []string

func read(t *testing.T, s settings) (*Config, error) {
	t.Helper()
	return Read(func(key string) (string, bool) {
		for i := len(s) - 2; i >= 0; i -= 2 {
			if "ssl."+s[i] == key {
				return s[i+1], true
			}
		}
		return "", false
	})
}

func open(t *testing.T, options Options, s settings) *Store {
	t.Helper()
	cfg, err := read(t, s)
	if err != nil {
		t.Fatal(err)
	}
	store, err := Open(cfg, options)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// handshake connects a client and a server, and returns the error of each side.
func handshake(t *testing.T, server, client *tls.Config) (seen tls.ConnectionState, serverErr, clientErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ours, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		theirs, err := l.Accept()
		if err != nil {
			serverErr = err
			return
		}
		s := tls.Server(theirs, server)
		if serverErr = s.Handshake(); serverErr == nil {
			_, serverErr = s.Write([]byte("x"))
		}
		seen = s.ConnectionState()
		_ = theirs.Close()
	}()
	c := tls.Client(ours, client)
	_, clientErr = c.Read(make([]byte, 1)) // in TLS 1.3 a refusal comes after the handshake
	_ = ours.Close()
	<-done
	return seen, serverErr, clientErr
}

// connect fails the test unless the handshake succeeds on both sides.
func connect(t *testing.T, server, client *tls.Config) tls.ConnectionState {
	t.Helper()
	seen, serverErr, clientErr := handshake(t, server, client)
	if err := errors.Join(serverErr, clientErr); err != nil {
		t.Fatal(err)
	}
	return seen
}

// TestStores reads what keytool and openssl write, with the type that a user of Kafka gives it.
func TestStores(t *testing.T) {
	at := func(name string) string { return filepath.Join("testdata", name) }
	content := func(name string) string {
		text, err := os.ReadFile(at(name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	encrypted := content("encrypted.pem")
	for name, s := range map[string]settings{
		"JKS":                           {"keystore.location", at("keys.jks"), "keystore.password", "store secret", "key.password", "key secret", "truststore.location", at("trust.jks"), "truststore.password", "store secret"},
		"JKS, trust without a password": {"keystore.location", at("keys.jks"), "keystore.password", "store secret", "key.password", "key secret", "truststore.location", at("trust.jks")},
		"PKCS12":                        {"keystore.type", "PKCS12", "keystore.location", at("keys.p12"), "keystore.password", "store secret", "truststore.type", "PKCS12", "truststore.location", at("trust.p12"), "truststore.password", "store secret"},
		"PKCS12 that is called JKS":     {"keystore.location", at("keys.p12"), "keystore.password", "store secret", "truststore.location", at("trust.p12"), "truststore.password", "store secret"},
		"PEM files":                     {"keystore.type", "PEM", "keystore.location", at("encrypted.pem"), "key.password", "key secret", "truststore.type", "PEM", "truststore.location", at("ca.pem")},
		"PEM in one line each": {"keystore.type", "PEM", "keystore.key", strings.ReplaceAll(encrypted[:strings.Index(encrypted, "Bag")], "\n", " "), "key.password", "key secret",
			"keystore.certificate.chain", encrypted, "truststore.type", "PEM", "truststore.certificates", strings.ReplaceAll(content("ca.pem"), "\n", "")},
	} {
		t.Run(name, func(t *testing.T) {
			// Both sides use the same store, and each authenticates the other.
			store := open(t, Options{}, append(s, "client.auth", "required"))
			seen := connect(t, store.Server(), store.Client("broker.example.org"))
			if got := Name(seen.PeerCertificates[0].RawSubject); got != "CN=broker.example.org,OU=Kafka,O=Example" || len(seen.PeerCertificates) != 2 {
				t.Errorf("%d certificates, the first of %s", len(seen.PeerCertificates), got)
			}
		})
	}
}

// TestWrongSettings checks that contradictory or unreadable settings give an error that names the setting.
func TestWrongSettings(t *testing.T) {
	keys, trust := filepath.Join("testdata", "keys.jks"), filepath.Join("testdata", "trust.p12")
	for _, c := range []struct {
		settings settings
		want     string
	}{
		{settings{"keystore.location", keys}, "ssl.keystore.password is missing"},
		{settings{"keystore.password", "x"}, "ssl.keystore.location is missing"},
		{settings{"keystore.type", "PEM", "keystore.location", keys, "keystore.password", "x"}, "ssl.keystore.password does not apply to PEM files"},
		{settings{"keystore.key", "x"}, "ssl.keystore.type is JKS"},
		{settings{"keystore.type", "PEM", "keystore.key", "x"}, "ssl.keystore.certificate.chain is required"},
		{settings{"keystore.type", "PEM", "keystore.certificate.chain", "x"}, "ssl.keystore.key is required"},
		{settings{"keystore.type", "BKS"}, `ssl.keystore.type is "BKS"`},
		{settings{"truststore.password", "x"}, "ssl.truststore.location is missing"},
		{settings{"truststore.certificates", "x"}, "ssl.truststore.type is JKS"},
		{settings{"enabled.protocols", "TLSv1.1"}, "ssl.enabled.protocols has no secure TLS version"},
		{settings{"enabled.protocols", "TLS1.2"}, `ssl.enabled.protocols has "TLS1.2"`},
		{settings{"enabled.protocols", "TLSv1.3", "protocol", "TLSv1.2"}, "has no TLS version that"},
		{settings{"cipher.suites", "TLS_FOO"}, "ssl.cipher.suites has no supported cipher suite"},
		{settings{"endpoint.identification.algorithm", "LDAPS"}, "ssl.endpoint.identification.algorithm is"},
		{settings{"keystore.location", keys, "keystore.password", "wrong"}, "ssl.keystore.location cannot be used: the password is wrong"},
		{settings{"keystore.location", keys, "keystore.password", "store secret"}, "ssl.keystore.location cannot be used: cannot read the key server: the password is wrong"},
		{settings{"keystore.location", filepath.Join("testdata", "trust.jks"), "keystore.password", "store secret"}, "it contains no private key"},
		{settings{"keystore.location", "missing.jks", "keystore.password", "x"}, "no such file"},
		{settings{"truststore.location", trust, "truststore.password", "wrong"}, "ssl.truststore.location cannot be used: the password is wrong"},
		{settings{"truststore.location", trust}, "the password of the store is not set"},
		{settings{"truststore.location", filepath.Join("testdata", "ca.pem")}, "set the store type to PEM"},
		{settings{"truststore.type", "PEM", "truststore.location", filepath.Join("testdata", "make.sh")}, "no PEM certificate"},
		{settings{"keystore.type", "PEM", "keystore.location", filepath.Join("testdata", "encrypted.pem")}, "ssl.key.password is not set"},
		{settings{"keystore.type", "PEM", "keystore.location", filepath.Join("testdata", "encrypted.pem"), "key.password", "x"}, "cannot decrypt the private key"},
	} {
		cfg, err := read(t, c.settings)
		if err == nil {
			_, err = Open(cfg, Options{})
		}
		if _, ok := errors.AsType[*SettingError](err); !ok || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.settings, err, c.want)
		}
	}
}

// trusting returns settings with a key pair and a trusted CA.
func trusting(own certificatestest.Pair, trusted *certificatestest.Authority) settings {
	return settings{"keystore.type", "PEM", "keystore.key", own.Key, "keystore.certificate.chain", own.Certificate, "truststore.type", "PEM", "truststore.certificates", trusted.Certificate}
}

// TestHandshakes covers TLS versions, cipher suites, client certificates and host names.
func TestHandshakes(t *testing.T) {
	ours, strangers := certificatestest.New(t, "Ours"), certificatestest.New(t, "Strangers")
	server := trusting(ours.Issue(t, "broker", nil, "broker", "127.0.0.1"), ours)
	client := trusting(ours.Issue(t, "client", nil), ours)
	stranger := trusting(strangers.Issue(t, "client", nil), ours)
	anonymous := settings{"truststore.type", "PEM", "truststore.certificates", ours.Certificate}
	old := trusting(ours.Issue(t, "old.example.org", nil), ours)
	const suite12, suite13 = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_AES_128_GCM_SHA256"
	for _, c := range []struct {
		name           string
		server, client settings
		host           string
		serverErr, err string // "" means no error
		version        uint16
	}{
		{"defaults", server, client, "broker", "", "", tls.VersionTLS13},
		{"an address", server, client, "127.0.0.1", "", "", tls.VersionTLS13},
		{"another host", server, client, "other", "bad certificate", "valid for broker, not other", 0},
		{"another host, not looked at", server, append(client, "endpoint.identification.algorithm", ""), "other", "", "", tls.VersionTLS13},
		{"a common name for the host", old, client, "old.example.org", "", "", tls.VersionTLS13},
		{"another common name", old, client, "new.example.org", "bad certificate", "valid for old.example.org", 0},
		{"an authority that is not trusted", trusting(strangers.Issue(t, "broker", nil, "broker"), ours), client, "broker", "bad certificate", "unknown authority", 0},
		{"client without the certificate it needs", append(server, "client.auth", "required"), anonymous, "broker", "didn't provide a certificate", "certificate required", 0},
		{"client without the certificate it may have", append(server, "client.auth", "requested"), anonymous, "broker", "", "", tls.VersionTLS13},
		{"client of another authority", append(server, "client.auth", "required"), stranger, "broker", "didn't provide a certificate", "certificate required", 0},
		{"client with a certificate", append(server, "client.auth", "required"), client, "broker", "", "", tls.VersionTLS13},
		{"TLS 1.2 only", append(server, "enabled.protocols", "TLSv1.2"), client, "broker", "", "", tls.VersionTLS12},
		{"ssl.protocol", server, append(client, "protocol", "TLSv1.2"), "broker", "", "", tls.VersionTLS12},
		{"no version in common", append(server, "enabled.protocols", "TLSv1.3"), append(client, "enabled.protocols", "TLSv1.2"), "broker", "unsupported versions", "protocol version", 0},
		{"a suite of TLS 1.2", append(server, "cipher.suites", "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384,"+suite12), client, "broker", "", "", tls.VersionTLS12},
		{"suites of both", append(server, "cipher.suites", suite13+","+suite12), client, "broker", "", "", tls.VersionTLS13},
		{"a suite of TLS 1.3", append(server, "cipher.suites", suite13), append(client, "protocol", "TLSv1.2"), "broker", "unsupported versions", "protocol version", 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			seen, serverErr, err := handshake(t, open(t, Options{}, c.server).Server(), open(t, Options{}, c.client).Client(c.host))
			if (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) || !strings.Contains(fmt.Sprint(serverErr), c.serverErr) {
				t.Fatalf("server: %v; client: %v", serverErr, err)
			}
			if err == nil && seen.Version != c.version {
				t.Errorf("%s", tls.VersionName(seen.Version))
			}
		})
	}
}

// TestAmongNodes checks that a node reports a certificate that other nodes would reject before it joins them.
func TestAmongNodes(t *testing.T) {
	ours, strangers := certificatestest.New(t, "Ours"), certificatestest.New(t, "Strangers")
	for authority, want := range map[*certificatestest.Authority]string{ours: "", strangers: "ssl.truststore.certificates does not trust the certificate in ssl.keystore.*"} {
		cfg, err := read(t, trusting(authority.Issue(t, "broker", nil), ours))
		if err != nil {
			t.Fatal(err)
		}
		if _, err = Open(cfg, Options{Uses: Uses{BetweenNodes: true, HasPeers: true}}); (err != nil) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestRefresh checks that a changed file is used from the next connection on, unless it is invalid.
// A directory with tls.crt and tls.key is a key store, and a renewal counts once both files match.
func TestKeyStoreDirectory(t *testing.T) {
	authority, dir, now := certificatestest.New(t, "Ours"), t.TempDir(), clock.NewManual(time.Now())
	first, second := authority.Issue(t, "broker", nil, "broker"), authority.Issue(t, "broker", nil, "broker", "b2")
	s := settings{"keystore.type", "PEM", "keystore.location", dir, "truststore.type", "PEM", "truststore.certificates", authority.Certificate}
	certificatestest.File(t, dir, "tls.crt", strings.TrimSpace(first.Certificate))
	cfg, err := read(t, s)
	if _, missing := Open(cfg, Options{}); err != nil || missing == nil || !strings.Contains(missing.Error(), "tls.key: no such file") {
		t.Errorf("without a key: %v, %v", err, missing)
	}
	certificatestest.File(t, dir, "tls.key", first.Key)
	store := open(t, Options{Clock: now}, s)
	store.Watch()
	certificatestest.File(t, dir, "tls.crt", second.Certificate)
	now.Advance(pollInterval)
	connect(t, store.Server(), store.Client("broker"))
	certificatestest.File(t, dir, "tls.key", second.Key)
	now.Advance(pollInterval)
	connect(t, store.Server(), store.Client("b2"))
}

func TestRefresh(t *testing.T) {
	authority, dir := certificatestest.New(t, "Ours"), t.TempDir()
	write := func(pair certificatestest.Pair) string {
		return certificatestest.File(t, dir, "keys.pem", pair.Key, pair.Certificate)
	}
	now := clock.NewManual(time.Now())
	var log bytes.Buffer
	location := write(authority.Issue(t, "broker", nil, "broker"))
	store := open(t, Options{Name: "SSL", Clock: now, Logger: slog.New(slog.NewTextHandler(&log, nil))},
		settings{"keystore.type", "PEM", "keystore.location", location, "truststore.type", "PEM", "truststore.certificates", authority.Certificate})
	store.Watch()
	server := store.Server()
	serial := func() (n int64) {
		client := store.Client("broker")
		verify := client.VerifyConnection
		client.VerifyConnection = func(state tls.ConnectionState) error {
			n = state.PeerCertificates[0].SerialNumber.Int64()
			return verify(state)
		}
		connect(t, server, client)
		return n
	}
	if got := serial(); got != 2 {
		t.Fatalf("certificate %d", got)
	}
	for _, c := range []struct {
		what   string
		change func()
		serial int64
		log    string
	}{
		{"nothing", func() {}, 2, ""},
		{"a new certificate", func() { write(authority.Issue(t, "broker", nil, "broker", "b2")) }, 3, "certificates reloaded"},
		{"another name", func() { write(authority.Issue(t, "other", nil, "broker", "b2")) }, 3, "ssl.allow.dn.changes=true"},
		{"fewer hosts", func() { write(authority.Issue(t, "broker", nil, "broker")) }, 3, "ssl.allow.san.changes=true"},
		{"half a file", func() { certificatestest.File(t, dir, "keys.pem", "-----BEGIN") }, 3, "no PEM certificate"},
		{"no file", func() { _ = os.Remove(location) }, 3, "no such file"},
		{"a file again", func() { write(authority.Issue(t, "broker", nil, "broker", "b2", "b3")) }, 6, "certificates reloaded"},
		{"one that expires", func() {
			write(authority.Issue(t, "broker", func(c *x509.Certificate) {
				c.NotBefore, c.NotAfter = now.Now().Add(-12*time.Hour), now.Now().Add(time.Hour)
			}, "broker", "b2", "b3"))
		}, 7, "a certificate expires soon"},
	} {
		log.Reset()
		c.change()
		now.Advance(pollInterval)
		if got := serial(); got != c.serial {
			t.Errorf("%s: certificate %d, want %d", c.what, got, c.serial)
		}
		if !strings.Contains(log.String(), c.log) || c.log == "" && log.Len() > 0 {
			t.Errorf("%s: the log has %q", c.what, &log)
		}
		log.Reset()
		if now.Advance(pollInterval); log.Len() > 0 {
			t.Errorf("%s, once more: the log has %q", c.what, &log)
		}
	}
	now.Advance(2 * time.Hour)
	if !strings.Contains(log.String(), "a certificate has expired") {
		t.Errorf("the log has %q", &log)
	}
	store.Close()
	if at, ok := now.Due(); ok {
		t.Errorf("something is due at %v", at)
	}
}

// New settings whose files cannot be opened at first are applied later, unless they were withdrawn.
func TestConfigureIsRetried(t *testing.T) {
	for _, withdrawn := range []bool{false, true} {
		authority, dir := certificatestest.New(t, "Ours"), t.TempDir()
		first, second := authority.Issue(t, "broker", nil, "broker"), authority.Issue(t, "broker", nil, "broker")
		at := func(name string) settings {
			return settings{"keystore.type", "PEM", "keystore.location", filepath.Join(dir, name)}
		}
		certificatestest.File(t, dir, "first.pem", first.Key, first.Certificate)
		store := open(t, Options{}, at("first.pem"))
		before := store.current.Load().cfg
		want, err := read(t, at("second.pem"))
		if err != nil {
			t.Fatal(err)
		}
		if store.Configure(want) == nil {
			t.Fatal("a missing file is accepted")
		}
		if store.Refresh(); withdrawn {
			if want = before; store.Configure(want) != nil {
				t.Fatal("the settings in use are refused")
			}
		}
		certificatestest.File(t, dir, "second.pem", second.Key, second.Certificate)
		store.Refresh()
		if got := store.current.Load().cfg.Keys.Location; got != want.Keys.Location {
			t.Errorf("withdrawn %t: the store uses %s", withdrawn, got)
		}
	}
}

// The trust store in use may have a CA that the new one has removed.
func TestClientsAreRefusedUntilTheNewTrustStoreLoads(t *testing.T) {
	ours, dir := certificatestest.New(t, "Ours"), t.TempDir()
	inline := append(trusting(ours.Issue(t, "broker", nil, "broker"), ours), "client.auth", "required")
	server, client := open(t, Options{}, inline), open(t, Options{}, trusting(ours.Issue(t, "client", nil), ours))
	want, err := read(t, inline)
	if err != nil {
		t.Fatal(err)
	}
	want.Trust.Certificates, want.Trust.Location = "", filepath.Join(dir, "ca.pem")
	if server.Configure(want) == nil {
		t.Fatal("a missing file is accepted")
	}
	if _, refusal, _ := handshake(t, server.Server(), client.Client("broker")); refusal == nil || len(server.State().Invalid) != 1 {
		t.Errorf("the handshake ends with %v, and health gets %q", refusal, server.State().Invalid)
	}
	certificatestest.File(t, dir, "ca.pem", ours.Certificate)
	server.Refresh()
	connect(t, server.Server(), client.Client("broker"))
}

func TestBadKeyStoreKeepsNoRemovedCA(t *testing.T) {
	kept, removed, dir := certificatestest.New(t, "Kept"), certificatestest.New(t, "Removed"), t.TempDir()
	pair := kept.Issue(t, "broker", nil, "broker")
	keys := certificatestest.File(t, dir, "keys.pem", pair.Key, pair.Certificate)
	trust := certificatestest.File(t, dir, "ca.pem", kept.Certificate, removed.Certificate)
	store := open(t, Options{},
		settings{"keystore.type", "PEM", "keystore.location", keys, "truststore.type", "PEM", "truststore.location", trust})
	if err := os.Remove(keys); err != nil {
		t.Fatal(err)
	}
	certificatestest.File(t, dir, "ca.pem", kept.Certificate)
	store.Refresh()
	for authority, want := range map[*certificatestest.Authority]bool{kept: true, removed: false} {
		if err := store.VerifyClient([]*x509.Certificate{authority.Issue(t, "client", nil).Parse(t)}); (err == nil) != want {
			t.Errorf("%v, want accepted: %t", err, want)
		}
	}
	if warnings := store.State().Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], "keys.pem") {
		t.Errorf("warnings: %q", warnings)
	}
}

func TestFallbackKeyStoreIsReportedAndChecked(t *testing.T) {
	ours, dir := certificatestest.New(t, "Ours"), t.TempDir()
	write := func(name string) string {
		pair := ours.Issue(t, name, nil, "broker")
		return certificatestest.File(t, dir, "keys.pem", pair.Key, pair.Certificate)
	}
	store := open(t, Options{}, settings{"keystore.type", "PEM", "keystore.location", write("broker")})
	want, err := read(t, settings{"keystore.type", "PEM", "keystore.location", filepath.Join(dir, "missing.pem"),
		"truststore.type", "PEM", "truststore.certificates", ours.Certificate})
	if err != nil || store.Configure(want) == nil {
		t.Fatal("a missing file is accepted, or ", err)
	}
	if warnings := store.State().Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], "missing.pem") {
		t.Errorf("warnings: %q", warnings)
	}
	write("another name")
	store.Refresh()
	if name := store.current.Load().own.Leaf.Subject.CommonName; name != "broker" {
		t.Errorf("the certificate is that of %s", name)
	}
}

// A sole controller has no peers, but its brokers have certificates from the same CA.
func TestRefusedTrustStoreIsNotTakenAlone(t *testing.T) {
	old, next, dir := certificatestest.New(t, "Old"), certificatestest.New(t, "Next"), t.TempDir()
	pair := old.Issue(t, "node", nil, "node")
	store := open(t, Options{Uses: Uses{Server: true, BetweenNodes: true}}, settings{
		"keystore.type", "PEM", "keystore.key", pair.Key, "keystore.certificate.chain", pair.Certificate, "client.auth", "required",
		"truststore.type", "PEM", "truststore.location", certificatestest.File(t, dir, "ca.pem", old.Certificate),
	})
	certificatestest.File(t, dir, "ca.pem", "\n"+next.Certificate)
	store.Refresh()
	if err := store.VerifyClient([]*x509.Certificate{pair.Parse(t)}); err != nil || len(store.State().Warnings) != 1 {
		t.Errorf("a node gets %v, and health %q", err, store.State().Warnings)
	}
}
