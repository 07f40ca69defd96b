package certificates

import (
	"fmt"
	"strings"
)

// Config holds the ssl.* settings of one side of TLS connections.
type Config struct {
	// Keys is the key store. A server needs one; a client needs one only for mutual TLS.
	Keys Keys
	// Trust is the trust store that verifies the peer. If it is not set, the system's CAs verify servers, and nothing verifies clients.
	Trust Trust
	// Revocations is the file with certificate revocation lists (ssl.crl.location), or "".
	Revocations string

	Protocol       string   // ssl.protocol: TLSv1.2 disables newer versions
	Protocols      []string // ssl.enabled.protocols
	CipherSuites   []string // ssl.cipher.suites, by Java's names; none means the defaults
	ClientAuth     string   // ssl.client.auth: required, requested or none
	CheckHost      bool     // ssl.endpoint.identification.algorithm is https: a server's certificate must name its host
	AllowDNChange  bool     // ssl.allow.dn.changes: a reloaded certificate may have another distinguished name
	AllowSANChange bool     // ssl.allow.san.changes: a reloaded certificate may drop alternative names
}

// Keys locates a private key and its certificates: in a file, or inline in PEM format.
type Keys struct {
	Type         string // ssl.keystore.type: PEM, PKCS12 or JKS
	Location     string // ssl.keystore.location
	Password     string // ssl.keystore.password
	KeyPassword  string // ssl.key.password
	Key          string // ssl.keystore.key
	Certificates string // ssl.keystore.certificate.chain
	// StandIn means that the intended key store is lost. Whatever is wrong with this one must not hold back the trust store.
	StandIn bool
}

// Trust locates the trusted certificates: in a file, or inline in PEM format.
type Trust struct {
	Type         string // ssl.truststore.type
	Location     string // ssl.truststore.location
	Password     string // ssl.truststore.password
	Certificates string // ssl.truststore.certificates
	// Lost says why this is not the intended trust store, or is empty. This one may then have a removed CA, so it verifies no
	// clients. It still verifies servers, or the node could not fetch the settings that repair it.
	Lost string
}

// Given reports whether there is a private key.
func (k *Keys) Given() bool { return k.setting() != "" }

// setting returns the configuration key that supplies the store, or "" if none is set.
func (k *Keys) setting() string {
	switch {
	case k.Location != "":
		return "ssl.keystore.location"
	case k.Key != "":
		return "ssl.keystore.key"
	}
	return ""
}

// Given reports whether there is a trust store.
func (t *Trust) Given() bool { return t.setting() != "" }

func (t *Trust) setting() string {
	switch {
	case t.Location != "":
		return "ssl.truststore.location"
	case t.Certificates != "":
		return "ssl.truststore.certificates"
	}
	return ""
}

// Read parses the ssl.* settings. get returns the value of a key, or false if the key is not set. The
// error is a *SettingError.
func Read(get func(key string) (text string, ok bool)) (*Config, error) {
	text := func(key, otherwise string) string {
		if value, ok := get(key); ok {
			return strings.TrimSpace(value)
		}
		return otherwise
	}
	c := &Config{
		Keys: Keys{
			Type: strings.ToUpper(text("ssl.keystore.type", "JKS")), Location: text("ssl.keystore.location", ""), Password: text("ssl.keystore.password", ""),
			KeyPassword: text("ssl.key.password", ""), Key: text("ssl.keystore.key", ""), Certificates: text("ssl.keystore.certificate.chain", ""),
		},
		Trust: Trust{
			Type: strings.ToUpper(text("ssl.truststore.type", "JKS")), Location: text("ssl.truststore.location", ""),
			Password: text("ssl.truststore.password", ""), Certificates: text("ssl.truststore.certificates", ""),
		},
		Revocations: text(revocationsKey, ""),
		Protocol:    text("ssl.protocol", "TLSv1.3"), Protocols: list(text("ssl.enabled.protocols", "TLSv1.2,TLSv1.3")),
		CipherSuites: list(text("ssl.cipher.suites", "")), ClientAuth: strings.ToLower(text("ssl.client.auth", "none")),
		AllowDNChange: strings.EqualFold(text("ssl.allow.dn.changes", ""), "true"), AllowSANChange: strings.EqualFold(text("ssl.allow.san.changes", ""), "true"),
	}
	switch algorithm := text("ssl.endpoint.identification.algorithm", "https"); {
	case strings.EqualFold(algorithm, "https"):
		c.CheckHost = true
	case algorithm != "":
		return nil, settingErrorf("ssl.endpoint.identification.algorithm", "is %q; use https, or an empty value to disable host name verification", algorithm)
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	if _, set := get("ssl.keystore.password"); !set && c.Keys.Location != "" && c.Keys.Type != typePEM {
		return nil, settingErrorf("ssl.keystore.password", "is missing: a key store of type %s needs it, even if it is empty", c.Keys.Type)
	}
	return c, nil
}

func list(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// SettingError says which setting is wrong, and what to do.
type SettingError struct {
	Key     string
	Message string
}

// Error returns the key and the message.
func (e *SettingError) Error() string { return e.Key + " " + e.Message }

func settingErrorf(key, format string, args ...any) error {
	return &SettingError{Key: key, Message: fmt.Sprintf(format, args...)}
}

// check rejects contradictory settings, as Kafka does.
func (c *Config) check() error {
	for _, s := range []struct{ key, of string }{{"ssl.keystore.type", c.Keys.Type}, {"ssl.truststore.type", c.Trust.Type}} {
		if s.of != typePEM && s.of != typePKCS12 && s.of != typeJKS {
			return settingErrorf(s.key, "is %q; use PEM, PKCS12 or JKS", s.of)
		}
	}
	if err := c.Keys.check(); err != nil {
		return err
	}
	if err := c.Trust.check(); err != nil {
		return err
	}
	_, _, err := c.versions()
	return err
}

func (k *Keys) check() error {
	pem := k.Type == typePEM
	switch {
	case k.Key != "" && k.Location != "":
		return settingErrorf("ssl.keystore.key", "is set together with ssl.keystore.location; delete one of them")
	case (k.Key != "" || k.Certificates != "") && !pem:
		return settingErrorf("ssl.keystore.type", "is %s, but ssl.keystore.key and ssl.keystore.certificate.chain are in PEM format; set it to PEM", k.Type)
	case k.Key != "" && k.Certificates == "":
		return settingErrorf("ssl.keystore.certificate.chain", "is required with ssl.keystore.key")
	case k.Key == "" && k.Certificates != "":
		return settingErrorf("ssl.keystore.key", "is required with ssl.keystore.certificate.chain")
	case pem && k.Password != "":
		return settingErrorf("ssl.keystore.password", "does not apply to PEM files; the password of an encrypted key is ssl.key.password")
	case k.Location == "" && k.Password != "":
		return settingErrorf("ssl.keystore.location", "is missing, but ssl.keystore.password is set")
	}
	return nil
}

func (t *Trust) check() error {
	pem := t.Type == typePEM
	switch {
	case t.Certificates != "" && t.Location != "":
		return settingErrorf("ssl.truststore.certificates", "is set together with ssl.truststore.location; delete one of them")
	case t.Certificates != "" && !pem:
		return settingErrorf("ssl.truststore.type", "is %s, but ssl.truststore.certificates is in PEM format; set it to PEM", t.Type)
	case pem && t.Password != "":
		return settingErrorf("ssl.truststore.password", "does not apply to PEM files; delete it")
	case t.Location == "" && t.Password != "":
		return settingErrorf("ssl.truststore.location", "is missing, but ssl.truststore.password is set")
	}
	return nil
}
