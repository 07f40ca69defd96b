package interop

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"kserver/interop/broker"
)

// secured is a broker or cluster that requires authentication, with the token provider for its users.
type secured struct {
	nodes     []*broker.Broker // without dedicated controllers
	dir       string
	authority tls.Certificate
	signer    *rsa.PrivateKey
	provider  string // token endpoint for clients that cannot be given a token directly
}

func (s *secured) file(name string) string { return filepath.Join(s.dir, name) }

// account holds a client's credentials.
type account struct {
	*secured
	name, password, token string
	pair                  tls.Certificate
}

// addresses returns the brokers' addresses for an authentication method.
func (a *account) addresses(way string) []string {
	listener := "SASL_SSL"
	if way == waySSL {
		listener = waySSL
	}
	var all []string
	for _, b := range a.nodes {
		all = append(all, b.Listener(listener))
	}
	return all
}

// tls returns the TLS config of a Go client that presents its certificate if the broker requests one.
func (a *account) tls() *tls.Config {
	config := a.trust()
	config.Certificates = []tls.Certificate{a.pair}
	return config
}

// trust is the configuration of a Go client without a certificate.
func (s *secured) trust() *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(s.authority.Leaf)
	return &tls.Config{RootCAs: roots}
}

// newAccount gives a user a certificate, a password and a token. The certificate is written as PEM, and
// as a keystore for Java clients before 2.7.
func (s *secured) newAccount(name string) (*account, error) {
	a := &account{secured: s, name: name, password: passwordOf(name)}
	var err error
	if a.token, err = s.sign(name); err != nil {
		return nil, err
	}
	if a.pair, err = issue(s.file(name+".pem"), name, &s.authority); err != nil {
		return nil, err
	}
	store, err := pkcs12.Modern.Encode(a.pair.PrivateKey, a.pair.Leaf, nil, a.password)
	if err != nil {
		return nil, err
	}
	trust, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{s.authority.Leaf}, a.password)
	if err != nil {
		return nil, err
	}
	return a, errors.Join(os.WriteFile(s.file(name+".p12"), store, 0o600), os.WriteFile(s.file(name+"-trust.p12"), trust, 0o600))
}

func passwordOf(user string) string { return "secret of " + user }

// environment returns the variables that pass the credentials to programs in other languages.
func (a *account) environment() []string {
	return []string{
		"INTEROP_USER=" + a.name, "INTEROP_PASSWORD=" + a.password, "INTEROP_TOKEN=" + a.token,
		"INTEROP_CA=" + a.file("ca.pem"), "INTEROP_CERTIFICATE=" + a.file(a.name+".pem"),
		"INTEROP_KEYSTORE=" + a.file(a.name+".p12"), "INTEROP_TRUSTSTORE=" + a.file(a.name+"-trust.p12"),
	}
}

// securityPackage is the Java package prefix of Kafka's login modules.
const securityPackage = "org.apache.kafka.common.security."

const tokenIssuer, tokenAudience = "https://issuer.example.org", "kafka"

// sign makes a token that names a user.
func (s *secured) sign(user string) (string, error) {
	now := time.Now()
	claims, err := json.Marshal(map[string]any{"sub": user, "iss": tokenIssuer, "aud": tokenAudience,
		"scope": "kafka", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()})
	if err != nil {
		return "", err
	}
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + encode(claims)
	sum := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(rand.Reader, s.signer, crypto.SHA256, sum[:])
	return text + "." + encode(signature), err
}

// newSecured makes a certificate authority, the nodes' certificate and the key for tokens in dir. It starts no nodes.
func newSecured(dir string) (*secured, error) {
	s := &secured{dir: dir}
	var err error
	if s.authority, err = issue(s.file("ca.pem"), "Authority", nil); err != nil {
		return nil, err
	}
	if _, err = issue(s.file("broker.pem"), "broker", &s.authority); err != nil {
		return nil, err
	}
	s.signer, err = rsa.GenerateKey(rand.Reader, 2048)
	return s, err
}

// nodeSettings returns the certificate and authorizer settings that all nodes share.
func (s *secured) nodeSettings() map[string]string {
	return map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": s.file("broker.pem"),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": s.file("ca.pem"),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	}
}

// startSecured starts brokers with an SSL listener that requires a client certificate, and a SASL_SSL
// listener with all mechanisms. The PLAIN passwords are in the broker settings; Kafka's tools set the
// other passwords.
func startSecured(t *testing.T) *secured {
	t.Helper()
	s, err := newSecured(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	number := func(n *big.Int) string { return base64.RawURLEncoding.EncodeToString(n.Bytes()) }
	keys := fmt.Sprintf(`{"keys":[{"kty":"RSA","kid":"1","use":"sig","alg":"RS256","n":"%s","e":"%s"}]}`,
		number(s.signer.N), number(big.NewInt(int64(s.signer.E))))
	if err := os.WriteFile(s.file("keys.json"), []byte(keys), 0o644); err != nil {
		t.Fatal(err)
	}

	const listener, module = "listener.name.sasl_ssl.", securityPackage
	passwords := `user_admin="secret of admin"`
	for _, c := range securedClients {
		passwords += fmt.Sprintf(` user_%s="secret of %[1]s"`, c.name)
	}
	settings := map[string]string{
		"listener.security.protocol.map": "CONTROLLER:SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL",
		"security.inter.broker.protocol": "SSL",
		"ssl.client.auth":                "required",
		"ssl.principal.mapping.rules":    "RULE:^CN=([^,]+),.*$/$1/",
		"super.users":                    "User:broker;User:admin",

		"sasl.enabled.mechanisms":                                   strings.Join(ways[1:], ","),
		listener + "plain.sasl.jaas.config":                         module + "plain.PlainLoginModule required " + passwords + ";",
		listener + "scram-sha-512.sasl.jaas.config":                 module + "scram.ScramLoginModule required;",
		listener + "oauthbearer.sasl.jaas.config":                   module + "oauthbearer.OAuthBearerLoginModule required;",
		listener + "oauthbearer.sasl.server.callback.handler.class": module + "oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url":                        "file://" + s.file("keys.json"),
		"sasl.oauthbearer.expected.issuer":                          tokenIssuer,
		"sasl.oauthbearer.expected.audience":                        tokenAudience,
	}
	if dedicated() {
		spec := suite.spec
		spec.Dir, spec.Listeners, spec.Settings = filepath.Join(suite.work, uniqueName(t)), "SSL://127.0.0.1:0", settings
		nodes, err := s.startDedicated(testContext(t), spec)
		if err != nil {
			t.Fatal(err)
		}
		killWithTest(t, nodes, spec.Dir)
		return s
	}
	size, err := clusterSize()
	if err != nil {
		t.Fatal(err)
	}
	change := func(spec *broker.Spec) {
		maps.Copy(settings, s.nodeSettings())
		maps.Copy(settings, spec.Settings)
		spec.Listeners, spec.Settings = "SSL://127.0.0.1:0,SASL_SSL://127.0.0.1:0", settings
	}
	if size > 1 {
		s.nodes = startClusterWith(t, size, change)
	} else {
		s.nodes = []*broker.Broker{restartableWith(t, change)}
	}
	return s
}

// serveTokens gives clients a token for their name and password, as an OAuth 2 provider does.
func (s *secured) serveTokens(t *testing.T, accounts map[string]*account) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, password, _ := r.BasicAuth()
		a := accounts[name]
		if a == nil || password != a.password {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":3600}`, a.token)
	}))
	t.Cleanup(server.Close)
	s.provider = server.URL
}

// properties returns the client properties with which Kafka's tools log in as a user.
func (s *secured) properties(mechanism, module, user, password string) string {
	return fmt.Sprintf("security.protocol=SASL_SSL\nsasl.mechanism=%s\nssl.truststore.type=PEM\nssl.truststore.location=%s\n"+
		"sasl.jaas.config=%s%s required username=\"%s\" password=\"%s\";\n", mechanism, s.file("ca.pem"), securityPackage, module, user, password)
}

// issue makes a key with a certificate for this machine, signed by itself or by an authority, and writes both into a PEM file.
func issue(file, name string, by *tls.Certificate) (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name, Organization: []string{"Example"}},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		DNSNames: []string{"localhost"}, // old Java clients verify the address's host name
		IsCA:     by == nil, BasicConstraintsValid: true,
	}
	issuer, signer := c, any(key)
	if by != nil {
		issuer, signer = by.Leaf, by.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, c, issuer, &key.PublicKey, signer)
	if err != nil {
		return tls.Certificate{}, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	secret := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})
	if err := os.WriteFile(file, append(secret, certificate...), 0o600); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, secret)
}
