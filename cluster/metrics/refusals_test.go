package metrics

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestOldRefusalsAreForgotten(t *testing.T) {
	var f refusals
	r, now := httptest.NewRequest(http.MethodGet, Path, nil), time.Now()
	for i, step := range []struct {
		after time.Duration
		warns bool
	}{{0, false}, {time.Minute, false}, {time.Minute, true}, {refusalsFor, false}} {
		now = now.Add(step.after)
		f.note(r, http.StatusForbidden, now)
		if got := f.warnings(now); (got != nil) != step.warns || f.warnings(now.Add(refusalsFor)) != nil {
			t.Errorf("step %d: %q", i, got)
		}
	}
}
