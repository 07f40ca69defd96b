package sasl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"
)

// keytabLogin obtains tickets with a keytab. It opens the file at the first login, and logs in again
// when the file changes.
type keytabLogin struct {
	path, principal string
	service         string // service name of the servers, such as kafka in kafka/host
	conf            string // the path of krb5.conf, "" for the default

	mu     sync.Mutex
	keytab *Keytab
	keys   *keytab.Keytab // the keys that client uses
	client *client.Client
}

// newTicketClient makes the client's side of GSSAPI.
func newTicketClient(j JAAS, service, conf string) (Client, error) {
	o := &keytabLogin{path: j.Options["keyTab"], principal: j.Options["principal"], service: cmp.Or(service, j.Options["serviceName"]), conf: conf}
	switch {
	case o.path == "" || o.principal == "":
		return nil, errors.New("keyTab and principal are required for GSSAPI")
	case o.service == "":
		return nil, errors.New("sasl.kerberos.service.name is required for GSSAPI")
	}
	return kerberos.Kerberos(o.auth), nil
}

func (o *keytabLogin) auth(context.Context) (kerberos.Auth, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.keytab == nil {
		k, err := OpenKeytab(o.path, o.principal, o.conf)
		if err != nil {
			return kerberos.Auth{}, err
		}
		o.keytab = k
	}
	if keys, _ := o.keytab.read(); keys != o.keys {
		path := krb5Conf(o.conf)
		realms, err := config.Load(path)
		if realms == nil {
			return kerberos.Auth{}, fmt.Errorf("%s: %w", path, err)
		}
		if o.client != nil {
			o.client.Destroy()
		}
		o.keys, o.client = keys, client.NewWithKeytab(o.keytab.name.PrincipalNameString(), o.keytab.realm, keys, realms, client.DisablePAFXFAST(true))
	}
	return kerberos.Auth{Client: o.client, Service: o.service, PersistAfterAuth: true}, nil
}

// krb5Conf returns the path of krb5.conf, which lists the KDCs.
func krb5Conf(given string) string { return cmp.Or(given, os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf") }
