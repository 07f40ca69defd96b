package web

import (
	"log/slog"
	"net/http"
	"testing"
)

// Clients that keep their connections open do not lock out those that come later.
func TestMoreClientsThanConnections(t *testing.T) {
	const limit = 4
	s, err := Listen([]string{"http://127.0.0.1:0"}, limit)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Serve(Config{Logger: slog.New(slog.DiscardHandler)}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for i := range 3 * limit {
		client := http.Client{Transport: &http.Transport{}}
		defer client.CloseIdleConnections()
		resp, err := client.Get(s.URLs()[0])
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.Close != (i >= limit*3/4) {
			t.Fatalf("the connection of client %d is closed: %t", i, resp.Close)
		}
	}
}
