package clientconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kserver/internal/properties"
	"kserver/security/sasl"
)

// This file translates librdkafka's keys to those of the Java client, which take precedence. A translated
// entry is removed, so those that remain have no effect.

// librdkafkaKeys are the beginnings of the security settings that only librdkafka has.
var librdkafkaKeys = []string{
	"sasl.mechanisms", "sasl.username", "sasl.password", "sasl.kerberos.keytab", "sasl.kerberos.principal",
	"sasl.oauthbearer.client.id", "sasl.oauthbearer.client.secret", "sasl.oauthbearer.extensions", "sasl.oauthbearer.config",
	"ssl.ca.", "ssl.certificate.", "ssl.key.location", "ssl.key.pem", "ssl.curves.list", "ssl.sigalgs.list", "ssl.providers",
	"ssl.engine.id", "ssl.engine.location", "enable.ssl.", "enable.sasl.", "https.ca.",
}

// untranslated returns a notice for each of librdkafkaKeys that was not used.
func (s settings) untranslated() (notices []string) {
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		if slices.ContainsFunc(librdkafkaKeys, func(start string) bool { return strings.HasPrefix(key, start) }) {
			notices = append(notices, fmt.Sprintf("%s:%d: %s has no effect on this connection", s.file, s.entries[key].Line, key))
		}
	}
	return notices
}

// take removes a setting and returns its value.
func (s settings) take(key string) string {
	defer delete(s.entries, key)
	return s.text(key, "")
}

// rename gives a setting another key, unless that key is set. The entry keeps the file's spelling, for errors.
func (s settings) rename(from, to string) bool {
	if s.text(from, "") == "" || s.text(to, "") != "" {
		return false
	}
	s.entries[to] = s.entries[from]
	delete(s.entries, from)
	return true
}

func (s settings) set(key, value string) {
	s.entries[key] = properties.Entry{Key: cmp.Or(s.entries[key].Key, key), Value: value, Line: s.entries[key].Line}
}

// translateTLS translates the keys that begin with prefix and "ssl.".
func (s settings) translateTLS(prefix string) error {
	ssl := prefix + "ssl."
	if key := ssl + "endpoint.identification.algorithm"; strings.EqualFold(s.text(key, ""), "none") {
		s.set(key, "")
	}
	if key := ssl + "ca.location"; s.text(key, "") == "probe" { // the system's CAs
		delete(s.entries, key)
	}
	for _, part := range []struct{ from, store, to string }{
		{"ca", "truststore", "certificates"}, {"key", "keystore", "key"}, {"certificate", "keystore", "certificate.chain"},
	} {
		from, store := ssl+part.from, ssl+part.store+"."
		switch to := store + part.to; {
		case s.text(store+"location", "") != "":
		case s.rename(from+".pem", to):
			s.set(store+"type", "PEM")
		case s.rename(from+".location", to):
			path := s.text(to, "")
			text, err := readPEM(path)
			if err == nil && text == "" { // it would count as a setting that is absent
				err = fmt.Errorf("the file %s is empty", path)
			}
			if err != nil {
				return s.errorAt(to, err)
			}
			s.set(to, text)
			s.set(store+"type", "PEM")
		}
	}
	return nil
}

// readPEM returns the text of a file, or of all files in a directory.
func readPEM(path string) (string, error) {
	files, err := os.ReadDir(path)
	if err != nil {
		text, err := os.ReadFile(path)
		return string(text), err
	}
	var all []byte
	for _, f := range files {
		text, _ := os.ReadFile(filepath.Join(path, f.Name())) // OpenSSL also skips subdirectories and broken links
		all = append(append(all, text...), '\n')
	}
	if !bytes.Contains(all, []byte("CERTIFICATE")) {
		return "", fmt.Errorf("the directory %s has no certificate", path)
	}
	return string(all), nil
}

// translateLogin returns the login module for a file without one.
func (s settings) translateLogin(mechanism string) (sasl.JAAS, error) {
	options := make(map[string]string)
	switch mechanism {
	case sasl.GSSAPI:
		options["keyTab"], options["principal"] = s.take("sasl.kerberos.keytab"), s.take("sasl.kerberos.principal")
		options["serviceName"], options["useTicketCache"] = "kafka", strconv.FormatBool(options["keyTab"] == "")
		if options["principal"] == "" && s.text(mechanismKey, "") == "" { // GSSAPI is only the default
			return sasl.JAAS{}, errors.New("sasl.username and sasl.password need sasl.mechanism")
		}
	case sasl.OAuthBearer:
		options["clientId"], options["clientSecret"] = s.take("sasl.oauthbearer.client.id"), s.take("sasl.oauthbearer.client.secret")
		for pair := range strings.FieldsFuncSeq(s.take("sasl.oauthbearer.extensions"), func(r rune) bool { return r == ',' }) {
			name, value, ok := strings.Cut(strings.TrimSpace(pair), "=")
			if !ok {
				return sasl.JAAS{}, errors.New("sasl.oauthbearer.extensions must be name=value,name=value")
			}
			options["extension_"+name] = value
		}
	default:
		mechanism, _, _ = strings.Cut(mechanism, "-") // both kinds of SCRAM have one module
		options["username"], options["password"] = s.take("sasl.username"), s.take("sasl.password")
	}
	return sasl.JAAS{Mechanism: mechanism, Options: options}, nil
}
