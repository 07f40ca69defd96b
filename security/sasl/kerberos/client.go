package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/krberror"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"

	"kserver/internal/clock"
	"kserver/security/sasl"
)

// Client returns a client that logs in as a sasl.KerberosLogin describes. It returns any other client as it is.
func Client(c sasl.Client) sasl.Client {
	l, ok := c.(sasl.KerberosLogin)
	if !ok {
		return c
	}
	if l.Keytab == "" {
		return kerberos.Kerberos(func(context.Context) (kerberos.Auth, error) {
			c, err := fromTicketCache(l.TicketCache, l.Principal, l.Conf)
			return kerberos.Auth{Client: c, Service: l.Service}, err
		})
	}
	o := &keytabLogin{path: l.Keytab, principal: l.Principal, conf: l.Conf}
	o.Client = kerberos.Kerberos(func(context.Context) (kerberos.Auth, error) {
		c, err := o.loggedIn()
		return kerberos.Auth{Client: c, Service: l.Service, PersistAfterAuth: true}, err
	})
	return o
}

// confFor reads krb5.conf for a client. What cannot be read is an error only if the realm is left without a KDC.
func confFor(path, realm string) (*config.Config, error) {
	c, err := readKrb5Conf(path)
	if !c.LibDefaults.DNSLookupKDC && !slices.ContainsFunc(c.Realms, func(r config.Realm) bool { return r.Realm == realm }) {
		return nil, errors.Join(fmt.Errorf("krb5.conf names no kdc for the realm %s, and lacks dns_lookup_kdc = true", realm), err)
	}
	return c, nil
}

// fromTicketCache returns a client with the tickets that kinit has stored. Like Java, it reads only caches that are files.
func fromTicketCache(name, principal, conf string) (c *client.Client, err error) {
	name = cmp.Or(name, os.Getenv("KRB5CCNAME"), fmt.Sprint("/tmp/krb5cc_", os.Getuid()))
	defer func() {
		if recover() != nil { // the library does not check lengths
			err = errors.New("it is damaged")
		}
		if err != nil {
			err = fmt.Errorf("the ticket cache %s cannot be used: %w; set KRB5CCNAME=FILE:PATH and run kinit", name, err)
		}
	}()
	cache, err := credentials.LoadCCache(strings.TrimPrefix(name, "FILE:"))
	if err != nil {
		return nil, err
	}
	owner, realm := cache.GetClientPrincipalName().PrincipalNameString(), cache.GetClientRealm()
	switch {
	case principal != "" && principal != owner && principal != owner+"@"+realm:
		return nil, fmt.Errorf("it belongs to %s@%s, not to %s", owner, realm, principal)
	case !slices.ContainsFunc(cache.GetEntries(), func(c *credentials.Credential) bool { return time.Now().Before(c.EndTime) }):
		return nil, errors.New("its tickets have expired")
	}
	realms, err := confFor(conf, realm)
	if err != nil {
		return nil, err
	}
	return client.NewFromCCache(cache, realms, client.DisablePAFXFAST(true))
}

// keytabLogin obtains tickets with a keytab. It opens the file at the first login, and logs in again
// when the file changes.
type keytabLogin struct {
	sasl.Client
	path, principal string
	conf            string // the path of krb5.conf, "" for the default

	mu     sync.Mutex
	keytab *Keytab
	keys   *keytab.Keytab // the keys that client uses
	client *client.Client
	// refusal is the KDC's last response to a login of client, which is not repeated before retry.
	refusal error
	retry   time.Time
	backoff clock.Backoff
	// eager makes the first request of a login carry pre-authentication; see becomesEager. It is final once the KDC has responded.
	eager, responded atomic.Bool

	// Only Renew uses these fields: the client that it has tested last, when, and the result.
	tested   *client.Client
	testedAt time.Time
	err      error
}

func (o *keytabLogin) current() (*client.Client, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.keytab == nil {
		k, err := openKeytab(o.path, o.principal, o.conf)
		if err != nil {
			return nil, err
		}
		o.keytab = k
	}
	if keys, _ := o.keytab.read(); keys != o.keys {
		realms, err := confFor(o.conf, o.keytab.realm)
		if err != nil {
			return nil, err
		}
		realms.LibDefaults.DefaultTktEnctypeIDs = preferring(realms.LibDefaults.DefaultTktEnctypeIDs, newestKeyTypes(keys))
		realms.LibDefaults.PreferredPreauthTypes = []int{int(realms.LibDefaults.DefaultTktEnctypeIDs[0])}
		if o.client != nil {
			o.client.Destroy()
		}
		o.keys, o.client = keys, o.newClient(keys, realms, o.eager.Load())
		o.retry, o.backoff = time.Time{}, clock.Backoff{Min: time.Second, Max: time.Minute}
	}
	return o.client, nil
}

// Release implements sasl.Renewer. It discards the tickets, which the library would otherwise renew forever.
func (o *keytabLogin) Release() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.client != nil {
		o.client.Destroy()
		o.keys, o.client = nil, nil
	}
}

// loggedIn returns a client with a ticket-granting ticket. It backs off while the KDC refuses the keys.
func (o *keytabLogin) loggedIn() (*client.Client, error) {
	c, err := o.current()
	o.mu.Lock()
	if err == nil && time.Now().Before(o.retry) {
		err = o.refusal
	}
	o.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if err = c.AffirmLogin(); o.becomesEager(c, err) {
		return o.loggedIn()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		o.backoff.Reset()
	} else if c == o.client && !unreachable(err) && !time.Now().Before(o.retry) {
		o.refusal, o.retry = err, time.Now().Add(o.backoff.Next())
	}
	return c, err
}

// becomesEager reports whether the result of a login has shown that the KDC needs pre-authentication in the first request, and then
// has c replaced. ApacheDS does: it hangs up, because it cannot decode the empty list that the library sends. Clients are not eager
// from the start, because a KDC that does not accept the guessed key type counts a failed login.
func (o *keytabLogin) becomesEager(c *client.Client, err error) bool {
	if !unreachable(err) {
		o.responded.Store(true) // so a client that has tickets is never replaced
	}
	if o.responded.Load() || !strings.Contains(err.Error(), io.EOF.Error()) {
		return false
	}
	if unreachable(o.tryLogin(c.Config, true)) {
		return false // the proxy of a KDC that is down hangs up too
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.responded.Swap(true) {
		o.eager.Store(true)
		o.keys = nil
	}
	return true
}

// tryLogin logs in with a client of its own, and discards the ticket.
func (o *keytabLogin) tryLogin(realms *config.Config, eager bool) error {
	keys, _ := o.keytab.read() // it falls back to the previous keys
	c := o.newClient(keys, realms, eager)
	defer c.Destroy()
	return c.Login()
}

func unreachable(err error) bool {
	return err != nil && strings.Contains(err.Error(), krberror.NetworkingError)
}

func (o *keytabLogin) newClient(keys *keytab.Keytab, realms *config.Config, eager bool) *client.Client {
	return client.NewWithKeytab(o.keytab.name.PrincipalNameString(), o.keytab.realm, anyVersion(keys), realms,
		client.DisablePAFXFAST(true), client.AssumePreAuthentication(eager))
}

// anyVersion adds the newest keys under all small versions that a keytab lacks. The library insists on the version that the KDC names.
func anyVersion(keys *keytab.Keytab) *keytab.Keytab {
	all, versions := keytab.New(), []uint32{}
	for _, e := range keys.Entries {
		all.Entries, versions = append(all.Entries, e), append(versions, e.KVNO)
	}
	for _, e := range keys.Entries {
		if e.KVNO < slices.Max(versions) {
			continue
		}
		for e.KVNO = 1; e.KVNO <= math.MaxUint8; e.KVNO++ {
			if !slices.Contains(versions, e.KVNO) {
				all.Entries = append(all.Entries, e)
			}
		}
	}
	return all
}

// testInterval is the time between two tests of a keytab at the KDC. A KDC may lock an account after a few failures.
const testInterval = 10 * time.Minute

// Renew implements sasl.Renewer. The library renews the tickets, so this only tests whether a restarted node would get any.
func (o *keytabLogin) Renew(ctx context.Context) error {
	c, err := o.current()
	if err != nil {
		return err
	}
	if c != o.tested || unreachable(o.err) || time.Since(o.testedAt) >= testInterval {
		o.tested, o.testedAt, o.err = c, time.Now(), o.tryLogin(c.Config, o.eager.Load())
		if o.becomesEager(c, o.err) {
			return o.Renew(ctx)
		}
	}
	return o.err
}
