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

// Config is what Logins are made from.
type Config struct {
	// Security is that of the listeners, by name.
	Security map[string]configs.Security
	// Image is the metadata, which has the credentials of SCRAM.
	Image func() *metadata.MetadataImage
	// PreferOwn reports whether the SCRAM password in the node's configuration overrides that of the
	// same user in Image; nil is never.
	PreferOwn func() bool
	// InitialUsers returns the credentials that count while Image is empty; nil for none.
	InitialUsers func() []metadata.ScramCredential
	// TokenSecret signs delegation tokens; "" is no tokens.
	TokenSecret string
	// Logger; default discards.
	Logger *slog.Logger
	// Now is the time; default time.Now.
	Now func() time.Time
}

// Logins are the ways to log in at each listener of a node.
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

// Counts are the logins so far, by how they ended: new for the first of a connection, renewed for the next ones, and refused.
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
}

// New makes the logins. Close ends what they do in the background. The error is about a file with keys.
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
			begin, err := l.beginner(m, cfg)
			if err != nil {
				l.Close()
				return nil, fmt.Errorf("%s at listener %s: %w", m.Name, name, err)
			}
			out.names = append(out.names, m.Name)
			out.mechanisms = append(out.mechanisms, mechanism{m.Name, m.MaxSession, begin})
		}
		l.listeners[name] = out
	}
	return l, nil
}

// beginner returns what begins a login by a mechanism.
func (l *Logins) beginner(m configs.Mechanism, cfg Config) (func() sasl.Exchange, error) {
	if scram, ok := sasl.ScramByName(m.Name); ok {
		c := newCredentials(scram, m.Own, l)
		c.initial = cfg.InitialUsers
		return func() sasl.Exchange { return sasl.NewScram(scram, c) }, nil
	}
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

// kerberos reads the keys of the node's principal.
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

// Close ends the reading of keys. Nobody logs in with a token afterwards.
func (l *Logins) Close() {
	for _, k := range l.keys {
		k.Close()
	}
}

// Session begins the session of a new connection; nil where clients do not log in. A nil Logins has no such listener.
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
