package manual

import (
	_ "embed"
	"slices"
	"testing"
)

// Every block of settings is used by an example, or says why it is not.
func TestSettingsAreStarted(t *testing.T) {
	for _, p := range manual(t) {
		for _, b := range p.blocks {
			if b.language == "properties" && !slices.Contains([]string{"file", "on", "installed", "edited", "added", "not run"}, b.mark) {
				t.Errorf("%s:%d: no test starts these settings", p.path, b.line)
			}
		}
	}
}
