package front

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"

	"kserver/netio"
	"kserver/security/certificates"
)

// greetings holds the first bytes of other protocols that clients use on a listener by mistake. The
// broker reads those bytes as a frame length.
var greetings = []struct{ begin, hint string }{
	{"\x16\x03", "the client uses TLS, but this listener is PLAINTEXT: set security.protocol=PLAINTEXT in the client; " +
		sameProtocol},
	{"GET ", speaksHTTP}, {"HEAD", speaksHTTP}, {"POST", speaksHTTP}, {"PUT ", speaksHTTP}, {"OPTI", speaksHTTP}, {"PRI ", speaksHTTP},
	{"PROX", speaksProxy}, {"\r\n\r\n", speaksProxy},
}

const (
	sameProtocol = "if the client is another node, give the listener the same protocol in listener.security.protocol.map of all nodes"
	speaksHTTP   = "the client uses HTTP, but this listener is for Kafka clients: HTTP is served on metrics.listeners"
	speaksProxy  = "a proxy in front of the broker sends the PROXY protocol: disable it in the proxy"
)

func handshakeAdvice(cause string, err error) string {
	return cmp.Or(certificates.Advice(err), adviceByCause[cause])
}

// adviceByCause maps the cause of a failed TLS handshake to advice on the settings to check.
var adviceByCause = map[string]string{
	"plaintext": sameProtocol,
	"refused_by_client": "the certificate in ssl.keystore.location must name the host that the client connects to, " +
		"and come from a CA in the client's ssl.truststore.location",
	"client_certificate": "the client needs a certificate in its ssl.keystore.location from a CA in this node's ssl.truststore.location, " +
		"because ssl.client.auth requests a client certificate",
	"negotiation": "ssl.enabled.protocols and ssl.cipher.suites must overlap with those of the client",
}

// greetingHint returns advice if err shows that the client speaks another protocol, else "".
func greetingHint(err error) string {
	length, ok := errors.AsType[netio.FrameLengthError](err)
	if !ok {
		return ""
	}
	begin := binary.BigEndian.AppendUint32(nil, uint32(length))
	for _, g := range greetings {
		if bytes.HasPrefix(begin, []byte(g.begin)) {
			return g.hint
		}
	}
	return ""
}
