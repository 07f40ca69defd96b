package sasl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// JAAS is a login module with its options, as sasl.jaas.config has them:
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required username="broker" password="..." user_alice="...";
type JAAS struct {
	// Mechanism is GSSAPI, PLAIN, OAUTHBEARER or "SCRAM". SCRAM-SHA-256 and SCRAM-SHA-512 share one
	// login module.
	Mechanism string
	Options   map[string]string
}

// Scram is the value of JAAS.Mechanism for the SCRAM login module.
const Scram = "SCRAM"

// modules associates the Java classes of the supported login modules with their mechanisms.
var modules = map[string]string{
	"org.apache.kafka.common.security.plain.PlainLoginModule":             Plain,
	"org.apache.kafka.common.security.scram.ScramLoginModule":             Scram,
	"org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule": OAuthBearer,
	"com.sun.security.auth.module.Krb5LoginModule":                        GSSAPI,
}

// ParseJAAS parses the value of sasl.jaas.config, with the comments and quotes that Kafka allows.
// Errors quote only option names, since any other text may be a password.
func ParseJAAS(text string) (JAAS, error) {
	return ParseJAASOf(text, slices.Sorted(maps.Keys(modules))...)
}

// ParseJAASOf is ParseJAAS for the given classes. Mechanism is "" for a class that this package does not implement.
func ParseJAASOf(text string, classes ...string) (JAAS, error) {
	tokens, err := jaasTokens(text, "=;")
	if err != nil {
		return JAAS{}, err
	}
	if len(tokens) == 0 {
		return JAAS{}, errors.New("names no login module")
	}
	if !slices.Contains(classes, tokens[0].text) {
		return JAAS{}, fmt.Errorf("does not start with one of the login modules %s", strings.Join(classes, ", "))
	}
	j, rest, err := parseModule(tokens)
	if len(rest) > 0 {
		return JAAS{}, errors.New("has more than one login module")
	}
	return j, err
}

// parseModule reads a class, its flag and its options, up to the semicolon.
func parseModule(tokens []jaasToken) (j JAAS, rest []jaasToken, err error) {
	j = JAAS{Mechanism: modules[tokens[0].text], Options: map[string]string{}}
	tokens = tokens[1:]
	if len(tokens) == 0 || !slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(tokens[0].text)) {
		return JAAS{}, nil, errors.New(`has no "required" after the login module`)
	}
	for tokens = tokens[1:]; len(tokens) > 0 && !tokens[0].is(";"); tokens = tokens[3:] {
		key := tokens[0]
		if key.quoted && !isOptionName(key.text) || key.is("=") {
			return JAAS{}, nil, errors.New("has a value without an option name")
		}
		if len(tokens) < 3 || !tokens[1].is("=") || tokens[2].is(";") || tokens[2].is("=") {
			return JAAS{}, nil, fmt.Errorf("has no value for the option %s", key.text)
		}
		j.Options[key.text] = tokens[2].text
	}
	if len(tokens) == 0 {
		return JAAS{}, nil, errors.New("does not end with a semicolon")
	}
	return j, tokens[1:], nil
}

// isOptionName reports whether a quoted text is the name of an option. Java needs the quotes for
// users such as "user_alice@example.org". Any other text may be a misplaced password.
func isOptionName(quoted string) bool { return strings.HasPrefix(quoted, "user_") }

// Serves reports whether the login module implements the mechanism.
func (j JAAS) Serves(mechanism string) bool {
	return j.Mechanism == mechanism || j.Mechanism == Scram && strings.HasPrefix(mechanism, Scram)
}

type jaasToken struct {
	text   string
	quoted bool
}

// is reports whether the token is this punctuation character.
func (t jaasToken) is(sign string) bool { return !t.quoted && t.text == sign }

// jaasTokens splits text into words, quoted strings and punctuation.
func jaasTokens(text, signs string) ([]jaasToken, error) {
	var out []jaasToken
	for {
		text = strings.TrimLeft(text, " \t\r\n\f")
		switch {
		case text == "":
			return out, nil
		case strings.HasPrefix(text, "//"):
			_, text, _ = strings.Cut(text, "\n")
		case strings.HasPrefix(text, "/*"):
			var closed bool
			if _, text, closed = strings.Cut(text[2:], "*/"); !closed {
				return nil, errors.New("has an unterminated comment")
			}
		case strings.IndexByte(signs, text[0]) >= 0:
			out, text = append(out, jaasToken{text: text[:1]}), text[1:]
		case text[0] == '"' || text[0] == '\'':
			value, rest, ok := unquote(text)
			if !ok {
				return nil, errors.New("has an unterminated quoted value")
			}
			out, text = append(out, jaasToken{value, true}), rest
		default:
			end := strings.IndexAny(text, " \t\r\n\f\"'"+signs)
			if end < 0 {
				end = len(text)
			}
			out, text = append(out, jaasToken{text: text[:end]}), text[end:]
		}
	}
}

// unquote parses the quoted string at the start of text, with Java's escape sequences.
func unquote(text string) (value, rest string, ok bool) {
	var b strings.Builder
	for i := 1; i < len(text); i++ {
		switch c := text[i]; {
		case c == text[0]:
			return b.String(), text[i+1:], true
		case c == '\n':
			return "", "", false
		case c != '\\' || i+1 == len(text):
			b.WriteByte(c)
		default:
			i++
			c = text[i]
			if c >= '0' && c <= '7' {
				code, digits := 0, 0
				for ; digits < 3 && i+digits < len(text) && text[i+digits] >= '0' && text[i+digits] <= '7' && code*8 < 256; digits++ {
					code = code*8 + int(text[i+digits]-'0')
				}
				i += digits - 1
				b.WriteRune(rune(code))
				continue
			}
			if at := strings.IndexByte("abfnrtv", c); at >= 0 {
				c = "\a\b\f\n\r\t\v"[at]
			}
			b.WriteByte(c)
		}
	}
	return "", "", false
}
