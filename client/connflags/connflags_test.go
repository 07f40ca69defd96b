package connflags

import (
	"strings"
	"testing"
)

func TestClosedHint(t *testing.T) {
	for want, flags := range map[string]Flags{
		"require TLS (--tls) or SASL (--sasl)":  {},
		"require SASL (--sasl)":                 {tls: true},
		"accept plain, and does it require TLS": {saslMechanism: "plain"},
		"does the listener accept plain,":       {tls: true, saslMechanism: "plain"},
		"match a.properties":                    {file: "a.properties", envFile: "b.properties"},
	} {
		if hint := flags.ClosedHint(); !strings.Contains(hint, want) || strings.Contains(hint, EnvFile) {
			t.Errorf("%q, want %q", hint, want)
		}
	}
}
