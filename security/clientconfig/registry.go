package clientconfig

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"kserver/security/certificates"
	"kserver/security/sso"
)

// registryPrefix begins the keys for a schema registry. It is optional in the keys for the login.
const registryPrefix = "schema.registry."

// Registry holds a client's settings for a schema registry, by the keys of Confluent's clients.
type Registry struct {
	// URL is schema.registry.url: a list with commas, or "".
	URL string
	// User and Password, or else Token, are the login for the registry. All may be empty.
	User, Password, Token string
	// SASLUser and SASLPassword are the login for the brokers, if that is a password.
	SASLUser, SASLPassword string
	// SignOn is the login for the brokers, if that is one of kserver login.
	SignOn *sso.File
	// TLS returns the configuration from schema.registry.ssl.*, and BrokerTLS that from ssl.*. Each
	// is nil if the file has none.
	TLS, BrokerTLS func(host string) *tls.Config
}

// LoadRegistry is like Load, for the settings that concern a schema registry.
func LoadRegistry(path string, environ []string) (*Registry, error) {
	s, err := read(path, environ)
	if err != nil {
		return nil, err
	}
	broker, err := s.connection()
	if err != nil {
		return nil, err
	}
	r := &Registry{
		URL: s.text(registryPrefix+"url", ""), BrokerTLS: broker.tls,
		SASLUser: broker.user, SASLPassword: broker.password, SignOn: broker.SignOn,
	}
	if r.TLS, err = s.renewingTLS(registryPrefix, settings.registryTLS); err != nil {
		return nil, err
	}
	return r, s.registryLogin(r)
}

func (s settings) registryTLS() (TLSFor, error) {
	if err := s.translateTLS(registryPrefix); err != nil {
		return nil, err
	}
	given := false
	cfg, err := certificates.Read(func(key string) (string, bool) {
		text, ok := s.get(registryPrefix + key)
		given = given || ok
		return text, ok
	})
	if !given {
		return nil, nil
	}
	config, err := openStores(cfg, err)
	if invalid, ok := errors.AsType[*certificates.SettingError](err); ok {
		return nil, s.errorAt(registryPrefix+invalid.Key, fmt.Errorf("%s%w", registryPrefix, err))
	}
	return config, err
}

// registrySetting returns a setting for the login, and the spelling of its key in the file.
func (s settings) registrySetting(key string) (spelled, text string) {
	if _, ok := s.get(registryPrefix + key); ok {
		key = registryPrefix + key
	}
	return key, s.text(key, "")
}

func (s settings) registryLogin(r *Registry) error {
	switch key, source := s.registrySetting("basic.auth.credentials.source"); strings.ToUpper(source) {
	case "", "USER_INFO":
		key, info := s.registrySetting("basic.auth.user.info")
		var ok bool
		if r.User, r.Password, ok = strings.Cut(info, ":"); !ok && (info != "" || source != "") {
			return s.errorAt(key, fmt.Errorf("%s must be user:password", key))
		}
	case "URL":
	case "SASL_INHERIT":
		if r.User, r.Password = r.SASLUser, r.SASLPassword; r.User == "" {
			return s.errorAt(key, fmt.Errorf("%s is %s, but the file has no SASL login with a password", key, source))
		}
	default:
		return s.errorAt(key, fmt.Errorf("%s is %q; use USER_INFO, URL or SASL_INHERIT", key, source))
	}
	if key, source := s.registrySetting("bearer.auth.credentials.source"); source != "" && !strings.EqualFold(source, "STATIC_TOKEN") {
		return s.errorAt(key, fmt.Errorf("%s is %q; only STATIC_TOKEN is supported, with bearer.auth.token", key, source))
	}
	key, token := s.registrySetting("bearer.auth.token")
	if r.Token = token; token != "" && r.User != "" {
		return s.errorAt(key, fmt.Errorf("%s cannot be combined with a password for the registry", key))
	}
	return nil
}
