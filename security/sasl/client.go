package sasl

import (
	"cmp"
	"context"
	"crypto/hmac"
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Client is the client side of a SASL mechanism, with one user's credentials.
type Client = sasl.Mechanism

// Session is one login of a Client.
type Session = sasl.Session

// Renewer is a Client whose credentials come from an identity provider or a KDC.
type Renewer interface {
	// Renew renews the credentials if that is due, and returns why the last attempt has failed. A node calls it every second, from
	// one goroutine. It may block.
	Renew(context.Context) error
	// Release ends the work in the background. A later login or renewal starts it again. It is not named Close, because the
	// client library would call that when any one of its clients closes.
	Release()
}

// Release calls Renewer.Release, if c is a Renewer.
func Release(c Client) {
	if r, ok := c.(Renewer); ok {
		r.Release()
	}
}

// clients holds the constructors of the mechanisms that take a password or a delegation token.
var clients = map[string]func(scram.Auth) Client{
	Plain:       func(a scram.Auth) Client { return plain.Auth{User: a.User, Pass: a.Pass}.AsMechanism() },
	ScramSHA256: scram.Auth.AsSha256Mechanism,
	ScramSHA512: scram.Auth.AsSha512Mechanism,
}

// NewClient creates the client side of a mechanism. j is the mechanism's login module, or empty; it
// supplies username and password, or the keytab for GSSAPI. setting returns the value of another Kafka
// setting, or "" if it is not set.
func NewClient(mechanism string, j JAAS, setting func(key string) string) (Client, error) {
	const urlKey = "sasl.oauthbearer.token.endpoint.url"
	if mechanism == OAuthBearer && setting(urlKey) == "" && j.asksForUnsecuredTokens() {
		return newUnsecuredClient(j)
	}
	if mechanism == OAuthBearer {
		const credentials = "sasl.oauthbearer.client.credentials."
		secured, err := j.ProviderTLS()
		if err != nil {
			return nil, err
		}
		return NewTokenClient(TokenSource{
			URL:          setting(urlKey),
			ClientID:     cmp.Or(setting(credentials+"client.id"), j.Options["clientId"]),
			ClientSecret: cmp.Or(setting(credentials+"client.secret"), j.Options["clientSecret"]),
			Scope:        cmp.Or(setting("sasl.oauthbearer.scope"), j.Options["scope"]),
			Extensions:   j.withPrefix(extensionPrefix),
			TLS:          secured,
		})
	}
	if mechanism == GSSAPI {
		return newKerberosLogin(j, setting("sasl.kerberos.service.name"), setting(Krb5ConfKey))
	}
	newClient, known := clients[mechanism]
	user, password := j.Options["username"], j.Options["password"]
	switch {
	case !known:
		return nil, fmt.Errorf("kserver supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI, not %s", mechanism)
	case user == "" || password == "":
		return nil, fmt.Errorf("username and password are required for %s", mechanism)
	}
	return passwordClient{newClient(scram.Auth{User: user, Pass: password, IsToken: j.DelegationToken()}), user, password}, nil
}

type passwordClient struct {
	Client
	user, password string
}

// User returns the user name of a client from NewClient, or "" if the name comes from a token or
// ticket.
func User(c Client) string {
	p, _ := c.(passwordClient)
	return p.user
}

// HasPassword reports whether a client from NewClient has the password of a stored credential. It takes milliseconds.
func HasPassword(c Client, m ScramMechanism, stored ScramCredential) bool {
	p, _ := c.(passwordClient)
	return m.Matches(p.password, stored)
}

// Matches reports whether a credential was made from a password.
func (m ScramMechanism) Matches(password string, stored ScramCredential) bool {
	key, err := m.StoredKey(password, stored)
	return err == nil && hmac.Equal(key, stored.StoredKey)
}
