package configs

import (
	"fmt"
	"slices"
	"strings"
)

// Protocol is the security protocol of a listener. Its values are the codes used in broker registrations.
type Protocol int16

// Kafka's security protocols.
const (
	Plaintext     Protocol = 0
	SSL           Protocol = 1
	SASLPlaintext Protocol = 2
	SASLSSL       Protocol = 3
)

var protocolNames = []string{Plaintext: "PLAINTEXT", SSL: "SSL", SASLPlaintext: "SASL_PLAINTEXT", SASLSSL: "SASL_SSL"}

// String returns Kafka's name of the protocol, such as SASL_SSL.
func (p Protocol) String() string { return protocolNames[p] }

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether clients log in by SASL.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

// parseProtocol reads the name of a protocol in any letter case.
func parseProtocol(name string) (Protocol, error) {
	i := slices.Index(protocolNames, strings.ToUpper(name))
	if i < 0 {
		return 0, fmt.Errorf("%q is not a security protocol; use one of %s", strings.ToUpper(name), strings.Join(protocolNames, ", "))
	}
	return Protocol(i), nil
}

// parseProtocolMap reads listener.security.protocol.map: the protocol of each listener, by its name in upper case.
func parseProtocolMap(text string) (map[string]Protocol, error) {
	protocols := make(map[string]Protocol)
	for _, item := range splitList(text) {
		i := strings.LastIndex(item, ":")
		if i <= 0 {
			return nil, fmt.Errorf("%q is not of the form NAME:PROTOCOL", item)
		}
		name := strings.ToUpper(strings.TrimSpace(item[:i]))
		protocol, err := parseProtocol(strings.TrimSpace(item[i+1:]))
		if err != nil {
			return nil, err
		}
		if _, twice := protocols[name]; twice {
			return nil, fmt.Errorf("listener %s is mapped twice", name)
		}
		protocols[name] = protocol
	}
	return protocols, nil
}
