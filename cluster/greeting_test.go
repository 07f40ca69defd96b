//go:build e2e

package cluster

import (
	"net"
	"strings"
	"testing"

	"kserver/internal/testkit"
)

// When a client speaks a protocol other than Kafka's, the log names that protocol.
func TestGreetings(t *testing.T) {
	t.Parallel()
	for greeting, want := range map[string]string{
		"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03": "the client uses TLS",
		"GET / HTTP/1.1\r\nHost: x\r\n\r\n":            "the client uses HTTP",
		"PROXY TCP4 127.0.0.1 127.0.0.1 1 2\r\n":       "PROXY protocol",
		"\r\n\r\n\x00\r\nQUIT\n":                       "PROXY protocol",
		"\xff\xff\xff\xff":                             "-1 bytes",
	} {
		log := &testkit.Log{}
		b := start(t, Config{Logger: logger(t, 1, log)}, "io.backend", "epoll")
		c, err := net.Dial("tcp", b.address())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write([]byte(greeting)); err != nil {
			t.Error(err)
		}
		waitFor(t, "a log line", func() bool { return log.Line("connection closed") != "" })
		if line := log.Line("connection closed"); !strings.Contains(line, want) || strings.Contains(line, "last_api") {
			t.Errorf("%q: %s", greeting, line)
		}
		c.Close()
		stopBroker(t, b)
	}
}
