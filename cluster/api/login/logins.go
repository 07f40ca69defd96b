package login

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/security/sasl"
)

// Config configures Logins.
type Config struct {
	// Security holds the security settings by listener name.
	Security map[string]configs.Security
	// Image returns the metadata, which holds the SCRAM credentials.
	Image func() *metadata.MetadataImage
	// PreferOwn reports whether the SCRAM password in the node's configuration overrides the same
	// user's credential in Image. If it is nil, the password never overrides the credential.
	PreferOwn func() bool
	// InitialUsers returns the credentials that are valid while Image is empty. It may be nil.
	InitialUsers func() []metadata.ScramCredential
	// TokenSecret signs delegation tokens; "" disables them.
	TokenSecret string
	// Logger defaults to discarding all output.
	Logger *slog.Logger
	// Now defaults to time.Now.
	Now func() time.Time
}

// Logins holds the SASL mechanisms of each listener of a node.
type Logins struct {
	now       func() time.Time
	image     func() *metadata.MetadataImage
	preferOwn func() bool
	tokens    tokens
	listeners map[string]*listener
	keys      []*sasl.Keys
	replays   sasl.Replays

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
	name       string
	maxSession time.Duration
	begin      func() sasl.Exchange
	users      sasl.Credentials // for SCRAM
}

// New sets up the mechanisms of all listeners. It fails if a keytab, a certificate or a related
// setting cannot be used. Call Close to stop the background work.
func New(cfg Config) (*Logins, error) {
	l := &Logins{now: cfg.Now, image: cfg.Image, preferOwn: cfg.PreferOwn, listeners: make(map[string]*listener)}
	l.tokens.secret = cfg.TokenSecret
	if l.now == nil {
		l.now = time.Now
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
	if scram, ok := sasl.ScramByName(m.Name); ok {
		c := newCredentials(scram, m.Own, l)
		c.initial = cfg.InitialUsers
		out.users, out.begin = c, func() sasl.Exchange { return sasl.NewScram(scram, c) }
		return out, nil
	}
	out.begin, err = l.exchangeFactory(m, cfg)
	return out, err
}

// exchangeFactory returns a function that starts a SASL exchange for a mechanism other than SCRAM.
func (l *Logins) exchangeFactory(m configs.Mechanism, cfg Config) (func() sasl.Exchange, error) {
	if m.Kerberos != nil {
		return l.kerberos(m.Kerberos)
	}
	if m.OAuth == nil {
		passwords := sasl.NewPasswords(m.Passwords)
		return func() sasl.Exchange { return sasl.NewPlain(passwords) }, nil
	}
	tokens := m.OAuth.OAuthConfig
	tokens.Now = l.now
	verifier := sasl.NewUnsecuredVerifier(tokens)
	if from := m.OAuth.Keys; from.URL != "" {
		if err := sasl.CheckProviderTLS(from.TLS); err != nil {
			return nil, err
		}
		from.Logger = cfg.Logger
		keys := sasl.ReadKeys(from)
		l.keys = append(l.keys, keys)
		verifier = sasl.NewVerifier(tokens, keys)
	}
	return func() sasl.Exchange { return sasl.NewOAuth(verifier) }, nil
}

// kerberos is like exchangeFactory, for GSSAPI. It opens the keytab of the node's principal.
func (l *Logins) kerberos(k *configs.Kerberos) (func() sasl.Exchange, error) {
	if k.Conf != "" {
		if _, err := os.Stat(k.Conf); err != nil {
			return nil, fmt.Errorf("%s: %w", sasl.Krb5ConfKey, err)
		}
	}
	keytab, err := sasl.OpenKeytab(k.Keytab, k.Principal, k.Conf)
	if err != nil {
		return nil, err
	}
	rules, err := sasl.ParseKerberosRules(k.Rules, sasl.DefaultRealm(k.Conf))
	if err != nil {
		return nil, err
	}
	cfg := sasl.KerberosConfig{Keytab: keytab, Rules: rules, Replays: &l.replays, Now: l.now}
	return func() sasl.Exchange { return sasl.NewGSSAPI(cfg) }, nil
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
