package peer

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// These errors describe configuration mismatches between two nodes, and are reported to Config.Failed.
// Config.Failed also receives ErrLogin, WrongNodeError and the errors of Config.Protect.
var (
	// ErrSecurityProtocol means that only one of the two ends uses TLS, or only one uses SASL.
	ErrSecurityProtocol = errors.New("the two nodes may map the listener to different protocols in listener.security.protocol.map")
	// ErrMechanism means that the other node has not enabled this node's SASL mechanism. It is wrapped
	// together with ErrLogin.
	ErrMechanism = errors.New("SASL mechanism not enabled")
	// ErrNotAuthorized means that the other node's ACLs deny a request from this node.
	ErrNotAuthorized = errors.New("not authorized")
)

// IsRejection reports whether a request failed although something runs at the node's address, because the security
// settings of the two ends do not match.
func IsRejection(err error) bool {
	remote, _ := errors.AsType[*net.OpError](err)
	return errors.Is(err, ErrLogin) || errors.Is(err, ErrSecurityProtocol) || errors.Is(err, ErrNotAuthorized) ||
		errors.Is(err, ErrNoCredentials) || errors.As(err, new(*tls.CertificateVerificationError)) ||
		errors.As(err, new(x509.HostnameError)) || errors.As(err, new(x509.UnknownAuthorityError)) ||
		errors.As(err, new(x509.CertificateInvalidError)) || remote != nil && remote.Op == "remote error" // a TLS alert
}

// firstError returns the top-level error code of a response or, if there is none, the code of its
// first entry. That is enough, because a rejection of the sender applies to all entries.
func firstError(resp kmsg.Response) protocol.ErrorCode {
	switch r := resp.(type) { // fast path for frequent responses, without reflection
	case *protocol.RaftMessagesResponse:
		return protocol.ErrorCode(r.ErrorCode)
	case *kmsg.FetchResponse:
		if r.ErrorCode == 0 && len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			return protocol.ErrorCode(r.Topics[0].Partitions[0].ErrorCode)
		}
		return protocol.ErrorCode(r.ErrorCode)
	}
	return firstErrorIn(reflect.ValueOf(resp).Elem())
}

func firstErrorIn(v reflect.Value) protocol.ErrorCode {
	if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
		return protocol.ErrorCode(code.Int())
	}
	for i := range v.NumField() {
		if f := v.Field(i); f.Kind() == reflect.Slice && f.Len() > 0 && f.Index(0).Kind() == reflect.Struct {
			return firstErrorIn(f.Index(0))
		}
	}
	return protocol.None
}
