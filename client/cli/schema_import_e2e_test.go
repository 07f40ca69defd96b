//go:build e2e

package cli

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"kserver/internal/testkit/slowtest"
)

// Whichever write fails, alone or with all later ones, the next import completes the copy.
func TestInterruptedImport(t *testing.T) {
	slowtest.SkipIfShort(t)
	source := newSource(t)
	summary := func(r *testRegistry) string {
		return r.run(0, "list --deleted") + r.run(0, "import --dry-run -o json "+source.url)
	}
	want := strings.ReplaceAll(summary(source), source.url, "")
	for _, lasting := range []bool{false, true} {
		for n := int32(1); ; n++ {
			target := newTestRegistry(t)
			var writes atomic.Int32
			target.first(func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodGet {
					return false
				}
				if i := writes.Add(1); i < n || i > n && !lasting {
					return false
				}
				http.Error(w, `{"error_code":50001,"message":"broken"}`, http.StatusInternalServerError)
				return true
			})
			out, err := execute(nil, "schema", "import", source.url, "--registry", target.url)
			if (err == nil) != (writes.Load() < n) {
				t.Fatalf("write %d of %d has failed: %v", n, writes.Load(), err)
			}
			if err == nil {
				break
			}
			target.intercept.Store(nil)
			if strings.Contains(target.run(0, "mode"), "IMPORT") && !strings.Contains(out, "the registry may be left in the mode IMPORT") {
				t.Errorf("write %d: no word of the mode: %s", n, out)
			}
			target.run(0, "import "+source.url)
			if got := strings.ReplaceAll(summary(target), target.url, ""); got != want {
				t.Errorf("write %d: the target has\n%s\nthe source has\n%s", n, got, want)
			}
		}
	}
}
