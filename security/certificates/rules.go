package certificates

import (
	"fmt"
	"regexp"
	"strings"
)

// Rules map the distinguished name of a client certificate to a user name
// (ssl.principal.mapping.rules). The first matching rule applies.
type Rules []rule

// rule is RULE:pattern/replacement/[LU], or DEFAULT without a pattern.
type rule struct {
	whole, part *regexp.Regexp // the pattern, anchored at both ends and unanchored
	last        *regexp.Regexp // the pattern as the shortest suffix; the first group is the text before it
	replacement string
	change      func(string) string // to lower or upper case, or nil
}

// ParseRules parses comma-separated rules. A literal slash in a rule is escaped with a backslash.
func ParseRules(text string) (Rules, error) {
	var rules Rules
	for rest := strings.TrimSpace(text); rest != ""; {
		r, after, err := cutRule(rest)
		if err != nil {
			return nil, err
		}
		if r != nil {
			rules = append(rules, *r)
		}
		after = strings.TrimSpace(after)
		next, separated := strings.CutPrefix(after, ",")
		if after != "" && !separated {
			return nil, fmt.Errorf("unexpected text %q after a rule; separate rules by commas", after)
		}
		rest = strings.TrimSpace(next)
	}
	return rules, nil
}

// cutRule parses the first rule of text. r is nil if there is no rule before the next comma.
func cutRule(text string) (r *rule, rest string, err error) {
	if rest, ok := strings.CutPrefix(text, "DEFAULT"); ok {
		return &rule{}, rest, nil
	}
	if text[0] == ',' {
		return nil, text, nil
	}
	body, ok := strings.CutPrefix(text, "RULE:")
	if !ok {
		return nil, "", fmt.Errorf("%q is not a rule; write DEFAULT or RULE:pattern/replacement/", text)
	}
	pattern, body, ended := cutPart(body)
	replacement, rest, closed := cutPart(body)
	if !ended || !closed {
		return nil, "", fmt.Errorf("%q has too few slashes; write RULE:pattern/replacement/", text)
	}
	r = &rule{replacement: replacement}
	if r.part, err = regexp.Compile(pattern); err != nil {
		return nil, "", fmt.Errorf("invalid pattern in %q: %w", text, err)
	}
	r.whole = regexp.MustCompile(`\A(?:` + pattern + `)\z`)
	r.last = regexp.MustCompile(`\A((?s:.*))(?:` + pattern + `)\z`)
	if after, ok := strings.CutPrefix(rest, "L"); ok {
		r.change, rest = strings.ToLower, after
	} else if after, ok := strings.CutPrefix(rest, "U"); ok {
		r.change, rest = strings.ToUpper, after
	}
	return r, rest, nil
}

// cutPart splits text at the first unescaped slash.
func cutPart(text string) (part, rest string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '/':
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}

// User returns the user name for a distinguished name. If no rule matches, ok is false and the client
// must be rejected.
func (r Rules) User(name string) (user string, ok bool) {
	for _, one := range r {
		if user, ok := one.apply(name); ok {
			return user, true
		}
	}
	return "", false
}

// apply replaces each match of the pattern, provided that the pattern matches the whole name.
func (r *rule) apply(name string) (user string, ok bool) {
	if r.whole == nil {
		return name, true
	}
	if !r.whole.MatchString(name) {
		return "", false
	}
	var out strings.Builder
	end := 0
	matches := r.part.FindAllStringSubmatchIndex(name, -1)
	if m := r.last.FindStringSubmatchIndex(name); m[3] == len(name) && matches[len(matches)-1][0] < len(name) {
		// Java also replaces an empty match after the last character, so .* yields its replacement
		// twice.
		matches = append(matches, append([]int{len(name), len(name)}, m[4:]...))
	}
	for _, match := range matches {
		out.WriteString(name[end:match[0]])
		r.expand(&out, name, match)
		end = match[1]
	}
	out.WriteString(name[end:])
	if user = out.String(); r.change != nil {
		user = r.change(user)
	}
	return user, true
}

// expand writes the replacement for a match: $1 is the first group and ${name} a named group.
// References to unknown groups and escaped characters are copied literally.
func (r *rule) expand(out *strings.Builder, name string, match []int) {
	for rest := r.replacement; rest != ""; {
		group, length := r.group(rest, len(match)/2)
		switch {
		case length > 0:
			if from := match[2*group]; from >= 0 {
				out.WriteString(name[from:match[2*group+1]])
			}
		case rest[0] == '\\' && len(rest) > 1:
			out.WriteByte(rest[1])
			length = 2
		default:
			out.WriteByte(rest[0])
			length = 1
		}
		rest = rest[length:]
	}
}

// group parses the group reference at the start of text and returns its length, or 0 if there is none.
// A number takes as many digits as still form an existing group number.
func (r *rule) group(text string, groups int) (group, length int) {
	if text[0] != '$' {
		return 0, 0
	}
	if inside, ok := strings.CutPrefix(text, "${"); ok {
		key, _, closed := strings.Cut(inside, "}")
		if group = r.part.SubexpIndex(key); closed && group > 0 {
			return group, len("${}") + len(key)
		}
		return 0, 0
	}
	for length = 1; length < len(text); length++ {
		digit := int(text[length]) - '0'
		if digit < 0 || digit > 9 || 10*group+digit >= groups {
			break
		}
		group = 10*group + digit
	}
	if length == 1 {
		return 0, 0
	}
	return group, length
}
