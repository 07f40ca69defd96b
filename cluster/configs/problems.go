package configs

import (
	"fmt"
	"strings"

	"kserver/internal/lazy"
)

// Problem is one mistake in a broker's configuration.
type Problem struct {
	// Setting is the invalid setting. Its Key is empty if the problem is not caused by a single value.
	Setting Setting
	// Message says what is wrong, and Hint what to do.
	Message string
	Hint    string

	sensitive bool
	unknown   bool // the key is unknown
}

// String returns the problem in one line: where: key=value: message; hint.
func (p Problem) String() string {
	var out strings.Builder
	if p.Setting.Where != "" {
		out.WriteString(p.Setting.Where + ": ")
	}
	switch {
	case p.unknown: // omit the value, which may be a secret
		out.WriteString(p.Setting.Key + ": ")
	case p.Setting.Key != "":
		out.WriteString(p.Setting.shown(p.sensitive) + ": ")
	}
	out.WriteString(p.Message)
	if p.Hint != "" {
		out.WriteString("; " + p.Hint)
	}
	return out.String()
}

// shown returns key=value, with variables unexpanded and secrets hidden.
func (s Setting) shown(sensitive bool) string { return s.Key + "=" + s.text(sensitive) }

// oneVariable matches a value that is a single variable, and so contains no secret itself.
var oneVariable = lazy.Regexp(`\A\$\{[^{}]*\}\z`)

func (s Setting) text(sensitive bool) string {
	switch {
	case sensitive && !oneVariable().MatchString(s.Written):
		return hidden
	case s.Written != "":
		return s.Written
	}
	return s.Value
}

// Problems is the error of ParseBroker: all mistakes it found, at least one.
type Problems []Problem

// Error returns the problems, one per line.
func (p Problems) Error() string {
	lines := make([]string, 0, len(p)+1)
	if len(p) > 1 {
		lines = append(lines, fmt.Sprintf("%d problems in the configuration:", len(p)))
	}
	for _, problem := range p {
		lines = append(lines, problem.String())
	}
	return strings.Join(lines, "\n")
}
