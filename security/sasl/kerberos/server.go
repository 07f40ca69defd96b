package kerberos

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"kserver/security/sasl"
)

// serverConfig configures the server side of GSSAPI.
type serverConfig struct {
	Keytab *Keytab
	Rules  sasl.KerberosRules
	// NoRealm says why the default realm that Rules need is unknown, or is nil.
	NoRealm error
	// Replays is the replay cache, shared by all listeners of a node.
	Replays *Replays
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
}

// clockSkew is how far the clocks of clients and servers may be apart, as in Java.
const clockSkew = 5 * time.Minute

// gssapiServer is the server's side of GSSAPI with Kerberos (RFC 4752, with the messages of RFC 4121 and RFC 4120):
//
//	client: a ticket, and an authenticator that only the ticket's owner can make (AP-REQ)
//	server: a proof that it could read them (AP-REP), if the client asks for one. The client then sends an empty message
//	server: the security layers on offer (none). This message and the next are signed
//	client: the chosen layer and the authorization id
type gssapiServer struct {
	cfg serverConfig
	// next processes the client's next message.
	next    func(message []byte) ([]byte, *sasl.Identity, error)
	expires time.Time // when the ticket stops being accepted

	principal string // the client's principal, such as alice@EXAMPLE.ORG
	user      string // principal after the mapping rules
	key       types.EncryptionKey
	sequence  int64
}

// newExchange begins a login by GSSAPI.
func newExchange(cfg serverConfig) sasl.Exchange {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	s := &gssapiServer{cfg: cfg}
	s.next = s.accept
	return s
}

// Next implements sasl.Exchange.
func (s *gssapiServer) Next(message []byte) (response []byte, identity *sasl.Identity, err error) {
	defer func() {
		// The Kerberos library panics on some truncated messages.
		if wrong := recover(); wrong != nil {
			response, identity, err = nil, nil, sasl.Refuse("the message cannot be read: %v", wrong)
		}
	}()
	return s.next(message)
}

// Tokens of the Kerberos mechanism begin with its object identifier and their kind.
var (
	apReqStart = []byte("\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00")
	apRepStart = []byte("\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x02\x00")
)

// accept processes the client's ticket and authenticator.
func (s *gssapiServer) accept(message []byte) ([]byte, *sasl.Identity, error) {
	var token asn1.RawValue
	rest, err := asn1.Unmarshal(message, &token)
	body, isRequest := bytes.CutPrefix(token.Bytes, apReqStart)
	if err != nil || len(rest) > 0 || token.Class != asn1.ClassApplication || token.Tag != 0 || !isRequest {
		return nil, nil, sasl.Refuse("the first message is not a Kerberos AP-REQ")
	}
	var req messages.APReq
	if err := req.Unmarshal(body); err != nil {
		return nil, nil, sasl.Refuse("the first message cannot be read: %v", err)
	}
	if err := s.verify(&req); err != nil {
		return nil, nil, err
	}
	a := req.Authenticator
	if s.key = req.Ticket.DecryptedEncPart.Key; len(a.SubKey.KeyValue) > 0 {
		s.key = a.SubKey
	}
	if !slices.Contains(aesTypes, s.key.KeyType) {
		return nil, nil, sasl.Refuse("the session of %s has a key of type %d: only AES is supported", s.principal, s.key.KeyType)
	}
	s.sequence = a.SeqNumber
	// The checksum holds the length of the channel binding, the binding, and the flags: 4, 16 and 4
	// bytes, little-endian.
	if a.Cksum.CksumType != chksumtype.GSSAPI || len(a.Cksum.Checksum) < 24 {
		return nil, nil, sasl.Refuse("the authenticator of %s has no GSSAPI flags", s.principal)
	}
	if a.Cksum.Checksum[20]&gssapi.ContextFlagMutual == 0 {
		return s.offer(nil)
	}
	s.next = s.offer
	response, err := proof(&req, s.sequence)
	return response, nil, err
}

// verify decrypts a ticket and its authenticator, and identifies the client. It uses the name in the
// ticket, which the KDC wrote and the client cannot change.
func (s *gssapiServer) verify(req *messages.APReq) error {
	ticket, now := &req.Ticket, s.cfg.Now()
	if ticket.Realm != s.cfg.Keytab.realm || !ticket.SName.Equal(s.cfg.Keytab.name) {
		return sasl.Refuse("the ticket is for %s@%s, not for %s", ticket.SName.PrincipalNameString(), ticket.Realm, s.cfg.Keytab.Principal())
	}
	if err := s.cfg.Keytab.decrypt(ticket); err != nil {
		return err
	}
	if err := req.DecryptAuthenticator(ticket.DecryptedEncPart.Key); err != nil {
		return sasl.Refuse("%v", err)
	}
	t, a := &ticket.DecryptedEncPart, &req.Authenticator
	s.expires = t.EndTime.Add(clockSkew)
	s.principal = t.CName.PrincipalNameString() + "@" + t.CRealm
	made := a.CTime.Add(time.Duration(a.Cusec) * time.Microsecond)
	switch {
	case !a.CName.Equal(t.CName) || a.CRealm != t.CRealm:
		return sasl.Refuse("%s presented the ticket of %s", a.CName.PrincipalNameString()+"@"+a.CRealm, s.principal)
	case t.StartTime.Sub(now) > clockSkew || types.IsFlagSet(&t.Flags, flags.Invalid):
		return sasl.Refuse("the ticket of %s is not valid yet", s.principal)
	case now.Sub(t.EndTime) > clockSkew:
		return sasl.Refuse("the ticket of %s has expired", s.principal)
	case made.Sub(now).Abs() > clockSkew:
		return sasl.Refuse("the clock of %s differs from the broker's clock by %v", s.principal, made.Sub(now).Abs().Round(time.Second))
	case !s.cfg.Replays.add(req.EncryptedAuthenticator.Cipher, now):
		return sasl.Refuse("the authenticator of %s was already used: possible replay attack", s.principal)
	}
	var err error
	if s.user, err = s.cfg.Rules.User(t.CName.NameString, t.CRealm); err != nil && s.cfg.NoRealm != nil {
		return fmt.Errorf("%w: %w", sasl.ErrUndecided, s.cfg.NoRealm)
	} else if err != nil {
		return sasl.Refuse("%v", err)
	}
	return nil
}

// apRepPart and apRep are the messages of RFC 4120, section 5.5.2.
type (
	apRepPart struct {
		CTime    time.Time `asn1:"generalized,explicit,tag:0"`
		Cusec    int       `asn1:"explicit,tag:1"`
		Sequence int64     `asn1:"optional,explicit,tag:3"`
	}
	apRep struct {
		Version int                 `asn1:"explicit,tag:0"`
		Type    int                 `asn1:"explicit,tag:1"`
		Part    types.EncryptedData `asn1:"explicit,tag:2"`
	}
)

// proof builds the AP-REP, which echoes the authenticator's time to prove that the server decrypted
// it.
func proof(req *messages.APReq, sequence int64) ([]byte, error) {
	part, err := application(asnAppTag.EncAPRepPart, apRepPart{req.Authenticator.CTime.UTC(), req.Authenticator.Cusec, sequence})
	if err != nil {
		return nil, err
	}
	sealed, err := crypto.GetEncryptedData(part, req.Ticket.DecryptedEncPart.Key, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	reply, err := application(asnAppTag.APREP, apRep{5, msgtype.KRB_AP_REP, sealed})
	if err != nil {
		return nil, err
	}
	return asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, IsCompound: true, Bytes: slices.Concat(apRepStart, reply)})
}

func application(tag int, value any) ([]byte, error) {
	return asn1.MarshalWithParams(value, fmt.Sprintf("application,explicit,tag:%d", tag))
}

// noLayer is the only security layer offered; connections are protected by TLS instead.
const noLayer = 1

// offer sends the supported security layers and the maximum message size, which is unused without a
// layer.
func (s *gssapiServer) offer(message []byte) ([]byte, *sasl.Identity, error) {
	if len(message) > 0 {
		return nil, nil, sasl.Refuse("%s sent data where an empty message was expected", s.principal)
	}
	s.next = s.choose
	t := gssapi.WrapToken{Flags: fromAcceptor, SndSeqNum: uint64(s.sequence), Payload: []byte{noLayer, 0, 0, 0}}
	if err := t.SetCheckSum(s.key, keyusage.GSSAPI_ACCEPTOR_SEAL); err != nil {
		return nil, nil, err
	}
	t.EC = uint16(len(t.CheckSum))
	response, err := t.Marshal()
	return response, nil, err
}

// choose processes the security layer and the authorization id that the client requests.
func (s *gssapiServer) choose(message []byte) ([]byte, *sasl.Identity, error) {
	choice, err := unwrap(message, s.key)
	switch {
	case err != nil:
		return nil, nil, sasl.Refuse("the last message of %s is invalid: %v", s.principal, err)
	case len(choice) < 4 || choice[0] != noLayer:
		return nil, nil, sasl.Refuse("%s requested a Kerberos security layer, which is not supported: use SASL_SSL", s.principal)
	}
	if wanted := string(choice[4:]); wanted != "" && wanted != s.principal && wanted != s.user {
		return nil, nil, sasl.Refuse("%s requested the different authorization id %q", s.principal, wanted)
	}
	return nil, &sasl.Identity{User: s.user, Expires: s.expires}, nil
}

// Flags of a wrapped message (RFC 4121, section 4.2.2).
const (
	fromAcceptor = 1
	encrypted    = 2
)

// unwrap verifies a message that the client has signed, and returns its payload.
func unwrap(message []byte, key types.EncryptionKey) ([]byte, error) {
	var t gssapi.WrapToken
	if err := t.Unmarshal(message, false); err != nil {
		return nil, err
	}
	if t.Flags&encrypted != 0 {
		return nil, errors.New("it is encrypted, but must only be signed")
	}
	// Some clients rotate the message; RRC is the number of bytes.
	if body := message[gssapi.HdrLen:]; t.RRC > 0 && len(body) > 0 {
		by := int(t.RRC) % len(body)
		body = slices.Concat(body[by:], body[:by])
		t.Payload, t.CheckSum = body[:len(body)-int(t.EC)], body[len(body)-int(t.EC):]
	}
	if right, _ := t.Verify(key, keyusage.GSSAPI_INITIATOR_SEAL); !right {
		return nil, errors.New("its signature is wrong")
	}
	return t.Payload, nil
}
