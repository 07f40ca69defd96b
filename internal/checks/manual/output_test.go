package manual

import (
	"regexp"
	"strings"
	"testing"
)

var (
	// logLine is a line of the broker's log, which the pages leave out.
	logLine = regexp.MustCompile(`(?m)^(time=\S+ level=|\{"time":").*\n?`)
	gap     = regexp.MustCompile(`[ \t]+`)
)

// normal removes the broker's log lines and trailing empty lines, and collapses white space.
func normal(text string) string {
	text = gap.ReplaceAllString(logLine.ReplaceAllString(text, ""), " ")
	text = strings.ReplaceAll(text, " \n", "\n")
	return strings.TrimRight(text, " \n") + "\n"
}

// shows reports whether a page shows what was printed.
func shows(page, printed string) bool {
	var b strings.Builder
	for line := range strings.Lines(normal(page)) {
		if strings.TrimSpace(line) == "..." {
			b.WriteString(`(.*\n)*`)
		} else {
			b.WriteString(strings.ReplaceAll(regexp.QuoteMeta(line), `\.\.\.`, `.*`))
		}
	}
	return regexp.MustCompile(`^(` + b.String() + `)$`).MatchString(normal(printed))
}

func TestShows(t *testing.T) {
	for _, c := range []struct {
		page, printed string
		want          bool
	}{
		{"a b\n", "a   b\n\n", true},
		{"a\n", "a\nb\n", false},
		{"a\n...\n", "a\nb\nc\n", true},
		{"a\n...\n", "a\n", true},
		{"a\n...\nd\n", "a\nb\nc\n", false},
		{"took ... ms, ... in all\n", "took 17 ms, 20 in all\n", true},
		{"took ... ms\n", "took 17 s\n", false},
		{"(a.c) [x]*\n", "(abc) [x]*\n", false},
		{"a\n", "time=2026-01-01T00:00:00Z level=INFO msg=started\na\n", true},
		{"...a\n", "b\n", false},
	} {
		if got := shows(c.page, c.printed); got != c.want {
			t.Errorf("%q shows %q: %v", c.page, c.printed, got)
		}
	}
}
