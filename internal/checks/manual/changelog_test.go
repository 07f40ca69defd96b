package manual

import (
	"slices"
	"strings"
	"testing"
)

// The two newest entries of the changelog have three parts, and are short enough to read before an upgrade.
func TestChangelog(t *testing.T) {
	const maxWords = 780 // as wc counts them
	want := []string{"What is new", "What everyone must do", "What only some must do"}
	entries := strings.Split(pages(t, "CHANGELOG.md")[0].text, "\n## ")[1:]
	for _, entry := range entries[:2] {
		release, _, _ := strings.Cut(entry, "\n")
		var parts []string
		for line := range strings.Lines(entry) {
			if heading, ok := strings.CutPrefix(line, "### "); ok {
				parts = append(parts, strings.TrimSpace(heading))
			}
		}
		if !slices.Equal(parts, want) {
			t.Errorf("%s has the parts %q, want %q", release, parts, want)
		}
		if words := len(strings.Fields(entry)); words > maxWords {
			t.Errorf("%s has %d words, want at most %d: leave out what doctor reports, or needs no action", release, words, maxWords)
		}
	}
}
