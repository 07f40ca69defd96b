package configs

import (
	"crypto/ecdh"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
	"strings"
	"testing"

	"kserver/security/certificates"
	"kserver/security/certificates/certificatestest"
)

const ofSSL = "listener.name.ssl.ssl."

// withLostKey returns a broker's dynamic settings for the listener SSL, with the secrets sealed for a key that nobody has.
func withLostKey(t *testing.T, list ...string) map[string]string {
	key, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	own := make(map[string]string)
	for name, value := range pairs(list...) {
		if IsSecret(ofSSL+name, value) {
			if value, err = Seal(value, (*[32]byte)(key.PublicKey().Bytes()), rand.Reader); err != nil {
				t.Fatal(err)
			}
		}
		own[ofSSL+name] = value
	}
	return own
}

func TestLostSecretAdmitsNoRemovedCA(t *testing.T) {
	kept, removed, dir := certificatestest.New(t, "Kept"), certificatestest.New(t, "Removed"), t.TempDir()
	good, eve := kept.Issue(t, "good", nil).Parse(t), removed.Issue(t, "eve", nil).Parse(t)
	both := certificatestest.File(t, dir, "both.pem", kept.Certificate, removed.Certificate)
	one := certificatestest.File(t, dir, "one.pem", kept.Certificate)
	lostKeys := []string{"keystore.type", "PKCS12", "keystore.location", "new.p12", "keystore.password", "x", "truststore.location", one}
	lostTrust := []string{"truststore.type", "PKCS12", "truststore.location", "new.p12", "truststore.password", "x"}
	invalid := []string{"truststore.location", one, "truststore.certificates", "x"}
	missingKeys := []string{"keystore.location", "missing", "truststore.location", one}
	for name, c := range map[string]struct {
		issuer    *certificatestest.Authority // of the certificate in the broker's file
		dynamic   []string
		good, eve bool
	}{
		"key store":                       {issuer: kept, dynamic: lostKeys, good: true},
		"key store, after a change of CA": {issuer: removed, dynamic: lostKeys, good: true},
		"trust store":                     {issuer: kept, dynamic: lostTrust},
		"trust store, and missing keys":   {issuer: kept, dynamic: append([]string{"keystore.location", "missing"}, lostTrust...)},
		"invalid settings":                {issuer: kept, dynamic: invalid},
		"missing keys":                    {issuer: kept, dynamic: missingKeys, good: true},
		"the file's own trust store":      {kept, []string{"truststore.location", both, "truststore.password", ""}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			pair := c.issuer.Issue(t, "broker", nil)
			keys := certificatestest.File(t, t.TempDir(), "keys", pair.Key, pair.Certificate)
			live := NewLive(started(t, "listeners", "SSL://:9092", "ssl.client.auth", "required",
				"ssl.keystore.type", "PEM", "ssl.keystore.location", keys,
				"ssl.truststore.type", "PEM", "ssl.truststore.location", both))
			current := func() *certificates.Config { return live.Current().Network.Security["SSL"].TLS.Certificates }
			store, err := certificates.Open(current(), certificates.Options{Uses: certificates.Uses{Server: true, BetweenNodes: true}})
			if err != nil {
				t.Fatal(err)
			}
			expect := func(own map[string]string, acceptsGood, acceptsEve bool) {
				t.Helper()
				live.Update(nil, own)
				t.Log(store.Configure(current()))
				for client, want := range map[*x509.Certificate]bool{good: acceptsGood, eve: acceptsEve} {
					if err := store.VerifyClient([]*x509.Certificate{client}); (err == nil) != want {
						t.Errorf("%s: %v, want accepted: %t", client.Subject, err, want)
					}
				}
				if problems := store.State().Invalid; (len(problems) == 0) != acceptsGood {
					t.Errorf("problems: %q", problems)
				}
			}
			expect(withLostKey(t, c.dynamic...), c.good, c.eve)
			root := certificatestest.Pair{Certificate: removed.Certificate}.Parse(t)
			open := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{eve, root}}}
			if err := store.CheckRevoked(open); (err == nil) != c.eve {
				t.Errorf("an open connection: %v", err)
			}
			expect(nil, true, true)
		})
	}
}

// Any other dynamic secret needs its own rule for what applies when it is lost.
func TestDynamicSecretsBelongToStores(t *testing.T) {
	for _, d := range slices.Concat(BrokerDefs(), DynamicDefs()) {
		for _, key := range []string{d.Name, "listener.name.ssl." + d.Name} {
			if def, ok := dynamicDef(key); ok && def.Sensitive() && def.changeable() && SettingGroup(key) == key {
				t.Errorf("%s is in no store", key)
			}
		}
	}
}

func TestSuspendedStoreIsNotChanged(t *testing.T) {
	live := NewLive(started(t))
	stored := withLostKey(t, "keystore.location", "new.p12", "keystore.password", "x")
	for key, refused := range map[string]bool{"keystore.location": true, "keystore.password": false, "truststore.location": false} {
		own := maps.Clone(stored)
		own[ofSSL+key] = "other"
		if _, err := live.Preview(own, []string{ofSSL + key}); strings.Contains(text(err), ofSSL+"keystore.password") != refused {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestAdviceOnLostSecretWorks(t *testing.T) {
	live := NewLive(started(t, "node.id", "2"))
	own := withLostKey(t, "keystore.location", "new.p12", "keystore.password", "x", "key.password", "x", "truststore.location", "ca.jks")
	live.Update(nil, own)
	described := make(map[string]string)
	for _, e := range DescribeBroker(live.Current()) {
		if e.Source == SourceDynamicBroker {
			described[e.Name] = shown(e.Value)
		}
	}
	if !slices.Equal(sortedKeys(described), sortedKeys(own)) || described[ofSSL+"keystore.location"] != "new.p12" ||
		described[ofSSL+"keystore.password"] != shown(nil) {
		t.Errorf("described: %q", described)
	}
	want := "`kserver config unset broker 2 " + ofSSL + "key.password " + ofSSL + "keystore.location " + ofSSL + "keystore.password`"
	if warnings := live.SecretWarnings(own); len(warnings) != 1 || !strings.Contains(warnings[0], want) {
		t.Errorf("warnings: %q", warnings)
	}
}

// Health cuts a sentence off after 500 characters.
func TestAdviceOnLostSecretsIsWhole(t *testing.T) {
	var all []string
	for _, key := range listenerOnlyKeys {
		all = append(all, strings.TrimPrefix(key, "ssl."), "")
	}
	warnings := NewLive(started(t)).SecretWarnings(withLostKey(t, all...))
	if len(warnings) != 2 || len(warnings[0]) > 500 || len(warnings[1]) > 500 {
		t.Errorf("%q", warnings)
	}
}

func TestThrottleIsNoSecret(t *testing.T) {
	const key = "follower.replication.throttled.rate"
	if IsSecret(key, "1000") || !IsSecret(key, sealedPrefix+"stored") || !IsSecret("unknown.key", "1000") {
		t.Error("only an unknown key, or a value that is stored sealed, is a secret")
	}
}
