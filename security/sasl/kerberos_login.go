package sasl

import (
	"cmp"
	"context"
	"errors"
	"strings"
)

// KerberosLogin holds the settings of a client of GSSAPI. It cannot log in by itself: kerberos.Client makes one that can. So the
// packages that only read settings do not link the Kerberos library.
type KerberosLogin struct {
	Keytab      string // "" to use TicketCache
	TicketCache string // "" for the default
	Principal   string
	Service     string
	Conf        string // the path of krb5.conf, "" for the default
}

// newKerberosLogin prefers a keytab to the ticket cache, because it does not expire.
func newKerberosLogin(j JAAS, service, conf string) (Client, error) {
	l := KerberosLogin{Principal: j.Options["principal"], Service: cmp.Or(service, j.Options["serviceName"]), Conf: conf}
	switch {
	case j.hasKeytab():
		l.Keytab = j.Options["keyTab"]
	case strings.EqualFold(j.Options["useTicketCache"], "true"):
		l.TicketCache = j.Options["ticketCache"]
	default:
		return nil, errors.New("keyTab and principal are required for GSSAPI, or else useTicketCache=true")
	}
	if l.Service == "" {
		return nil, errors.New("sasl.kerberos.service.name is required for GSSAPI")
	}
	return l, nil
}

func (j JAAS) hasKeytab() bool { return j.Options["keyTab"] != "" && j.Options["principal"] != "" }

// Name implements Client.
func (KerberosLogin) Name() string { return GSSAPI }

// Authenticate implements Client. It always fails.
func (KerberosLogin) Authenticate(context.Context, string) (Session, []byte, error) {
	return nil, nil, errors.New("a KerberosLogin needs kerberos.Client")
}
