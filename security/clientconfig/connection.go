// Package clientconfig reads a client's connection settings from a properties file, like the
// --command-config option of Kafka's tools: security.protocol, ssl.*, sasl.mechanism and
// sasl.jaas.config, librdkafka's keys for the same, and Confluent's keys for a schema registry.
// A profile may name an identity provider instead of credentials. Other client settings in the
// file are left to the caller.
package clientconfig

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strconv"
	"strings"

	"kserver/internal/lazy"
	"kserver/internal/properties"
	"kserver/security/certificates"
	"kserver/security/providers"
	"kserver/security/sasl"
	"kserver/security/sasl/kerberos"
	"kserver/security/sso"
)

// Connection holds a client's TLS and SASL settings.
type Connection struct {
	// Bootstrap is the value of bootstrap.servers, if any.
	Bootstrap string
	// AddressKeys holds the settings that seem meant to name the cluster, such as bootstrap.controllers.
	AddressKeys map[string]string
	// Login is the client side of SASL, or nil without SASL.
	Login sasl.Client
	// SignOn supplies the tokens of Login if a person logs in with kserver login. Otherwise it is nil.
	SignOn *sso.File
	// Notices name the JAAS options and librdkafka's keys that have no effect.
	Notices []string
	// Others holds the settings that concern neither the connection nor a schema registry, such as client.id.
	Others map[string]string

	tls            TLSFor // nil without TLS
	skipVerify     bool   // any certificate of a broker is accepted
	user, password string // empty unless Login uses a password
}

// Load reads a properties file. environ has the format of os.Environ, and supplies ${env:NAME} and
// KAFKA_OPTS. Errors name the file, the line and the setting.
func Load(path string, environ []string) (*Connection, error) {
	c, err := LoadProfile(path, environ)
	if err == nil && c.SignOn != nil {
		return nil, fmt.Errorf("%s: %s works only in a profile, which kserver login --help describes", path, issuerKey)
	}
	return c, err
}

// LoadProfile is like Load, and also accepts a file that names an identity provider for kserver login.
func LoadProfile(path string, environ []string) (*Connection, error) {
	s, err := read(path, environ)
	if err != nil {
		return nil, err
	}
	c, err := s.connection()
	if err == nil {
		c.Bootstrap = s.text("bootstrap.servers", s.text("metadata.broker.list", ""))
		c.AddressKeys = map[string]string{}
		for key, e := range s.entries {
			name := strings.ToLower(key)
			if (strings.Contains(name, "bootstrap") && !strings.HasSuffix(name, ".ms")) || strings.HasSuffix(name, "brokers") {
				c.AddressKeys[key] = e.Value
			}
		}
		c.Notices, c.Others = append(c.Notices, s.untranslated()...), s.others()
	}
	return c, err
}

var (
	ownKey = lazy.Regexp(`^(security|ssl|sasl|enable\.(ssl|sasl)|https|java\.security|config\.providers|schema\.registry|` +
		`(basic|bearer)\.auth|bootstrap\.servers|metadata\.broker\.list)(\.|$)`)
	usualKey = lazy.Regexp(`^(acks|retries|debug|[a-z]+(\.[a-z0-9_]+)+)$`)
)

// others returns Connection.Others. It names an unusual key by its line, because that may be the rest of a password.
func (s settings) others() map[string]string {
	others := map[string]string{}
	for key, e := range s.entries {
		if !usualKey().MatchString(key) {
			others[fmt.Sprint("line ", e.Line)] = ""
		} else if !ownKey().MatchString(key) {
			others[key] = strings.TrimSpace(e.Value)
		}
	}
	return others
}

func read(path string, environ []string) (settings, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return settings{}, err
	}
	entries, err := properties.Parse(path, string(text))
	if err != nil {
		return settings{}, err
	}
	s := settings{file: path, entries: make(map[string]properties.Entry, len(entries)), system: properties.System(environ)}
	for _, e := range entries {
		s.entries[e.Key] = e
	}
	return s, s.expand(environ)
}

const protocolKey, mechanismKey, jaasKey = "security.protocol", "sasl.mechanism", "sasl.jaas.config"

// settings are the entries of a file by key.
type settings struct {
	file    string
	entries map[string]properties.Entry
	system  map[string]properties.SystemProperty // from KAFKA_OPTS and similar variables
}

func (s settings) get(key string) (string, bool) {
	e, ok := s.entries[key]
	return e.Value, ok
}

func (s settings) text(key, otherwise string) string {
	if text, ok := s.get(key); ok {
		return strings.TrimSpace(text)
	}
	return otherwise
}

// errorAt adds the location of a setting to an error.
func (s settings) errorAt(key string, err error) error {
	if e, ok := s.entries[key]; ok {
		if e.Key != key { // translated
			err = fmt.Errorf("%s: %w", e.Key, err)
		}
		return fmt.Errorf("%s:%d: %w", s.file, e.Line, err)
	}
	return fmt.Errorf("%s: %w", s.file, err)
}

// expand resolves the config provider variables in the settings.
func (s settings) expand(environ []string) error {
	all, err := providers.Open(func(key string) string { return s.text(key, "") }, environ)
	if invalid, ok := errors.AsType[*providers.SettingError](err); ok {
		return s.errorAt(invalid.Key, err)
	}
	for key, e := range s.entries {
		if e.Value, _, err = all.Expand(e.Value); err != nil {
			return s.errorAt(key, fmt.Errorf("%s: %w", key, err))
		}
		s.entries[key] = e
	}
	return nil
}

func (s settings) connection() (*Connection, error) {
	c := &Connection{}
	for key := range s.entries {
		if strings.HasPrefix(key, "security.") && key != protocolKey && key != "security.providers" {
			return nil, s.errorAt(key, fmt.Errorf("%s is not a known setting; did you mean %s?", key, protocolKey))
		}
	}
	protocol := strings.ToUpper(s.text(protocolKey, "PLAINTEXT"))
	switch protocol {
	case "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
	default:
		return nil, s.errorAt(protocolKey, fmt.Errorf("%s is %q; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocolKey, protocol))
	}
	if strings.HasSuffix(protocol, "SSL") {
		var err error
		if c.tls, err = s.renewingTLS("", settings.brokerTLS); err != nil {
			return nil, err
		}
		const verifyKey = "enable.ssl.certificate.verification"
		if verify, err := strconv.ParseBool(s.text(verifyKey, "true")); err == nil {
			c.skipVerify = !verify
			delete(s.entries, verifyKey)
		}
	}
	if strings.HasPrefix(protocol, "SASL") {
		if err := s.login(c); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// renewingTLS returns the result of open, which translates and reads the TLS settings with a prefix. Later calls get a copy of the
// settings as they were.
func (s settings) renewingTLS(prefix string, open func(settings) (TLSFor, error)) (TLSFor, error) {
	var files []string
	for _, store := range []string{"keystore", "truststore", "key", "certificate", "ca"} {
		files = append(files, s.text(prefix+"ssl."+store+".location", ""))
	}
	untranslated := maps.Clone(s.entries)
	return Renewing(files, func() (TLSFor, error) {
		defer func() { s.entries = maps.Clone(untranslated) }()
		return open(s)
	})
}

func (s settings) brokerTLS() (TLSFor, error) {
	if err := s.translateTLS(""); err != nil {
		return nil, err
	}
	config, err := openStores(certificates.Read(s.get))
	if invalid, ok := errors.AsType[*certificates.SettingError](err); ok {
		return nil, s.errorAt(invalid.Key, err)
	}
	return config, err
}

// openStores takes the results of certificates.Read.
func openStores(cfg *certificates.Config, err error) (TLSFor, error) {
	if err != nil {
		return nil, err
	}
	store, err := certificates.Open(cfg, certificates.Options{})
	if err != nil {
		return nil, err
	}
	return store.Client, nil
}

// login sets c.Login from sasl.jaas.config, or the section KafkaClient of the JAAS file, or else librdkafka's keys.
func (s settings) login(c *Connection) (err error) {
	s.rename("sasl.mechanisms", mechanismKey)
	mechanism := s.text(mechanismKey, sasl.GSSAPI)
	setting := func(key string) string { return s.text(key, s.system[key].Value) }
	if s.asksForIAM() {
		c.Login, err = s.iamLogin(c.Encrypted(), setting(sasl.JAASFileKey))
		return err
	}
	if s.text(issuerKey, "") != "" {
		return s.signOn(c, mechanism)
	}
	var jaas sasl.JAAS
	key := jaasKey
	if line, ok := s.get(jaasKey); ok {
		jaas, err = sasl.ParseJAAS(line)
	} else if file := setting(sasl.JAASFileKey); file != "" {
		var section sasl.JAASSection
		key = sasl.JAASFileKey
		section, err = sasl.ReadJAASSection(file, "KafkaClient")
		jaas, c.Notices = section.ClientModule(mechanism), section.Unused()
	} else {
		key = protocolKey
		jaas, err = s.translateLogin(mechanism)
	}
	if err == nil {
		c.Login, err = sasl.NewClient(mechanism, jaas, setting)
		c.Login = kerberos.Client(c.Login)
	}
	if err != nil && key == protocolKey {
		err = fmt.Errorf("is %s, but %s is missing, and librdkafka's keys give no login: %w", s.text(key, ""), jaasKey, err)
	}
	if err != nil {
		return s.errorAt(key, fmt.Errorf("%s %w", key, err))
	}
	if !jaas.DelegationToken() && sasl.User(c.Login) != "" {
		c.user, c.password = sasl.User(c.Login), jaas.Options["password"]
	}
	c.Notices = append(c.Notices, jaas.Unused()...)
	return nil
}

// Encrypted reports whether the client uses TLS.
func (c *Connection) Encrypted() bool { return c.tls != nil }

// TLS returns the settings for a connection to a host. The client must be Encrypted.
func (c *Connection) TLS(host string) *tls.Config {
	config := c.tls(host)
	if c.skipVerify {
		config.VerifyConnection = nil
	}
	return config
}

// Dial returns a dial function, which uses TLS if it is configured.
func (c *Connection) Dial(d *net.Dialer) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.tls == nil {
		return d.DialContext
	}
	return DialTLS(d, c.TLS)
}

// DialTLS returns a dial function that asks for the configuration of each connection.
func DialTLS(d *net.Dialer, config TLSFor) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		return (&tls.Dialer{NetDialer: d, Config: config(host)}).DialContext(ctx, network, addr)
	}
}
