package s3

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kserver/engine/objstore"
)

func TestQuotaIsNoDenial(t *testing.T) {
	for code, status := range map[string]int{"QuotaExceeded": http.StatusForbidden, "XMinioAdminBucketQuotaExceeded": http.StatusBadRequest} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		}))
		_, err := open(t, server.URL, "test", testSecret).Put(t.Context(), "k", strings.NewReader("x"), 1, objstore.Condition{})
		if !errors.Is(err, objstore.ErrFull) {
			t.Errorf("%s: %v", code, err)
		}
		server.Close()
	}
}
