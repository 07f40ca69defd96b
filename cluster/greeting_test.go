package cluster

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
)

// lineLog is an io.Writer that can be read while it is written to.
type lineLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lineLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lineLog) line(with string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		if strings.Contains(line, with) {
			return line
		}
	}
	return ""
}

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
		log := &lineLog{}
		b := startBrokerWith(t, "epoll", t.TempDir(), slog.New(slog.NewTextHandler(log, nil)))
		c, err := net.Dial("tcp", b.address())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write([]byte(greeting)); err != nil {
			t.Error(err)
		}
		waitFor(t, "a log line", func() bool { return log.line("connection closed") != "" })
		if line := log.line("connection closed"); !strings.Contains(line, want) || strings.Contains(line, "last_api") {
			t.Errorf("%q: %s", greeting, line)
		}
		c.Close()
		stopBroker(t, b)
	}
}
