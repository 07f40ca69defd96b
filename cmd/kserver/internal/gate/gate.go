package gate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/login"
	"kserver/cluster/configs"
	"kserver/internal/loglimit"
	"kserver/protocol"
	"kserver/schema/catalog"
	"kserver/security/acl"
	"kserver/security/audit"
	"kserver/security/certificates"
	"kserver/security/sasl"
	"kserver/web"
)

// Config configures a Gate.
type Config struct {
	// Name is the service's listener name, for its certificates and in the audit log.
	Name string
	// Listeners names the listeners whose credentials are accepted.
	Listeners []string
	// Anonymous allows requests without credentials.
	Anonymous bool

	Broker *configs.Broker
	Logins *login.Logins
	// Certificates returns nil for a listener without TLS.
	Certificates func(listener string) *certificates.Store
	// ACLs returns nil while the ACLs are not loaded; only super users are then authorized.
	ACLs   func(apiKey int16) *acl.Set
	Audit  *audit.Log
	Logger *slog.Logger
}

// Gate authenticates, authorizes and audits the requests of one service.
type Gate struct {
	cfg Config
	// sasl are the listeners that take a password or a token, and mutual those that take the
	// principal from a client certificate.
	sasl, mutual []listener
	logins       *logins
	throttle     *throttle
	refusals     loglimit.Limiter[string] // by scheme
}

// listener is a Kafka listener whose credentials the Gate accepts.
type listener struct {
	configs.Security
	name  string
	store *certificates.Store // nil without TLS
}

// New returns the Gate of a service.
func New(cfg Config) *Gate {
	g := &Gate{cfg: cfg, logins: newLogins(), throttle: newThrottle(cfg.Broker.Network.FailedLoginDelay)}
	for _, name := range cfg.Listeners {
		l := listener{cfg.Broker.Network.Security[name], name, cfg.Certificates(name)}
		if l.SASL != nil {
			g.sasl = append(g.sasl, l)
		} else if l.ClientAuth() != "none" {
			g.mutual = append(g.mutual, l)
		}
	}
	return g
}

// TLS returns the configuration of the service's https:// listeners, or nil if there are none. It asks
// for a client certificate if a listener takes one.
func (g *Gate) TLS() *tls.Config {
	store := g.cfg.Certificates(g.cfg.Name)
	if store == nil {
		return nil
	}
	config := store.Server()
	if g.cfg.Broker.Network.Security[g.cfg.Name].ClientAuth() != "none" ||
		len(g.mutual) == 0 && !slices.ContainsFunc(g.sasl, listener.needsCertificate) {
		return config
	}
	// Listeners can have different trust stores, so the handshake only asks for a certificate, and
	// proves that the client has its key. Login verifies the certificate.
	current := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := current(hello)
		if err != nil {
			return nil, err
		}
		c = c.Clone()
		c.ClientAuth, c.ClientCAs, c.VerifyPeerCertificate = tls.RequestClientCert, nil, limitURIs
		return c, nil
	}
	return config
}

// maxURIs limits the URI names in a client's certificates. A parsed one takes up to 80 times its size, and the
// connection keeps it without a login.
const maxURIs = 100

func limitURIs(chain [][]byte, _ [][]*x509.Certificate) error {
	uris := 0
	for _, raw := range chain {
		certificate, err := x509.ParseCertificate(raw)
		if err != nil {
			return err
		}
		if uris += len(certificate.URIs); uris > maxURIs {
			return fmt.Errorf("the client's certificates have more than %d URI names", maxURIs)
		}
	}
	return nil
}

// LoginRequired implements web.Access.
func (g *Gate) LoginRequired() bool { return !g.cfg.Anonymous }

// Login implements web.Access.
func (g *Gate) Login(ctx context.Context, r *http.Request) (web.Caller, error) {
	return g.Verify(ctx, r, web.HeaderCredentials(r))
}

// Verify is like Login, with credentials from elsewhere than the header, such as a form.
func (g *Gate) Verify(ctx context.Context, r *http.Request, credentials web.Credentials) (web.Caller, error) {
	p := proof{from: web.Address(r)}
	if len(g.sasl) > 0 {
		p.Credentials = credentials
	}
	if r.TLS != nil {
		p.chain = r.TLS.PeerCertificates
	}
	who, err := g.anonymous()
	if p.Credentials != (web.Credentials{}) || len(p.chain) > 0 {
		who, err = g.login(ctx, p)
	}
	if err != nil {
		return web.Caller{}, err
	}
	return web.Caller{Principal: who.principal, Groups: who.groups, Address: p.from, Mechanism: who.mechanism}, nil
}

// login returns a remembered login, or else checks the proof.
func (g *Gate) login(ctx context.Context, p proof) (*identity, error) {
	key := g.logins.key(p)
	if who := g.logins.find(key); who != nil {
		return who, nil
	}
	var who *identity
	err := g.throttle.do(ctx, p.from, func() (err error) {
		if who = g.logins.find(key); who != nil { // a concurrent request had the same credentials
			return nil
		}
		who, err = g.identify(p)
		if errors.Is(err, login.ErrUndecided) {
			return web.ErrBusy
		}
		g.cfg.Logins.Count(err == nil)
		e := g.event(audit.Login, web.Caller{Principal: protocol.Anonymous.String(), Address: p.from}, "")
		if err != nil {
			e.Mechanism, e.Result = p.scheme(), protocol.SASLAuthenticationFailed.String()
			g.cfg.Audit.Record(e)
			if suppressed, ok := g.refusals.AllowCounted(p.scheme(), time.Now()); ok {
				g.cfg.Logger.Warn("HTTP login refused", "listener", g.cfg.Name, "address", p.from,
					"err", clip(err.Error()), "suppressed", suppressed)
			}
			return fmt.Errorf("%w: the %s is not accepted%s", web.ErrUnauthenticated, p.describe(), publicReason(err))
		}
		e.Principal, e.Groups, e.Mechanism = who.principal, audit.JSON(who.groups.JSON()), who.mechanism
		g.cfg.Audit.Record(e)
		if who.created = time.Now(); p.size() <= maxProofBytes {
			g.logins.add(key, who)
		}
		return nil
	})
	if errors.Is(err, web.ErrBusy) {
		// This too may be a guess: the wait has shown that the password is not a remembered one.
		e := g.event(audit.Login, web.Caller{Principal: protocol.Anonymous.String(), Address: p.from}, "")
		e.Mechanism, e.Result = p.scheme(), protocol.RequestTimedOut.String()
		g.cfg.Audit.Record(e)
	}
	return who, err
}

// publicReason returns what the client may learn of why its token was refused, after a colon, or "".
func publicReason(err error) string {
	if refusal, ok := errors.AsType[*sasl.Refusal](err); ok {
		if reason := sasl.DescribeTokenError([]byte(refusal.Public)); reason != "" {
			return ": " + reason
		}
	}
	return ""
}

// Allowed implements web.Access.
func (g *Gate) Allowed(c web.Caller, op acl.Operation, kind acl.Resource, name string) bool {
	authorizer := g.cfg.Broker.Authorizer
	if authorizer == nil {
		return true
	}
	requester := acl.Requester{Groups: c.Groups, Host: c.Address}
	requester.Type, requester.Name, _ = strings.Cut(c.Principal, ":")
	return authorizer.Permitted(g.cfg.ACLs(kmsg.Metadata.Int16()), &requester, kind, name).Has(op)
}

// Origin implements console.Gate.
func (g *Gate) Origin(c web.Caller) netip.Addr {
	if acls := g.cfg.ACLs(kmsg.Metadata.Int16()); g.cfg.Broker.Authorizer == nil || acls != nil && !acls.NamesHosts() {
		return netip.Addr{}
	}
	return c.Address
}

// Authorize implements web.Access.
func (g *Gate) Authorize(c web.Caller, request string, op acl.Operation, kind acl.Resource, name string) bool {
	if g.Allowed(c, op, kind, name) {
		return true
	}
	e := g.event(audit.Refusal, c, request)
	e.Operation, e.Resource, e.Result = op.String(), kind.String()+" "+clip(name), protocol.TopicAuthorizationFailed.String()
	if kind == acl.Cluster {
		e.Result = protocol.ClusterAuthorizationFailed.String()
	}
	g.cfg.Audit.Record(e)
	return false
}

// Refused audits a request that the cluster denied with err.
func (g *Gate) Refused(c web.Caller, request string, err error) {
	e := g.event(audit.Refusal, c, request)
	e.Result = result(err)
	g.cfg.Audit.Record(e)
}

// Changed implements web.Access.
func (g *Gate) Changed(c web.Caller, request, subject string, err error) {
	e := g.event(audit.Change, c, request)
	e.Resource, e.Result = clip(subject), result(err)
	g.cfg.Audit.Record(e)
}

func (g *Gate) event(kind string, c web.Caller, request string) audit.Event {
	return audit.Event{
		Event: kind, Principal: c.Principal, Groups: audit.JSON(c.Groups.ShortJSON()), Address: c.Address.String(), Listener: g.cfg.Name,
		Request: request, Result: result(nil),
	}
}

// result names the outcome of a request: by Kafka's error code, or by the registry's error_code.
func result(err error) string {
	if err == nil {
		return protocol.None.String()
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Message
	}
	if e, ok := errors.AsType[*catalog.Error](err); ok {
		return strconv.Itoa(e.Code)
	}
	return protocol.UnknownServerError.String()
}

// clip truncates text from a client, because the audit log keeps recent events in memory.
func clip(name string) string { return fmt.Sprintf("%.1000s", name) }
