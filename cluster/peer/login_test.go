package peer

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
	"kserver/security/sasl"
)

// scripted is a SASL mechanism with one message per server response. It completes with its last
// message, which may be empty.
type scripted []string

func (s scripted) Name() string { return "SCRIPTED" }

func (s scripted) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	rest := s[1:]
	return &rest, []byte(s[0]), nil
}

func (s *scripted) Challenge([]byte) (done bool, message []byte, err error) {
	if len(*s) == 0 {
		return false, nil, errors.New("the login should be over")
	}
	message = []byte((*s)[0])
	*s = (*s)[1:]
	return len(*s) == 0, message, nil
}

// TestLastMessage checks that a mechanism's final message is sent exactly once.
func TestLastMessage(t *testing.T) {
	known := versions{protocol.KeySaslAuthenticate: {Min: 0, Max: 2}}
	for _, c := range []struct {
		script scripted
		want   []string
	}{{scripted{"a", ""}, []string{"a"}}, {scripted{"a", "b", ""}, []string{"a", "b"}}, {scripted{"a", "b"}, []string{"a", "b"}}} {
		var sent []string
		lifetime, err := login(t.Context(), c.script, "h:1", known, func(req kmsg.Request) (kmsg.Response, error) {
			if r, ok := req.(*kmsg.SASLAuthenticateRequest); ok {
				if sent = append(sent, string(r.SASLAuthBytes)); len(sent) > len(c.want) {
					return nil, errors.New("too many messages")
				}
				return &kmsg.SASLAuthenticateResponse{SessionLifetimeMillis: 1000}, nil
			}
			return kmsg.NewPtrSASLHandshakeResponse(), nil
		})
		if err != nil || lifetime != time.Second || !slices.Equal(sent, c.want) {
			t.Errorf("%q: sent %q, %v, %v", c.script, sent, lifetime, err)
		}
	}
}
