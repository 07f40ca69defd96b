package metrics

import (
	"net/http"
	"testing"
)

func TestOnlyLocalNamesAreLocal(t *testing.T) {
	for host, want := range map[string]bool{"127.0.0.1:9404": true, "[::1]:9404": true, "localhost": true, "other.example:9404": false} {
		if got := fromLocalhost(&http.Request{Host: host, RemoteAddr: "127.0.0.1:50000"}); got != want {
			t.Errorf("%s: %v", host, got)
		}
	}
}
