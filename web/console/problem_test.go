package console

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestWhichErrorPagesRecover(t *testing.T) {
	h := &handler{templates: parseTemplates(), logger: slog.New(slog.DiscardHandler), gate: noGate{}}
	for _, c := range []struct {
		method   string
		status   int
		download bool
		want     bool
	}{
		{method: http.MethodGet, status: http.StatusBadGateway, want: true},
		{method: http.MethodGet, status: http.StatusGatewayTimeout, want: true},
		{method: http.MethodGet, status: http.StatusBadGateway, download: true},
		{method: http.MethodPost, status: http.StatusBadGateway},
		{method: http.MethodGet, status: http.StatusBadRequest},
		{method: http.MethodGet, status: http.StatusForbidden},
		{method: http.MethodGet, status: http.StatusNotFound}, // no such page
	} {
		w := httptest.NewRecorder()
		h.fail(&visit{Request: httptest.NewRequest(c.method, "/x", nil), w: w, handler: h, download: c.download}, problem(c.status, "No."))
		if got := strings.Contains(w.Body.String(), "data-failed"); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}
