package peer

import (
	"errors"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// The mistakes in the settings of two nodes that Config.Failed is told of, besides ErrLogin,
// WrongNodeError and the errors of Config.Protect.
var (
	// ErrSecurityProtocol says that only one of the two ends uses TLS, or SASL.
	ErrSecurityProtocol = errors.New("the listener may have another protocol in listener.security.protocol.map of that node than of this one")
	// ErrMechanism says that the other node has not enabled the SASL mechanism of this one. It comes with ErrLogin.
	ErrMechanism = errors.New("SASL mechanism not enabled")
	// ErrNotAuthorized says that the ACLs of the other node refuse a request of this one.
	ErrNotAuthorized = errors.New("not authorized")
)

// firstError returns the error code of a response or, without one, that of its first entry. A refusal
// of the sender applies to all entries.
func firstError(resp kmsg.Response) protocol.ErrorCode {
	switch r := resp.(type) { // the frequent ones, without reflection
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
