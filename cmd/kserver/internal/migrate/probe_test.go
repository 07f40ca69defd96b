package migrate

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kserver/client"
	"kserver/cluster/configs"
)

// answering returns a dialer whose connections answer their first request with the result of respond.
func answering(respond func(version int16) []byte) client.DialFunc {
	return func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			request := make([]byte, 256)
			far.Read(request)
			response := respond(int16(binary.BigEndian.Uint16(request[6:])))
			copy(response[4:], request[8:12]) // the correlation id
			far.Write(response)
		}()
		return near, nil
	}
}

func TestProbe(t *testing.T) {
	zooKeeperBroker := answering(func(version int16) []byte {
		resp := kmsg.ApiVersionsResponse{Version: version, ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: int16(kmsg.Fetch), MaxVersion: 12}}}
		if version > 3 {
			resp.Version, resp.ErrorCode = 0, kerr.UnsupportedVersion.Code
		}
		body := resp.AppendTo(make([]byte, 4))
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
	})
	s := survey{answers: map[int32]answer{}}
	s.node(5)
	failures := s.probeNodes(t.Context(), zooKeeperBroker, func(*Node) bool { return true })
	if s.findZooKeeper(); len(s.Blockers) != 1 || !strings.Contains(s.Blockers[0], "ZooKeeper is in use (node 5)") || !s.answers[5].before4() {
		t.Errorf("%v, %v", s.Blockers, failures)
	}
	warnings := strings.Join(s.answers[5].clientWarnings(), "; ")
	if !strings.Contains(warnings, "kafka-node") || !strings.Contains(warnings, "Burrow") {
		t.Errorf("the warnings for an old broker: %s", warnings)
	}

	webServer := answering(func(int16) []byte { return []byte("HTTP/1.1 400 Bad Request\r\n\r\n") })
	if _, err := probe(t.Context(), webServer, "a:1"); err == nil || !strings.Contains(err.Error(), "Kafka's protocol") {
		t.Errorf("a web server: %v", err)
	}
}

func TestCredentialsForControllers(t *testing.T) {
	s := survey{Target: Target{Brokers: client.Config{SASL: plain.Auth{}.AsMechanism()}}}
	for _, c := range []struct {
		listener         configs.Protocol
		userTLS          bool
		connects, logsIn bool
	}{
		{configs.Plaintext, false, true, false},
		{configs.SASLPlaintext, false, true, true},
		{configs.SASLPlaintext, true, true, false}, // the password would be readable
		{configs.SSL, true, true, false},
		{configs.SASLSSL, true, true, true},
		{configs.SASLSSL, false, false, false},
	} {
		cfg := s.controllerConfig(c.listener, c.userTLS, true)
		if connects := cfg != nil; connects != c.connects || connects && (cfg.SASL != nil) != c.logsIn {
			t.Errorf("%+v: %+v", c, cfg)
		}
	}
}
