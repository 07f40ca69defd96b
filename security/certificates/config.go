package certificates

import (
	"fmt"
	"strings"
)

// Config is what the ssl.* settings say about one end of TLS connections.
type Config struct {
	// Keys has this end's private key and certificates. A server needs them, a client only where the
	// server wants to know who it is.
	Keys Keys
	// Trust has the certificates that the other end's must come from. Without any, those of the
	// system count.
	Trust Trust

	Protocol       string   // ssl.protocol: TLSv1.2 leaves out all that is newer
	Protocols      []string // ssl.enabled.protocols
	CipherSuites   []string // ssl.cipher.suites, by Java's names; none means the defaults
	ClientAuth     string   // ssl.client.auth: required, requested or none
	CheckHost      bool     // ssl.endpoint.identification.algorithm is https: a server's certificate must name its host
	AllowDNChange  bool     // ssl.allow.dn.changes: a file read anew may have another distinguished name
	AllowSANChange bool     // ssl.allow.san.changes: it may lack alternative names
}

// Keys says where a private key and its certificates are: in a file, or here in PEM form.
type Keys struct {
	Type         string // ssl.keystore.type: PEM, PKCS12 or JKS
	Location     string // ssl.keystore.location
	Password     string // ssl.keystore.password
	KeyPassword  string // ssl.key.password
	Key          string // ssl.keystore.key
	Certificates string // ssl.keystore.certificate.chain
}

// Trust says where trusted certificates are: in a file, or here in PEM form.
type Trust struct {
	Type         string // ssl.truststore.type
	Location     string // ssl.truststore.location
	Password     string // ssl.truststore.password
	Certificates string // ssl.truststore.certificates
}

// Given reports whether there is a private key.
func (k *Keys) Given() bool { return k.setting() != "" }

// setting names the setting that has the store, "" without one.
func (k *Keys) setting() string {
	switch {
	case k.Location != "":
		return "ssl.keystore.location"
	case k.Key != "":
		return "ssl.keystore.key"
	}
	return ""
}

func (t *Trust) setting() string {
	switch {
	case t.Location != "":
		return "ssl.truststore.location"
	case t.Certificates != "":
		return "ssl.truststore.certificates"
	}
	return ""
}

// Read reads the ssl.* settings. get returns the text of one, and false where it is not set and its default holds. The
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
		Protocol: text("ssl.protocol", "TLSv1.3"), Protocols: list(text("ssl.enabled.protocols", "TLSv1.2,TLSv1.3")),
		CipherSuites: list(text("ssl.cipher.suites", "")), ClientAuth: strings.ToLower(text("ssl.client.auth", "none")),
		AllowDNChange: strings.EqualFold(text("ssl.allow.dn.changes", ""), "true"), AllowSANChange: strings.EqualFold(text("ssl.allow.san.changes", ""), "true"),
	}
	switch algorithm := text("ssl.endpoint.identification.algorithm", "https"); {
	case strings.EqualFold(algorithm, "https"):
		c.CheckHost = true
	case algorithm != "":
		return nil, wrong("ssl.endpoint.identification.algorithm", "is %q; give https, or nothing to accept a certificate of any host", algorithm)
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	if _, set := get("ssl.keystore.password"); !set && c.Keys.Location != "" && c.Keys.Type != typePEM {
		return nil, wrong("ssl.keystore.password", "is missing: a key store of type %s needs it, even if it is empty", c.Keys.Type)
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

func wrong(key, format string, args ...any) error {
	return &SettingError{Key: key, Message: fmt.Sprintf(format, args...)}
}

// check finds settings that contradict each other: what Kafka refuses, too.
func (c *Config) check() error {
	for _, s := range []struct{ key, of string }{{"ssl.keystore.type", c.Keys.Type}, {"ssl.truststore.type", c.Trust.Type}} {
		if s.of != typePEM && s.of != typePKCS12 && s.of != typeJKS {
			return wrong(s.key, "is %q; give PEM, PKCS12 or JKS", s.of)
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
		return wrong("ssl.keystore.key", "is set together with ssl.keystore.location; delete one of them")
	case (k.Key != "" || k.Certificates != "") && !pem:
		return wrong("ssl.keystore.type", "is %s, and ssl.keystore.key and ssl.keystore.certificate.chain are in PEM form; set it to PEM", k.Type)
	case k.Key != "" && k.Certificates == "":
		return wrong("ssl.keystore.certificate.chain", "is missing beside ssl.keystore.key")
	case k.Key == "" && k.Certificates != "":
		return wrong("ssl.keystore.key", "is missing beside ssl.keystore.certificate.chain")
	case pem && k.Password != "":
		return wrong("ssl.keystore.password", "is not for PEM files; the password of an encrypted key is ssl.key.password")
	case k.Location == "" && k.Password != "":
		return wrong("ssl.keystore.location", "is missing, and ssl.keystore.password is set")
	}
	return nil
}

func (t *Trust) check() error {
	pem := t.Type == typePEM
	switch {
	case t.Certificates != "" && t.Location != "":
		return wrong("ssl.truststore.certificates", "is set together with ssl.truststore.location; delete one of them")
	case t.Certificates != "" && !pem:
		return wrong("ssl.truststore.type", "is %s, and ssl.truststore.certificates are in PEM form; set it to PEM", t.Type)
	case pem && t.Password != "":
		return wrong("ssl.truststore.password", "is not for PEM files; delete it")
	case t.Location == "" && t.Password != "":
		return wrong("ssl.truststore.location", "is missing, and ssl.truststore.password is set")
	}
	return nil
}
