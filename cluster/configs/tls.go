package configs

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kserver/security/certificates"
)

// TLS holds the TLS settings of one listener, and the rules that map client certificates to users.
type TLS struct {
	Certificates *certificates.Config // ssl.*
	Users        certificates.Rules   // ssl.principal.mapping.rules
}

const (
	clientAuth   = "ssl.client.auth"
	mappingRules = "ssl.principal.mapping.rules"
)

// buildTLS reads the ssl.* settings of a listener. opened is false if this node only connects to
// that listener on other nodes.
func (p *parser) buildTLS(name string, protocol Protocol, opened bool) *TLS {
	t := p.readTLS(name, protocol)
	if t == nil || p.withoutSecrets {
		return t
	}
	if opened && !t.Certificates.Keys.Given() {
		p.fail("listeners", fmt.Sprintf("listener %s uses %s but has no certificate", name, protocol),
			fmt.Sprintf("set ssl.keystore.location, or listener.name.%s.ssl.keystore.location for this listener alone", strings.ToLower(name)))
	}
	if auth := forListener(p.values, name).text(clientAuth); protocol == SASLSSL && auth != "none" && t.Certificates.ClientAuth == "none" {
		p.notices = append(p.notices, fmt.Sprintf("%s=%s does not apply to listener %s, which uses SASL: set listener.name.%s.%s to use both",
			clientAuth, auth, name, strings.ToLower(name), clientAuth))
	}
	return t
}

// readTLS parses the ssl.* settings of a listener. It returns nil if it reported a problem.
func (p *parser) readTLS(name string, protocol Protocol) *TLS {
	if p.withoutSecrets {
		return &TLS{}
	}
	values := forListener(p.values, name)
	t, err := values.tls(protocol)
	if wrong, ok := errors.AsType[*certificates.SettingError](err); ok {
		problem := Problem{Setting: values.value(wrong.Key).setting, Message: wrong.Message}
		problem.sensitive = values.value(wrong.Key).def.Sensitive()
		p.problems = append(p.problems, problem)
		return nil
	}
	return t
}

// tls parses the TLS settings in the scope. The error is a *certificates.SettingError.
func (s scope) tls(protocol Protocol) (*TLS, error) {
	cfg, err := certificates.Read(s.written)
	if err != nil {
		return nil, err
	}
	if _, own := s.values[s.prefixes[0]+clientAuth]; protocol == SASLSSL && !own {
		cfg.ClientAuth = "none" // as in Kafka
	}
	if cfg.ClientAuth != "none" && !cfg.Trust.Given() {
		return nil, &certificates.SettingError{Key: clientAuth, Message: "needs a trust store, " +
			"or any certificate of a public CA would be a login; " +
			"add ssl.truststore.location=FILE with the CAs of your clients, and ssl.truststore.type"}
	}
	users, err := certificates.ParseRules(s.text(mappingRules))
	if err != nil {
		return nil, &certificates.SettingError{Key: mappingRules, Message: err.Error()}
	}
	return &TLS{Certificates: cfg, Users: users}, nil
}

// written returns a value in the form of a properties file, and false for null.
func (s scope) written(key string) (text string, ok bool) {
	switch v := s.value(key).parsed.(type) {
	case string:
		return v, true
	case []string:
		return strings.Join(v, ","), true
	case bool:
		return strconv.FormatBool(v), true
	}
	return "", false
}
