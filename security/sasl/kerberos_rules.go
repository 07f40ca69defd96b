package sasl

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kserver/internal/lazy"
)

// KerberosRules map Kerberos principals to user names (sasl.kerberos.principal.to.local.rules). The
// first matching rule applies.
type KerberosRules struct {
	realm string
	rules []kerberosRule
}

// kerberosRule is RULE:[components:format](match)s/from/to/g/L, or DEFAULT.
type kerberosRule struct {
	isDefault   bool
	components  int
	format      string              // with $0 for the realm and $1, $2 for the components
	match, from *regexp.Regexp      // nil for none
	to          string              // in the syntax of package regexp
	all         bool                // replaces each match of from, not only the first
	change      func(string) string // to lower or upper case, or nil
}

var (
	kerberosSyntax = lazy.Regexp(`^RULE:\[(\d*):([^\]]*)\](\([^)]*\))?(?:(s)/([^/]*)/([^/]*)/(g)?)?/?(L|U)?$`)
	parameter      = lazy.Regexp(`\$\d*`)
)

// ParseKerberosRules parses rules. DEFAULT maps a principal of the default realm to its first
// component.
func ParseKerberosRules(texts []string, defaultRealm string) (KerberosRules, error) {
	out := KerberosRules{realm: defaultRealm}
	for _, text := range texts {
		r, err := parseKerberosRule(text)
		if err != nil {
			return KerberosRules{}, fmt.Errorf("%q: %w", text, err)
		}
		out.rules = append(out.rules, r)
	}
	return out, nil
}

func parseKerberosRule(text string) (r kerberosRule, err error) {
	if text == "DEFAULT" {
		return kerberosRule{isDefault: true}, nil
	}
	m := kerberosSyntax().FindStringSubmatch(text)
	if m == nil {
		return r, errors.New("is not a rule; write DEFAULT or RULE:[n:format](match)s/from/to/")
	}
	if r.components, err = strconv.Atoi(m[1]); err != nil {
		return r, errors.New("does not have a valid component count")
	}
	r.format = m[2]
	for _, p := range parameter().FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(p[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("uses %s in its format, but only $0 to $%d exist", p, r.components)
		}
	}
	if m[3] != "" {
		pattern := m[3][1 : len(m[3])-1]
		if _, err := regexp.Compile(pattern); err != nil {
			return r, err
		}
		r.match = regexp.MustCompile(`\A(?:` + pattern + `)\z`)
	}
	if m[4] != "" {
		if r.from, err = regexp.Compile(m[5]); err != nil {
			return r, err
		}
		if r.all = m[7] != ""; r.all && r.from.MatchString("") {
			return r, errors.New("combines the flag g with a pattern that matches the empty string")
		}
		if r.to, err = javaReplacement(m[6], r.from.NumSubexp()); err != nil {
			return r, err
		}
	}
	r.change = map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[m[8]]
	return r, nil
}

// javaReplacement converts a Java replacement string to Go's syntax. $1 is a group reference, with as
// many digits as still form an existing group number. A backslash escapes the next character.
func javaReplacement(text string, groups int) (string, error) {
	var out strings.Builder
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			out.WriteString(strings.ReplaceAll(text[i:i+1], "$", "$$"))
		case text[i] == '$':
			group, digits := 0, 0
			for ; i+1 < len(text) && text[i+1] >= '0' && text[i+1] <= '9' && 10*group+int(text[i+1]-'0') <= groups; i++ {
				group, digits = 10*group+int(text[i+1]-'0'), digits+1
			}
			if digits == 0 {
				return "", errors.New("has a $ in its replacement that does not refer to an existing group")
			}
			fmt.Fprintf(&out, "${%d}", group)
		default:
			out.WriteByte(text[i])
		}
	}
	return out.String(), nil
}

// User returns the user name for a principal, given as its components (such as kafka and
// host.example.org) and realm.
func (r KerberosRules) User(name []string, realm string) (string, error) {
	full, params := strings.Join(name, "/")+"@"+realm, slices.Concat([]string{realm}, name)
	if len(name) < 1 || len(name) > 2 || slices.ContainsFunc(params, func(s string) bool { return s == "" || strings.ContainsAny(s, "/@") }) {
		return "", fmt.Errorf("the Kerberos principal %s cannot be mapped to a user name", full)
	}
	for _, one := range r.rules {
		user, fits := one.apply(params, r.realm)
		switch {
		case !fits:
		case user == "" || strings.ContainsAny(user, "/@"):
			return "", fmt.Errorf("the first rule that matches %s maps it to %q, which is not a valid user name", full, user)
		default:
			return user, nil
		}
	}
	return "", fmt.Errorf("no rule of sasl.kerberos.principal.to.local.rules matches %s; the default realm is %q", full, r.realm)
}

// apply applies the rule to a principal. params holds the realm, followed by the name components.
func (r *kerberosRule) apply(params []string, defaultRealm string) (user string, fits bool) {
	if r.isDefault {
		return params[1], params[0] == defaultRealm
	}
	if len(params)-1 != r.components {
		return "", false
	}
	user = parameter().ReplaceAllStringFunc(r.format, func(p string) string {
		n, _ := strconv.Atoi(p[1:]) // checked when the rule was read
		return params[n]
	})
	if r.match != nil && !r.match.MatchString(user) {
		return "", false
	}
	switch {
	case r.from == nil:
	case r.all:
		user = r.from.ReplaceAllString(user, r.to)
	default:
		if at := r.from.FindStringSubmatchIndex(user); at != nil {
			user = user[:at[0]] + string(r.from.ExpandString(nil, r.to, user, at)) + user[at[1]:]
		}
	}
	if r.change != nil {
		user = r.change(user)
	}
	return user, true
}
