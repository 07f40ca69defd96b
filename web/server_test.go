package web

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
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

func TestTooManyHeaderFields(t *testing.T) {
	r, w := httptest.NewRequest("GET", "http://localhost/", nil), httptest.NewRecorder()
	for i := range 1000 {
		r.Header.Add(fmt.Sprint("X", i%2), "")
	}
	if guard(Config{}, http.NotFoundHandler()).ServeHTTP(w, r); w.Code != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("status %d", w.Code)
	}
}

// Unfinished large headers displace each other, and no request that is being served.
func TestLargeHeadersAreBounded(t *testing.T) {
	s, err := Listen([]string{"http://127.0.0.1:0"}, 2*maxLargeHeaders)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	arrived, resume := make(chan struct{}), make(chan struct{})
	s.Serve(Config{Logger: slog.New(slog.DiscardHandler)}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-resume
	}))
	send := func(end string) net.Conn {
		c, err := net.Dial("tcp", strings.TrimPrefix(s.URLs()[0], "http://"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		fmt.Fprintf(c, "GET / HTTP/1.0\r\nHost: localhost\r\nX: %s%s", strings.Repeat("x", smallHeader), end)
		return c
	}
	served := send("\r\n\r\n")
	<-arrived

	// The oldest is a pipe, which no timeout closes.
	client, server := net.Pipe()
	oldest := &meteredConn{Conn: server, large: &s.large}
	go func() { _, _ = io.Copy(io.Discard, oldest) }()
	for _, size := range []int{smallHeader + 1, 1} { // the second write waits until the first is counted
		if _, err := client.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
	}
	for range maxLargeHeaders {
		defer send("").Close()
	}
	if _, err := client.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the oldest connection: %v", err)
	}
	close(resume)
	if response, err := io.ReadAll(served); !strings.Contains(string(response), "200 OK") {
		t.Errorf("the request that was being served: %q, %v", response, err)
	}
}
