package certificates

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"testing"
	"time"

	"kserver/security/certificates/certificatestest"
)

func TestRevocation(t *testing.T) {
	a, namesake, dir := certificatestest.New(t, "Ours"), certificatestest.New(t, "Ours"), t.TempDir()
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
	for i, text := range []string{namesake.Revoke(t, bob) + list, string(block.Bytes), "", "text", a.Revoke(t) + list[:len(list)/2]} {
		replace(text)
		_, refusal, _ := handshake(t, listener, client)
		for _, err := range []error{refusal, server.CheckRevoked(&before), server.VerifyClient(before.PeerCertificates)} {
			if !errors.Is(err, ErrRevoked) {
				t.Errorf("file %d: %v", i, err)
			}
		}
		if damaged := i >= 2; reloads != min(i+1, 2) || damaged != (len(server.Warnings()) == 1) || server.Lockout() != nil {
			t.Errorf("file %d: %d reloads, warnings %q, lockout %v", i, reloads, server.Warnings(), server.Lockout())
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
	if late := server.revoked.Load().outdated(time.Now().Add(2 * time.Hour)); len(late) != 1 {
		t.Errorf("outdated: %q", late)
	}
}
