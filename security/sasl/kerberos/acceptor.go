// Package kerberos implements the SASL mechanism GSSAPI: the server side is [Acceptor], and the client side [Client]. Its library
// is large, so only the packages that compose a node or a client import it.
package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"kserver/security/sasl"
)

// Service holds the settings of a listener.
type Service struct {
	Keytab    string   // the file with the keys of Principal
	Principal string   // this node's service principal
	Rules     []string // map principals to users; see sasl.ParseKerberosRules
	Conf      string   // the path of krb5.conf, "" for the default
}

// Acceptor checks the logins of one listener. Any goroutine may use it.
type Acceptor struct {
	cfg        serverConfig
	otherRules bool // there are rules besides DEFAULT
}

// NewAcceptor reads the files of a service. All listeners of a node must share replays.
func NewAcceptor(s Service, replays *Replays, now func() time.Time, logger *slog.Logger) (_ *Acceptor, err error) {
	if s.Conf != "" {
		if _, err := os.Stat(s.Conf); err != nil {
			return nil, fmt.Errorf("%s: %w", sasl.Krb5ConfKey, err)
		}
	}
	a := &Acceptor{cfg: serverConfig{Replays: replays, Now: now}, otherRules: len(s.Rules) > 1}
	if a.cfg.Keytab, err = openKeytab(s.Keytab, s.Principal, s.Conf); err != nil {
		return nil, err
	}
	realm, unread := defaultRealm(s.Conf)
	if unread != nil {
		logger.Warn("ignoring a part of krb5.conf", "err", unread)
	}
	if realm == "" && slices.Contains(s.Rules, "DEFAULT") && (unread != nil || !a.otherRules) {
		a.cfg.NoRealm = fmt.Errorf("the rule DEFAULT needs the default_realm of krb5.conf: %w", cmp.Or(unread, errors.New("it is not set")))
	}
	if a.cfg.Rules, err = sasl.ParseKerberosRules(s.Rules, realm); err != nil {
		return nil, err
	}
	return a, nil
}

// Begin begins a login.
func (a *Acceptor) Begin() sasl.Exchange { return newExchange(a.cfg) }

// State reports whether any login can succeed, and what is wrong with the files.
func (a *Acceptor) State() (usable bool, err error) {
	if a.cfg.NoRealm != nil {
		return a.otherRules, a.cfg.NoRealm
	}
	return a.cfg.Keytab.State()
}
