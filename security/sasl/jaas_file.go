package sasl

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"kserver/internal/lazy"
	"kserver/internal/textfile"
)

// The Java system properties that locate authentication files. kserver also accepts them as settings.
const (
	JAASFileKey = "java.security.auth.login.config"
	Krb5ConfKey = "java.security.krb5.conf"
)

// JAASSection has the login modules of one section of a JAAS file, in order:
//
//	KafkaServer {
//	    org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="...";
//	    org.apache.kafka.common.security.scram.ScramLoginModule required;
//	};
type JAASSection []jaasEntry

// jaasEntry is a login module of any class. Mechanism is "" for a class that is not in modules.
type jaasEntry struct {
	JAAS
	class string
}

const maxJAASFileBytes = 16 << 20

// systemProperty matches a reference to a system property, which Java expands in the values of a
// JAAS file.
var systemProperty = lazy.Regexp(`\$\{[^{}]+\}`)

// ReadJAASSection returns the first of the named sections that a JAAS file has. As in Java, the
// location may be a file: URL and may begin with "=". No error contains the value of an option.
func ReadJAASSection(location string, names ...string) (JAASSection, error) {
	path := strings.TrimPrefix(location, "=")
	if fromURL, ok := filePath(path); ok {
		path = fromURL
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxJAASFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxJAASFileBytes {
		return nil, fmt.Errorf("%s is longer than %d bytes", path, maxJAASFileBytes)
	}
	sections, err := parseJAASFile(textfile.Decode(string(text)))
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	at := slices.IndexFunc(names, func(name string) bool { return len(sections[name]) > 0 })
	if at < 0 {
		return nil, fmt.Errorf("%s has no section %s, only %q", path, strings.Join(names, " or "), slices.Sorted(maps.Keys(sections)))
	}
	for _, entry := range sections[names[at]] {
		for _, option := range slices.Sorted(maps.Keys(entry.Options)) {
			if systemProperty().MatchString(entry.Options[option]) {
				return nil, fmt.Errorf("%s has a Java system property, ${...}, in the option %s: write the value itself", path, option)
			}
		}
	}
	return sections[names[at]], nil
}

func parseJAASFile(text string) (map[string]JAASSection, error) {
	tokens, err := jaasTokens(text, "=;{}")
	if err != nil {
		return nil, err
	}
	sections := make(map[string]JAASSection)
	for len(tokens) > 0 {
		if len(tokens) < 2 || !tokens[1].is("{") {
			return nil, fmt.Errorf(`has no name and "{" at the start of section %d`, len(sections)+1)
		}
		name := tokens[0].text
		if _, twice := sections[name]; twice {
			return nil, fmt.Errorf("has the section %s twice", name)
		}
		if sections[name], tokens, err = parseJAASSection(tokens[2:]); err != nil {
			return nil, fmt.Errorf("has a section %s that %w", name, err)
		}
	}
	return sections, nil
}

// parseJAASSection parses one section. It starts after the opening brace and ends at the semicolon
// that follows the closing brace.
func parseJAASSection(tokens []jaasToken) (section JAASSection, rest []jaasToken, err error) {
	end := slices.IndexFunc(tokens, func(t jaasToken) bool { return t.is("}") })
	if end < 0 || end+1 == len(tokens) || !tokens[end+1].is(";") {
		return nil, nil, errors.New(`does not end with "};"`)
	}
	for inside := tokens[:end]; len(inside) > 0; {
		entry := jaasEntry{class: inside[0].text}
		if entry.JAAS, inside, err = parseModule(inside); err != nil {
			return nil, nil, fmt.Errorf("%w (login module %d)", err, len(section)+1)
		}
		section = append(section, entry)
	}
	return section, tokens[end+2:], nil
}

// Module returns the login module of a mechanism, or an empty module if there is none. Modules of the
// same class are merged, and the first value of an option wins, as in Kafka.
func (s JAASSection) Module(mechanism string) JAAS {
	joined := JAAS{Options: make(map[string]string)}
	for _, entry := range slices.Backward(s) {
		if entry.Serves(mechanism) {
			joined.Mechanism = entry.Mechanism
			maps.Copy(joined.Options, entry.Options)
		}
	}
	return joined
}

// ClientModule is like Module, but for logging in as a client. In Kafka, the PLAIN and SCRAM modules
// share the user name and password. A module that lacks them therefore uses the first user name and
// password in the section.
func (s JAASSection) ClientModule(mechanism string) JAAS {
	j := s.Module(mechanism)
	if j.Mechanism != Plain && j.Mechanism != Scram {
		return j
	}
	for _, entry := range s {
		if j.Options["username"] == "" && (entry.Mechanism == Plain || entry.Mechanism == Scram) {
			j.Options["username"], j.Options["password"] = entry.Options["username"], entry.Options["password"]
		}
	}
	return j
}

// ModuleOf returns the first login module of a class, which this package need not implement.
func (s JAASSection) ModuleOf(class string) (JAAS, error) {
	for _, entry := range s {
		if entry.class == class {
			return entry.JAAS, nil
		}
	}
	return JAAS{}, fmt.Errorf("has no login module %s", class)
}

// Unused returns a notice for each module whose class kserver does not implement.
func (s JAASSection) Unused() (notices []string) {
	for _, entry := range s {
		if entry.Mechanism == "" {
			notices = append(notices, fmt.Sprintf("the login module %s has no effect: kserver cannot load Java classes", entry.class))
		}
	}
	return notices
}
