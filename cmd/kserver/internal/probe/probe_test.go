package probe

import (
	"io"
	"net"
	"strings"
	"testing"

	"kserver/cluster/configs"
)

func TestInvalidResponsesAreUnhealthy(t *testing.T) {
	const notKafka = "does not respond like a Kafka broker"
	for _, c := range []struct{ name, response, want string }{
		{"none", "", "does not respond: EOF"},
		{"HTTP", "HTTP/1.1 400 Bad Request\r\n\r\n", notKafka},
		{"partial", "\x00\x00\x00\x20\x00\x00\x00\x07\x00\x00", notKafka},
		{"UNSUPPORTED_VERSION", "\x00\x00\x00\x06\x00\x00\x00\x07\x00\x23", notKafka},
	} {
		if err := askVersions(t.Context(), respondOnce(t, c.response), false); err == nil || !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

// respondOnce returns a listener that sends the response to its first client.
func respondOnce(t *testing.T, response string) configs.Listener {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		if conn, err := l.AcceptTCP(); err == nil {
			defer conn.Close()
			io.WriteString(conn, response)
			conn.CloseWrite()
			io.Copy(io.Discard, conn) // closing with an unread request would reset the connection
		}
	}()
	return configs.Listener{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port}
}
