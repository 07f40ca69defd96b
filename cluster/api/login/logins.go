package login

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol/operations"
	"kserver/security/acl"
	"kserver/security/sasl"
)

// Config configures Logins.
type Config struct {
	// Security holds the security settings by listener name.
	Security map[string]configs.Security
	// Image returns the metadata, which holds the SCRAM credentials.
	Image func() *metadata.MetadataImage
	// Current reports whether Image has caught up with the cluster. If it is nil, Image always has.
	Current func() bool
	// PreferOwn reports whether the SCRAM password in the node's configuration overrides the same
	// user's credential in Image. If it is nil, the password never overrides the credential.
	PreferOwn func() bool
	// InitialUsers returns the credentials that are valid while Image is empty. It may be nil.
	InitialUsers func() []metadata.ScramCredential
	// SuperUsers and NodePrincipals, which may be nil, have the names that a token may be unable to take: see reservedNames.
	SuperUsers     []acl.Principal
	NodePrincipals func() []string
	// TokenSecret signs delegation tokens; "" disables them.
	TokenSecret string
	// Kerberos opens the server side of GSSAPI. It is required if a listener offers that.
	Kerberos func(*configs.Kerberos) (Acceptor, error)
	// Logger defaults to discarding all output.
	Logger *slog.Logger
	// Now defaults to time.Now.
	Now func() time.Time
}

// Acceptor is the server side of a mechanism, such as kerberos.Acceptor.
type Acceptor interface {
	Begin() sasl.Exchange
	// State reports whether any login can succeed, and what the mechanism lacks.
	State() (usable bool, err error)
}

// Logins holds the SASL mechanisms of each listener of a node.
type Logins struct {
	now        func() time.Time
	image      func() *metadata.MetadataImage
	current    func() bool
	preferOwn  func() bool
	superUsers []acl.Principal
	tokens     tokens
	listeners  map[string]*listener
	keys       []*sasl.Keys
	removal    atomic.Pointer[Removal] // the latest, or nil

	first, renewed, refused atomic.Int64
}

// Counts returns the number of logins by result: "new" (first on a connection), "renewed"
// (re-authentication) and "refused".
func (l *Logins) Counts() map[string]int64 {
	return map[string]int64{"new": l.first.Load(), "renewed": l.renewed.Load(), "refused": l.refused.Load()}
}

type listener struct {
	names           []string // of the mechanisms
	mechanisms      []mechanism
	maxMessageBytes int
}

type mechanism struct {
	name         string
	maxSession   time.Duration
	begin        func() sasl.Exchange
	users        sasl.Credentials       // for SCRAM
	isConfigured func(user string) bool // for SCRAM; see credentials.isConfigured
	// state is like sasl.Keys.State. It is nil for a mechanism that needs nothing from outside.
	state func() (usable bool, err error)
}

// New sets up the mechanisms of all listeners. It fails if a keytab, a certificate or a related
// setting cannot be used. Call Close to stop the background work.
func New(cfg Config) (*Logins, error) {
	l := &Logins{now: cfg.Now, image: cfg.Image, current: cfg.Current, preferOwn: cfg.PreferOwn, listeners: make(map[string]*listener)}
	l.superUsers, l.tokens.secret = cfg.SuperUsers, cfg.TokenSecret
	if l.now == nil {
		l.now = time.Now
	}
	if l.current == nil {
		l.current = func() bool { return true }
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	for name, s := range cfg.Security {
		if s.SASL == nil {
			continue
		}
		out := &listener{maxMessageBytes: s.SASL.MaxMessageBytes}
		for _, m := range s.SASL.Mechanisms {
			next, err := l.newMechanism(m, cfg)
			if err != nil {
				l.Close()
				return nil, fmt.Errorf("%s on listener %s: %w", m.Name, name, err)
			}
			out.names = append(out.names, m.Name)
			out.mechanisms = append(out.mechanisms, next)
		}
		l.listeners[name] = out
	}
	return l, nil
}

func (l *Logins) newMechanism(m configs.Mechanism, cfg Config) (out mechanism, err error) {
	out = mechanism{name: m.Name, maxSession: m.MaxSession}
	switch scram, isScram := sasl.ScramByName(m.Name); {
	case isScram:
		c := newCredentials(scram, m.Own, l)
		c.initial = cfg.InitialUsers
		out.users, out.begin = c, func() sasl.Exchange { return sasl.NewScram(scram, c) }
		out.isConfigured = func(user string) bool { return c.isConfigured(scram, user) }
	case m.Kerberos != nil:
		acceptor, err := cfg.Kerberos(m.Kerberos)
		if err != nil {
			return out, err
		}
		out.begin, out.state = acceptor.Begin, acceptor.State
	case m.OAuth != nil:
		err = l.setUpOAuth(&out, m.OAuth, &cfg)
	default:
		passwords := sasl.NewPasswords(m.Passwords)
		out.begin = func() sasl.Exchange { return sasl.NewPlain(passwords) }
	}
	return out, err
}

func (l *Logins) setUpOAuth(m *mechanism, o *configs.OAuth, cfg *Config) error {
	tokens := o.OAuthConfig
	tokens.Now = l.now
	verifier := sasl.NewUnsecuredVerifier(tokens)
	if from := o.Keys; from.URL != "" {
		if err := sasl.CheckProviderTLS(from.TLS); err != nil {
			return err
		}
		from.Logger = cfg.Logger
		keys := sasl.ReadKeys(from)
		l.keys = append(l.keys, keys)
		verifier, m.state = sasl.NewVerifier(tokens, keys), keys.State
	}
	m.begin = func() sasl.Exchange { return sasl.NewOAuth(reservedNames{verifier, l, cfg}) }
	return nil
}

// AwaitKeys waits for the first attempt to load the OAuth signing keys, or until ctx ends.
func (l *Logins) AwaitKeys(ctx context.Context) {
	for _, k := range l.keys {
		select {
		case <-k.Tried():
		case <-ctx.Done():
		}
	}
}

// Report describes what the mechanisms lack. It does not block.
func (l *Logins) Report() (r operations.Logins) {
	for _, name := range slices.Sorted(maps.Keys(l.listeners)) {
		for _, m := range l.listeners[name].mechanisms {
			if m.state == nil {
				continue
			}
			if usable, err := m.state(); !usable {
				r.Outages = append(r.Outages, fmt.Sprintf("listener %s cannot check logins with %s: %v", name, m.name, err))
			} else if err != nil {
				r.Warnings = append(r.Warnings, fmt.Sprintf("listener %s may be unable to check logins with %s: %v", name, m.name, err))
			}
		}
	}
	return r
}

// Close stops refreshing the OAuth signing keys.
func (l *Logins) Close() {
	for _, k := range l.keys {
		k.Close()
	}
}

// Session returns the session for a new connection. It returns nil if the listener has no SASL or l is nil.
func (l *Logins) Session(listener string) *Session {
	if l == nil {
		return nil
	}
	if at := l.listeners[listener]; at != nil {
		return &Session{logins: l, listener: at, now: l.now}
	}
	return nil
}

// find returns a mechanism of the listener.
func (l *listener) find(name string) (*mechanism, bool) {
	i := slices.Index(l.names, name)
	if i < 0 {
		return nil, false
	}
	return &l.mechanisms[i], true
}
