package jsonschema

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	library "github.com/santhosh-tekuri/jsonschema/v6"
)

// spaces is what \s means in ECMA 262, and nonSpaces what \S means, as the inside of a class.
const (
	spaces    = `\t-\r \xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}`
	nonSpaces = `\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}` +
		`\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`
)

// sourceOnly is the library's view of a pattern. The library runs patterns only to validate values, which
// this package does itself.
type sourceOnly string

func (s sourceOnly) String() string        { return string(s) }
func (sourceOnly) MatchString(string) bool { panic("the library has run a schema's pattern") }

// checkPattern is the library's RegexpEngine. It refuses what is malformed in every dialect. No budget
// covers it, so it does not use RE2's parser, whose time is quadratic.
func checkPattern(source string) (library.Regexp, error) {
	if code := findMistake(source); code != "" {
		return nil, errors.New(code.String())
	}
	return sourceOnly(source), nil
}

// findMistake returns the first mistake in the structure of a pattern, or "".
func findMistake(source string) syntax.ErrorCode {
	depth, previous := 0, byte('|')
	for rest := source; rest != ""; {
		c := rest[0]
		switch rest = rest[1:]; c {
		case '\\':
			if rest == "" {
				return syntax.ErrTrailingBackslash
			}
			if rest[0] == 'Q' { // it starts a quotation in some dialects
				return ""
			}
			rest = rest[1:]
		case '[':
			var code syntax.ErrorCode
			if rest, code = skipClass(strings.TrimPrefix(rest, "^")); code != "" {
				return code
			}
		case '(':
			depth, rest = depth+1, strings.TrimPrefix(rest, "?")
		case ')':
			if depth--; depth < 0 {
				return syntax.ErrUnexpectedParen
			}
		case '*', '+', '?':
			if previous == '(' || previous == '|' {
				return syntax.ErrMissingRepeatArgument
			}
		}
		previous = c
	}
	if depth > 0 {
		return syntax.ErrMissingParen
	}
	return ""
}

// skipClass returns what follows the class that s is inside of. It checks the ranges before the first escape.
func skipClass(s string) (rest string, _ syntax.ErrorCode) {
	for escaped := false; s != ""; {
		low, n := utf8.DecodeRuneInString(s)
		switch s = s[n:]; {
		case low == ']':
			return s, ""
		case low == '\\':
			s, escaped = s[min(1, len(s)):], true
		case !escaped && len(s) > 1 && s[0] == '-' && s[1] != ']' && s[1] != '\\':
			high, n := utf8.DecodeRuneInString(s[1:])
			if s = s[1+n:]; high < low {
				return "", syntax.ErrInvalidCharRange
			}
		}
	}
	return "", syntax.ErrMissingBracket
}

// translate rewrites a pattern of ECMA 262 for RE2, if RE2 can express it. The result never has the flag i,
// with which RE2's parser visits each character of a range.
func translate(source string) (_ string, ok bool) {
	var out strings.Builder
	inClass := false
	for rest := source; rest != ""; {
		text, n := rest[:1], 1
		switch {
		case rest[0] == '\\' && len(rest) > 1:
			if text, n, ok = translateEscape(rest, inClass); !ok {
				return "", false
			}
		case inClass && rest[0] == '[':
			text = `\[`
		case inClass:
			inClass = rest[0] != ']'
		case strings.HasPrefix(rest, "[]"):
			text, n = `[^\x00-\x{10ffff}]`, 2
		case strings.HasPrefix(rest, "[^]"):
			text, n = `(?s:.)`, 3
		case rest[0] == '[':
			inClass = true
		case rest[0] == '.':
			text = `[^\n\r\x{2028}\x{2029}]`
		case strings.HasPrefix(rest, "(?") && !strings.HasPrefix(rest, "(?:"):
			if named := len(rest) > 3 && rest[2] == '<' && rest[3] != '=' && rest[3] != '!'; !named {
				return "", false // lookaround or flags
			}
		}
		out.WriteString(text)
		rest = rest[n:]
	}
	return out.String(), true
}

// translateEscape translates the escape at the start of s, which has n bytes.
func translateEscape(s string, inClass bool) (text string, n int, ok bool) {
	switch c := s[1]; {
	case c == 's' || c == 'S':
		if text = spaces; c == 'S' {
			text = nonSpaces
		}
		if inClass {
			return text + classEnd(c), 2, true
		}
		return "[" + text + "]", 2, true
	case c == 'b' && inClass:
		return `\x08`, 2, true
	case c == 'c' && len(s) > 2 && 'a' <= s[2]|0x20 && s[2]|0x20 <= 'z':
		return fmt.Sprintf(`\x%02x`, s[2]%32), 3, true
	case c == 'u' && strings.HasPrefix(s[2:], "{"):
		return `\x`, 2, true
	case c == 'u' && len(s) >= 6:
		if r, err := strconv.ParseUint(s[2:6], 16, 16); err == nil {
			return `\x{` + s[2:6] + "}", 6, !utf16.IsSurrogate(rune(r))
		}
	case c == 'k' || '1' <= c && c <= '9' || c == 'Q': // a backreference, or a quotation, which ECMA 262 lacks
		return "", 0, false
	}
	return s[:2], 2, true
}

// classEnd returns a class that \s or \S includes. It follows their ranges, so that a hyphen after it
// stays a hyphen.
func classEnd(c byte) string {
	if c == 'S' {
		return `\d`
	}
	return `\s`
}

// areDisjoint reports whether two patterns demand different prefixes, so that no string matches both.
func areDisjoint(a, b string) bool {
	a, b = literalPrefix(a), literalPrefix(b)
	return !strings.HasPrefix(a, b) && !strings.HasPrefix(b, a)
}

func literalPrefix(source string) string {
	rest, anchored := strings.CutPrefix(source, "^")
	if !anchored || strings.Contains(rest, "|") {
		return ""
	}
	end := strings.IndexFunc(rest, func(r rune) bool { return r > '~' || strings.ContainsRune(`\^$.*+?()[]{}`, r) })
	if end < 0 {
		return rest
	}
	if end > 0 && strings.Contains("*?{", rest[end:end+1]) { // the last character is optional
		end--
	}
	return rest[:end]
}
