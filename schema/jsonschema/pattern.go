package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf16"

	library "github.com/santhosh-tekuri/jsonschema/v6"
)

// A pattern above these limits is kept, but never run.
const (
	maxPatternBytes        = 16 << 10
	maxPatternInstructions = 100_000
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

// checkPattern is the library's RegexpEngine. It refuses what is malformed in every dialect.
func checkPattern(source string) (library.Regexp, error) {
	if len(source) > maxPatternBytes {
		return sourceOnly(source), nil
	}
	outline, _ := translate(source, true)
	_, err := syntax.Parse(outline, syntax.Perl)
	if e, ok := errors.AsType[*syntax.Error](err); ok {
		switch e.Code {
		case syntax.ErrMissingBracket, syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrTrailingBackslash,
			syntax.ErrMissingRepeatArgument, syntax.ErrInvalidCharRange:
			return nil, errors.New(e.Code.String())
		}
	}
	return sourceOnly(source), nil
}

// translate rewrites a pattern of ECMA 262 for RE2. If the result is not exact, it has only the same
// structure. With outline, it also leaves out the classes that are expensive to parse.
func translate(source string, outline bool) (_ string, exact bool) {
	var out strings.Builder
	exact = true
	inClass := false
	for rest := source; rest != ""; {
		text, n, ok := rest[:1], 1, true
		switch {
		case rest[0] == '\\' && len(rest) > 1:
			text, n, ok = translateEscape(rest, inClass, outline)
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
		case rest[0] == '.' && !outline:
			text = `[^\n\r\x{2028}\x{2029}]`
		case strings.HasPrefix(rest, "(?") && !strings.HasPrefix(rest, "(?:"):
			// A named group needs no change. Lookaround and flags become the text of a plain group.
			if named := len(rest) > 3 && rest[2] == '<' && rest[3] != '=' && rest[3] != '!'; !named {
				text, n, ok = "(", 2, false
			}
		}
		out.WriteString(text)
		rest, exact = rest[n:], exact && ok
	}
	return out.String(), exact
}

// translateEscape translates the escape at the start of s, which has n bytes.
func translateEscape(s string, inClass, outline bool) (text string, n int, exact bool) {
	switch c := s[1]; {
	case (c == 's' || c == 'S') && !outline:
		if text = spaces; c == 'S' {
			text = nonSpaces
		}
		if inClass {
			return text + classEnd(c), 2, true
		}
		return "[" + text + "]", 2, true
	case (c == 'p' || c == 'P') && outline:
		return `\w`, 2, false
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
	case c == 'k' || '1' <= c && c <= '9': // a backreference
		return `\w`, 2, false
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

// match reports whether s matches a pattern.
func (j *job) match(source, s string) answer {
	j.spend(1 + len(source)/bytesPerStep)
	p, ok := j.regexps[source]
	if !ok {
		p = j.compile(source)
		j.regexps[source] = p
	}
	if p.regexp == nil {
		return maybe
	}
	j.spend(2 + len(s)*p.size/bytesPerStep)
	if p.regexp.MatchString(s) {
		return yes
	}
	return no
}

func (j *job) compile(source string) compiledPattern {
	const stepsPerUnicodeClass = 4000
	if len(source) > maxPatternBytes {
		return compiledPattern{}
	}
	j.spend(200 + 40*len(source) + stepsPerUnicodeClass*strings.Count(strings.ToLower(source), `\p`))
	expression, exact := translate(source, false)
	tree, err := syntax.Parse(expression, syntax.Perl)
	if !exact || err != nil || instructions(tree) > maxPatternInstructions {
		return compiledPattern{}
	}
	size := instructions(tree)
	j.spend(20 * size)
	compiled, _ := regexp.Compile(expression)
	return compiledPattern{compiled, size}
}

// instructions estimates the size of the program for an expression.
func instructions(re *syntax.Regexp) int {
	size := 1
	if re.Op == syntax.OpLiteral {
		size = len(re.Rune)
	}
	for _, sub := range re.Sub {
		size += instructions(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return size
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
