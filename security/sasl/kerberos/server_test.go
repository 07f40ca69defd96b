package kerberos

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"kserver/security/sasl"
)

const service = "kafka/h@R"

// writeKeytab writes a keytab with the key that a password makes for a principal, and returns its path.
func writeKeytab(t testing.TB, path, principal, password string) string {
	t.Helper()
	name, realm, _ := strings.Cut(principal, "@")
	k := keytab.New()
	for _, kind := range []int32{etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.RC4_HMAC} {
		if err := k.AddEntry(name, realm, password, time.Unix(1, 0), 1, kind); err != nil {
			t.Fatal(err)
		}
	}
	b, err := k.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// kerberosClient is a client with a ticket from a KDC that has the keys of a keytab.
type kerberosClient struct {
	owner, shownAs string // the name in the ticket, and the one in the authenticator; "" is the same
	service        string
	keytab         string
	kind           int32 // of the ticket's key
	begins, ends   time.Duration
	clock          time.Duration // clock skew: how far the client is ahead
	flags          byte
	subkey         bool
	layer          byte
	wants          string // the user in the last message
	rotate         int    // bytes moved from the end of the last message to its front

	key types.EncryptionKey
}

func newKerberosClient(keytab string) *kerberosClient {
	return &kerberosClient{owner: "alice@R", service: service, keytab: keytab, kind: etypeID.AES256_CTS_HMAC_SHA1_96, ends: time.Hour, layer: noLayer}
}

// first is the client's first message.
func (c *kerberosClient) first(t testing.TB) []byte {
	t.Helper()
	principal := func(text string) (types.PrincipalName, string) { return types.ParseSPNString(text) }
	keys, err := keytab.Load(c.keytab)
	if err != nil {
		t.Fatal(err)
	}
	owner, realm := principal(c.owner)
	name, serviceRealm := principal(c.service)
	now := time.Now().UTC()
	ticket, key, err := messages.NewTicket(owner, realm, name, serviceRealm, types.NewKrbFlags(), keys, c.kind, 1, now, now.Add(c.begins), now.Add(c.ends), now.Add(c.ends))
	if err != nil {
		t.Fatal(err)
	}
	if c.shownAs != "" {
		owner, realm = principal(c.shownAs)
	}
	a, err := types.NewAuthenticator(realm, owner)
	if err != nil {
		t.Fatal(err)
	}
	a.CTime = a.CTime.Add(c.clock)
	a.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: append(make([]byte, 20), c.flags, 0, 0, 0)}
	if c.key = key; c.subkey {
		kind, err := crypto.GetEtype(etypeID.AES128_CTS_HMAC_SHA1_96)
		if err != nil {
			t.Fatal(err)
		}
		if a.SubKey, err = types.GenerateEncryptionKey(kind); err != nil {
			t.Fatal(err)
		}
		c.key = a.SubKey
	}
	req, err := messages.NewAPReq(ticket, key, a)
	if err != nil {
		t.Fatal(err)
	}
	body, err := req.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	message, err := asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, IsCompound: true, Bytes: slices.Concat(apReqStart, body)})
	if err != nil {
		t.Fatal(err)
	}
	return message
}

// last answers the server's offer.
func (c *kerberosClient) last(t testing.TB, offer []byte) []byte {
	t.Helper()
	var token gssapi.WrapToken
	if err := token.Unmarshal(offer, true); err != nil {
		t.Fatal(err)
	}
	if right, err := token.Verify(c.key, keyusage.GSSAPI_ACCEPTOR_SEAL); !right || !bytes.Equal(token.Payload, []byte{noLayer, 0, 0, 0}) {
		t.Fatalf("offered %v, signed rightly: %v, %v", token.Payload, right, err)
	}
	choice, err := gssapi.NewInitiatorWrapToken(append([]byte{c.layer, 0, 0, 0}, c.wants...), c.key)
	if err != nil {
		t.Fatal(err)
	}
	message, err := choice.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if body := message[gssapi.HdrLen:]; c.rotate > 0 {
		message[7] = byte(c.rotate)
		at := len(body) - c.rotate%len(body)
		copy(body, slices.Concat(body[at:], body[:at]))
	}
	return message
}

// login authenticates the client without mutual authentication.
func (c *kerberosClient) login(t testing.TB, cfg serverConfig) (*sasl.Identity, error) {
	t.Helper()
	e := newExchange(cfg)
	offer, who, err := e.Next(c.first(t))
	if err != nil || who != nil {
		return who, err
	}
	_, who, err = e.Next(c.last(t, offer))
	return who, err
}

func newServerConfig(t testing.TB, path string) serverConfig {
	t.Helper()
	k, err := openKeytab(writeKeytab(t, path, service, "s"), service, "")
	if err != nil {
		t.Fatal(err)
	}
	rules, err := sasl.ParseKerberosRules([]string{"DEFAULT"}, "R")
	if err != nil {
		t.Fatal(err)
	}
	return serverConfig{Keytab: k, Rules: rules, Replays: new(Replays)}
}

func TestGSSAPI(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keytab")
	cfg := newServerConfig(t, path)
	other := writeKeytab(t, filepath.Join(t.TempDir(), "other"), service, "other")
	elsewhere := writeKeytab(t, filepath.Join(t.TempDir(), "elsewhere"), "http/h@R", "s")
	for name, c := range map[string]struct {
		change func(*kerberosClient)
		want   string // in the reason of a refusal
	}{
		"plain":                 {func(*kerberosClient) {}, ""},
		"a key of its own":      {func(c *kerberosClient) { c.subkey = true }, ""},
		"its principal":         {func(c *kerberosClient) { c.wants = "alice@R" }, ""},
		"its user":              {func(c *kerberosClient) { c.wants = "alice" }, ""},
		"a moved end":           {func(c *kerberosClient) { c.rotate, c.wants = 40, "alice" }, ""},
		"somebody else":         {func(c *kerberosClient) { c.wants = "bob" }, `alice@R requested the different authorization id "bob"`},
		"another layer":         {func(c *kerberosClient) { c.layer = 2 }, "use SASL_SSL"},
		"another's ticket":      {func(c *kerberosClient) { c.shownAs = "bob@R" }, "bob@R presented the ticket of alice@R"},
		"another realm's":       {func(c *kerberosClient) { c.owner, c.shownAs = "alice@S", "alice@R" }, "alice@R presented the ticket of alice@S"},
		"a foreign realm":       {func(c *kerberosClient) { c.owner = "alice@S" }, "matches alice@S"},
		"an old ticket":         {func(c *kerberosClient) { c.ends = -time.Hour }, "has expired"},
		"an early ticket":       {func(c *kerberosClient) { c.begins = time.Hour }, "not valid yet"},
		"a clock that is ahead": {func(c *kerberosClient) { c.clock = 10 * time.Minute }, "the clock of alice@R differs from the broker's clock by 10m"},
		"a false ticket":        {func(c *kerberosClient) { c.keytab = other }, "cannot be decrypted"},
		"another service":       {func(c *kerberosClient) { c.keytab, c.service = elsewhere, "http/h@R" }, "is for http/h@R, not for kafka/h@R"},
		"an old kind of key":    {func(c *kerberosClient) { c.kind = etypeID.RC4_HMAC }, "only AES"},
	} {
		client := newKerberosClient(path)
		c.change(client)
		who, err := client.login(t, cfg)
		refusal, refused := errors.AsType[*sasl.Refusal](err)
		switch {
		case c.want == "" && (err != nil || who.User != "alice" || who.Expires.IsZero()):
			t.Errorf("%s: %+v, %v", name, who, err)
		case c.want != "" && (!refused || refusal.Public != "" || who != nil || !strings.Contains(refusal.Reason, c.want)):
			t.Errorf("%s: %+v, %v, want %s", name, who, err, c.want)
		}
	}
}

// TestServersProof checks that a client that requests mutual authentication gets the time of its
// authenticator back.
func TestServersProof(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keytab")
	cfg := newServerConfig(t, path)
	c := newKerberosClient(path)
	c.flags = gssapi.ContextFlagMutual
	e := newExchange(cfg)
	response, who, err := e.Next(c.first(t))
	if err != nil || who != nil {
		t.Fatal(who, err)
	}
	var token asn1.RawValue
	if _, err := asn1.Unmarshal(response, &token); err != nil {
		t.Fatal(err)
	}
	body, found := bytes.CutPrefix(token.Bytes, apRepStart)
	var reply messages.APRep
	if err := reply.Unmarshal(body); err != nil || !found {
		t.Fatal(found, err)
	}
	plain, err := crypto.DecryptEncPart(reply.EncPart, c.key, keyusage.AP_REP_ENCPART)
	if err != nil {
		t.Fatal(err)
	}
	var part messages.EncAPRepPart
	if err := part.Unmarshal(plain); err != nil || time.Since(part.CTime).Abs() > time.Minute {
		t.Fatalf("%+v, %v", part, err)
	}
	offer, _, err := e.Next(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, who, err := e.Next(c.last(t, offer)); err != nil || who.User != "alice" {
		t.Error(who, err)
	}
}

// TestReplays checks that replayed messages are rejected.
func TestReplays(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keytab")
	cfg := newServerConfig(t, path)
	c := newKerberosClient(path)
	first := c.first(t)
	if _, _, err := newExchange(cfg).Next(first); err != nil {
		t.Fatal(err)
	}
	if _, _, err := newExchange(cfg).Next(first); err == nil || !strings.Contains(err.Error(), "was already used") {
		t.Error(err)
	}
	var r Replays
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		after time.Duration
		text  string
		want  bool
	}{{0, "a", true}, {9 * time.Minute, "b", true}, {2 * time.Minute, "c", true}, {0, "b", false}, {0, "c", false}, {8 * time.Minute, "b", false}, {21 * time.Minute, "a", true}} {
		if now = now.Add(c.after); r.add([]byte(c.text), now) != c.want {
			t.Errorf("%s at %s is new: %v", c.text, now, !c.want)
		}
	}
}

// TestNewKeys checks that a keytab is reloaded when it changes, and that a damaged keytab is ignored.
func TestNewKeys(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keytab")
	cfg := newServerConfig(t, path)
	if err := os.WriteFile(path, []byte("\x05\x02\x00\x00\x00\x50secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := newKerberosClient(writeKeytab(t, path+"-old", service, "s")).login(t, cfg); err != nil {
		t.Error(err)
	}
	if _, err := newKerberosClient(writeKeytab(t, path+"-new", service, "new")).login(t, cfg); err == nil || !strings.Contains(err.Error(), "is not a keytab") || strings.Contains(err.Error(), "secret") {
		t.Error(err)
	}
	writeKeytab(t, path, service, "new")
	if _, err := newKerberosClient(path).login(t, cfg); err != nil {
		t.Error(err)
	}
	for principal, want := range map[string]string{"kafka/other@R": "has no key for kafka/other@R", "kafka/@R": "is not of the form"} {
		if _, err := openKeytab(path, principal, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", principal, err)
		}
	}
	if _, err := openKeytab(path+"-none", service, ""); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

func TestKeyVersions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keytab")
	cfg := newServerConfig(t, path)
	keys, _ := cfg.Keytab.read()
	other := writeKeytab(t, path+"-other", service, "other")
	for _, version := range []uint32{0, 7} { // tickets name version 1
		keys.Entries[0].KVNO, keys.Entries[1].KVNO = version, version
		if _, err := newKerberosClient(path).login(t, cfg); err != nil {
			t.Errorf("the right key as version %d: %v", version, err)
		}
		if who, err := newKerberosClient(other).login(t, cfg); who != nil || errors.Is(err, sasl.ErrUndecided) != (version == 0) {
			t.Errorf("a wrong key as version %d: %v, %v", version, who, err)
		}
		if _, _, err := anyVersion(keys).GetEncryptionKey(cfg.Keytab.name, "R", 1, etypeID.AES256_CTS_HMAC_SHA1_96); err != nil {
			t.Errorf("a client with version %d: %v", version, err)
		}
	}
	if _, err := cfg.Keytab.State(); !strings.Contains(fmt.Sprint(err), "needs key version 1") {
		t.Errorf("the state: %v", err)
	}
}

// Anyone with a ticket can encrypt any bytes as the authenticator, which changes to the ciphertext never reach.
func FuzzAuthenticator(f *testing.F) {
	path := filepath.Join(f.TempDir(), "keytab")
	cfg, c := newServerConfig(f, path), newKerberosClient(path)
	var req messages.APReq
	_, body, _ := bytes.Cut(c.first(f), apReqStart)
	if err := req.Unmarshal(body); err != nil {
		f.Fatal(err)
	}
	plain, err := crypto.DecryptEncPart(req.EncryptedAuthenticator, c.key, keyusage.AP_REQ_AUTHENTICATOR)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(plain, []byte("\x01\x00\x00\x00alice"))
	f.Fuzz(func(t *testing.T, authenticator, choice []byte) {
		req.EncryptedAuthenticator, _ = crypto.GetEncryptedData(authenticator, c.key, keyusage.AP_REQ_AUTHENTICATOR, 1)
		body, _ := req.Marshal()
		first, _ := asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, IsCompound: true, Bytes: slices.Concat(apReqStart, body)})
		token, _ := gssapi.NewInitiatorWrapToken(append([]byte{}, choice...), c.key)
		last, _ := token.Marshal()
		cfg.Replays = new(Replays)
		e := newExchange(cfg)
		_, who, err := e.Next(first)
		if err == nil {
			_, who, err = e.Next(last)
		}
		if (who == nil) == (err == nil) || who != nil && who.User != "alice" {
			t.Fatalf("%+v, %v", who, err)
		}
	})
}

func FuzzGSSAPI(f *testing.F) {
	path := filepath.Join(f.TempDir(), "keytab")
	cfg := newServerConfig(f, path)
	c := newKerberosClient(path)
	first := c.first(f)
	f.Add(first, []byte{}, 100, byte(1))
	f.Add([]byte("`\x10"+string(apReqStart)+"n\x00"), []byte("\x05\x04\x00\xff\x00\x0c\x00\x00"), 0, byte(0))
	f.Fuzz(func(t *testing.T, first, last []byte, at int, change byte) {
		if at >= 0 && at < len(first) {
			first = slices.Clone(first)
			first[at] ^= change
		}
		cfg.Replays = new(Replays)
		e := newExchange(cfg)
		_, who, err := e.Next(first)
		if err == nil {
			_, who, err = e.Next(last)
		}
		if _, refused := errors.AsType[*sasl.Refusal](err); who != nil || err != nil && !refused && !errors.Is(err, sasl.ErrUndecided) {
			t.Fatalf("%+v, %v", who, err)
		}
	})
}
