package gate

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"kserver/cluster/api/login"
	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/certificates"
	"kserver/web"
)

// proof is what a request offers to identify its sender.
type proof struct {
	web.Credentials
	chain []*x509.Certificate // the client has the key of the first; the chain may not be verified yet
	from  netip.Addr
}

// size returns the bytes that an identity keeps to check the proof again.
func (p proof) size() int {
	size := len(p.Token)
	for _, c := range p.chain {
		size += len(c.Raw)
	}
	return size
}

// scheme names the kind of proof in the audit log.
func (p proof) scheme() string {
	switch {
	case p.Token != "":
		return "Bearer"
	case p.Credentials != web.Credentials{}:
		return "Basic"
	}
	return "SSL"
}

// describe names the kind of proof for the client.
func (p proof) describe() string {
	return map[string]string{"Bearer": "token", "Basic": "user name or password", "SSL": "client certificate"}[p.scheme()]
}

// identity is a successful login.
type identity struct {
	principal, mechanism string
	groups               *acl.Groups
	// current is checked for every request, and recheck, which verifies signatures, once in
	// recheckInterval. Either may be nil.
	current, recheck func() bool

	created   time.Time
	rechecked atomic.Int64 // time of the last recheck, in nanoseconds since created
}

var (
	anonymous        = &identity{principal: protocol.Anonymous.String()}
	errNoCredentials = fmt.Errorf("%w: send a password, a token or a client certificate, as for the broker", web.ErrUnauthenticated)
)

func (g *Gate) anonymous() (*identity, error) {
	if g.cfg.Anonymous {
		return anonymous, nil
	}
	return nil, errNoCredentials
}

// identify asks the listeners, first about the password or token and then about the certificate.
// Credentials that no listener could check are ignored: they may be meant for a proxy. Credentials
// that were checked and refused never fall back to a weaker identity.
func (g *Gate) identify(p proof) (*identity, error) {
	var refusals []error
	if p.Credentials != (web.Credentials{}) {
		for _, l := range g.sasl {
			who, err := l.bySASL(g.cfg.Logins, p)
			if err == nil {
				return who, nil
			}
			if !errors.Is(err, login.ErrNoMechanism) {
				refusals = append(refusals, fmt.Errorf("listener %s: %w", l.name, err))
			}
		}
	}
	if len(refusals) == 0 && len(p.chain) > 0 {
		for _, l := range g.mutual {
			who, err := l.byCertificate(p.chain)
			if err == nil {
				return who, nil
			}
			refusals = append(refusals, fmt.Errorf("listener %s: %w", l.name, err))
		}
	}
	switch {
	case len(refusals) > 0:
		return nil, errors.Join(refusals...)
	case !g.cfg.Anonymous:
		return nil, errors.New("no listener takes this kind of credentials")
	}
	return &identity{principal: anonymous.principal}, nil
}

func (l listener) needsCertificate() bool { return l.ClientAuth() == "required" }

func (l listener) bySASL(logins *login.Logins, p proof) (*identity, error) {
	chain, token := p.chain, p.Token // the identity must not keep the password
	checkChain := func() error {
		if l.needsCertificate() {
			return l.store.VerifyClient(chain)
		}
		return nil
	}
	if err := checkChain(); err != nil {
		return nil, err
	}
	var v login.Verified
	var err error
	if token != "" {
		v, err = logins.VerifyToken(l.name, token)
	} else {
		v, err = logins.VerifyPassword(l.name, p.User, p.Password)
	}
	if err != nil {
		return nil, err
	}
	who := &identity{principal: protocol.UserType + ":" + v.User, groups: v.Groups, mechanism: v.Mechanism, current: v.Current}
	who.recheck = func() bool {
		if token != "" {
			if _, err := logins.VerifyToken(l.name, token); err != nil {
				return false
			}
		}
		return checkChain() == nil
	}
	return who, nil
}

func (l listener) byCertificate(chain []*x509.Certificate) (*identity, error) {
	if err := l.store.VerifyClient(chain); err != nil {
		return nil, err
	}
	name := certificates.Name(chain[0].RawSubject)
	user, ok := l.TLS.Users.User(name)
	if !ok {
		return nil, fmt.Errorf("no rule of ssl.principal.mapping.rules matches %s", name)
	}
	return &identity{
		principal: protocol.UserType + ":" + user, mechanism: "SSL", recheck: func() bool { return l.store.VerifyClient(chain) == nil },
	}, nil
}
