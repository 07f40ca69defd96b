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

// ticketOwner gets tickets with the keys of a keytab. It opens the file at the first login, and begins anew when that changes.
type ticketOwner struct {
	path, principal string
	service         string // of those that it logs in at, as in kafka of kafka/host
	conf            string // the path of krb5.conf, "" for the default

	mu     sync.Mutex
	keytab *Keytab
	keys   *keytab.Keytab // those of client
	client *client.Client
}

// newTicketClient makes the client's side of GSSAPI.
func newTicketClient(j JAAS, service, conf string) (Client, error) {
	o := &ticketOwner{path: j.Options["keyTab"], principal: j.Options["principal"], service: cmp.Or(service, j.Options["serviceName"]), conf: conf}
	switch {
	case o.path == "" || o.principal == "":
		return nil, errors.New("there are no keyTab and principal for GSSAPI")
	case o.service == "":
		return nil, errors.New("there is no sasl.kerberos.service.name for GSSAPI")
	}
	return kerberos.Kerberos(o.auth), nil
}

func (o *ticketOwner) auth(context.Context) (kerberos.Auth, error) {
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

// krb5Conf is the path of the file that says where the key distribution centers are.
func krb5Conf(given string) string { return cmp.Or(given, os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf") }
