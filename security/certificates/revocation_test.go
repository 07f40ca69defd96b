package certificates

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"strings"
	"testing"
	"time"

	"kserver/security/certificates/certificatestest"
)

func TestRevocation(t *testing.T) {
	a, other, dir := certificatestest.New(t, "Ours"), certificatestest.New(t, "Other"), t.TempDir()
	broker, alice, bob := a.Issue(t, "broker", nil, "h"), a.Issue(t, "alice", nil), a.Issue(t, "bob", nil)
	file, reloads := certificatestest.File(t, dir, "crl", a.Revoke(t)), 0
	server := open(t, Options{Revoked: func() { reloads++ }, Uses: Uses{Server: true, BetweenNodes: true}},
		append(trusting(broker, a), "client.auth", "required", "crl.location", file))
	replace := func(lists ...string) {
		certificatestest.File(t, dir, "crl", lists...)
		server.Refresh()
	}
	listener, client := server.Server(), open(t, Options{}, trusting(alice, a)).Client("h")
	client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	connect(t, listener, client)
	before := connect(t, listener, client)
	if !before.DidResume {
		t.Fatal("the session was not resumed")
	}

	list := a.Revoke(t, alice)
	block, _ := pem.Decode([]byte(list))
	for i, text := range []string{string(block.Bytes), other.Revoke(t, bob) + list, "", "text", a.Revoke(t) + list[:len(list)/2]} {
		replace(text)
		_, refusal, _ := handshake(t, listener, client)
		for _, err := range []error{refusal, server.CheckRevoked(&before), server.VerifyClient(before.PeerCertificates)} {
			if !errors.Is(err, ErrRevoked) {
				t.Errorf("file %d: %v", i, err)
			}
		}
		if damaged := i >= 2; reloads != min(i+1, 2) || damaged != (len(server.State().Warnings) == 1) || server.Lockout() != nil {
			t.Errorf("file %d: %d reloads, warnings %q, lockout %v", i, reloads, server.State().Warnings, server.Lockout())
		}
		connect(t, listener, open(t, Options{}, trusting(bob, a)).Client("h"))
	}
	if _, err := Open(server.current.Load().cfg, Options{}); err == nil {
		t.Error("a store opens with a damaged list")
	}

	replace(a.Revoke(t, broker))
	_, _, err := handshake(t, listener, open(t, Options{}, append(trusting(bob, a), "crl.location", file)).Client("h"))
	if !errors.Is(err, ErrRevoked) || !errors.Is(server.Lockout(), ErrRevoked) {
		t.Errorf("a revoked server: the client gets %v, and its lockout is %v", err, server.Lockout())
	}
}

func TestRevokedCertificateStaysOut(t *testing.T) {
	a, rekeyed, other := certificatestest.New(t, "Our CA"), certificatestest.New(t, "Our CA"), certificatestest.New(t, "Other")
	broker, alice, bob := a.Issue(t, "broker", nil, "h"), a.Issue(t, "alice", nil), a.Issue(t, "bob", nil)
	numbered := func(n int64, extensions ...pkix.Extension) func(*x509.RevocationList, *x509.Certificate) {
		return func(l *x509.RevocationList, issuer *x509.Certificate) {
			l.Number, l.ExtraExtensions, issuer.SubjectKeyId = big.NewInt(n), extensions, []byte{1} // only signatures tell the keys apart
		}
	}
	critical := func(id int, value ...byte) pkix.Extension {
		return pkix.Extension{Id: []int{2, 5, 29, id}, Critical: true, Value: value}
	}
	der := func(list string) string {
		block, _ := pem.Decode([]byte(list))
		return string(block.Bytes)
	}
	respelled := func(_ *x509.RevocationList, issuer *x509.Certificate) {
		issuer.RawSubject, issuer.Subject.CommonName = nil, " our  ca"
	}
	backdated := func(l *x509.RevocationList, issuer *x509.Certificate) {
		numbered(40)(l, issuer)
		l.ThisUpdate = l.ThisUpdate.AddDate(0, -1, 0)
	}
	good, plain, foreign := a.RevokeWith(t, numbered(5), alice), a.Revoke(t, alice), other.Revoke(t)
	delta := a.RevokeWith(t, numbered(6, critical(27, 2, 1, 5)), bob)
	for name, c := range map[string]struct{ file, started, replaced string }{
		"PEM and DER":       {foreign + der(plain), "alice", "alice"},
		"DER and PEM":       {der(plain) + foreign, "alice", "alice"},
		"text around":       {"0 Zürich\r\n" + a.Certificate + der(foreign) + "\n" + der(plain) + "\n# end", "alice", "alice"},
		"cut DER":           {foreign + der(plain)[:90], "error", "alice warning"},
		"unknown block":     {foreign + strings.ReplaceAll(plain, "X509 CRL", "PKCS7"), "error", "alice warning"},
		"no BEGIN line":     {foreign + plain[10:], "error", "alice warning"},
		"new key":           {a.Revoke(t) + rekeyed.Revoke(t, alice), "alice", "alice"},
		"new key, empty":    {rekeyed.RevokeWith(t, numbered(9)), "warning", "alice warning"},
		"other spelling":    {a.RevokeWith(t, respelled, alice), "alice", "alice"},
		"lone delta":        {delta, "error", "alice bob warning"},
		"delta and base":    {delta + good, "alice bob", "alice bob"},
		"delta, older base": {delta + a.RevokeWith(t, numbered(4)), "error", "alice bob warning"},
		"older":             {a.RevokeWith(t, numbered(4)), "", "alice warning"},
		"another CA":        {foreign, "warning", "alice warning"},
		"only CAs":          {a.RevokeWith(t, numbered(6, critical(28, 0x30, 3, 0x82, 1, 0xff))), "warning", "alice warning"},
		"unknown extension": {a.RevokeWith(t, numbered(6, critical(99, 5, 0))), "error", "alice warning"},
		"earlier date":      {a.RevokeWith(t, backdated), "", "alice warning"},
		"trailing NUL":      {good + "\x00", "alice", "alice"},
		"zeroed list":       {foreign + string(make([]byte, len(good))), "error", "alice warning"},
		"UTF-16":            {foreign + strings.Join(strings.Split(plain, ""), "\x00"), "error", "alice warning"},
		"HTML":              {foreign + "<html>Sorry</html>", "error", "alice warning"},
		"JSON":              {foreign + `{"errors":[]}`, "error", "alice warning"},
		"newer":             {a.RevokeWith(t, numbered(6), bob), "bob", "bob"},
	} {
		check := func(when string, s *Store, want string) {
			var got []string
			for _, p := range []certificatestest.Pair{alice, bob} {
				if s != nil && errors.Is(s.VerifyClient([]*x509.Certificate{p.Parse(t)}), ErrRevoked) {
					got = append(got, p.Parse(t).Subject.CommonName)
				}
			}
			if s == nil {
				got = append(got, "error")
			} else if len(s.State().Warnings) > 0 {
				got = append(got, "warning")
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s, %s: %q, want %q", name, when, got, want)
			}
		}
		file, options := certificatestest.File(t, t.TempDir(), "crl", good), Options{Uses: Uses{Server: true}}
		running := open(t, options, append(trusting(broker, a), "client.auth", "required", "crl.location", file))
		for range 2 {
			certificatestest.File(t, "", file, c.file)
			running.Refresh()
		}
		check("replaced", running, c.replaced)
		started, _ := Open(running.current.Load().cfg, options)
		check("started", started, c.started)
		certificatestest.File(t, "", file, a.RevokeWith(t, numbered(10), alice))
		running.Refresh()
		check("corrected", running, "alice")
	}
}

// Only the clients have the certificate of their CA. Its lists have no key id, like those of OpenSSL.
func TestListsOfAnIntermediateCA(t *testing.T) {
	root, until := certificatestest.New(t, "Root"), time.Now().AddDate(1, 0, 0)
	sub, rekeyed := root.Sub(t, "Sub", until), root.Sub(t, "Sub", until)
	alice := sub.Issue(t, "alice", nil)
	alice.Certificate += sub.Certificate
	file := certificatestest.File(t, t.TempDir(), "crl", sub.Revoke(t, alice))
	s := open(t, Options{}, append(trusting(root.Issue(t, "broker", nil, "h"), root), "client.auth", "required", "crl.location", file))
	_, refusal, _ := handshake(t, s.Server(), open(t, Options{}, trusting(alice, root)).Client("h"))
	if s.Refresh(); !errors.Is(refusal, ErrRevoked) || len(s.State().Warnings) > 0 {
		t.Errorf("%v, warnings %q", refusal, s.State().Warnings)
	}

	var all revocations
	for i, text := range []string{sub.Revoke(t, alice), rekeyed.Revoke(t)} {
		next, err := readRevocations(certificatestest.File(t, "", file, text))
		if err != nil {
			t.Fatal(err)
		}
		for _, lists := range next {
			lists[0].scope[0], lists[0].number = "", big.NewInt(int64(i))
		}
		if all, err = next.keeping(all, nil); err != nil || !all.has(alice.Parse(t)) {
			t.Errorf("list %d: revoked: %v, %v", i, all.has(alice.Parse(t)), err)
		}
	}
}
