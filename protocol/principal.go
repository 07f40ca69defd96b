package protocol

import (
	"bytes"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol/flexible"
)

// Principal is the identity of a client.
type Principal struct {
	Type, Name string
	// TokenAuthenticated is true if the client authenticated with a delegation token.
	TokenAuthenticated bool
}

// UserType is the Type of all authenticated users and of Anonymous.
const UserType = "User"

// Anonymous is the principal of unauthenticated clients.
var Anonymous = Principal{Type: UserType, Name: "ANONYMOUS"}

// String returns Type:Name, the form used in ACLs.
func (p Principal) String() string { return p.Type + ":" + p.Name }

// Append appends the principal as brokers write it in an Envelope (Kafka's DefaultPrincipalData).
func (p Principal) Append(dst []byte) []byte {
	data := kmsg.DefaultPrincipalData{Type: p.Type, Name: p.Name, TokenAuthenticated: p.TokenAuthenticated}
	return data.AppendTo(dst)
}

var principalSchema = NewRecordSchema("DefaultPrincipalData", 0, 0, `s s b`)

// ParsePrincipal reads what Append wrote.
//
// Errors: ErrMalformed.
func ParsePrincipal(b []byte) (Principal, error) {
	if err := principalSchema.Check(b); err != nil {
		return Principal{}, err
	}
	var data kmsg.DefaultPrincipalData
	if err := data.ReadFrom(b); err != nil {
		return Principal{}, fmt.Errorf("%w: principal: %w", ErrMalformed, err)
	}
	return Principal{Type: data.Type, Name: data.Name, TokenAuthenticated: data.TokenAuthenticated}, nil
}

// Sender is the client of a request that a broker forwards to the controller.
type Sender struct {
	Principal Principal
	// Groups are those of the client's token, which ends at GroupsExpire.
	Groups       []string
	GroupsExpire time.Time
}

// withGroups is the version of a Sender that has groups. They are not in a tagged field, because a controller that skipped it would
// ignore the ACLs that deny them. Kafka and kserver 0.9.0 refuse a version that they do not know.
var withGroups = flexible.AppendInt16(nil, 10_000)

// Append appends the RequestPrincipal of an Envelope. Without groups, that is the Principal in Kafka's form.
func (s *Sender) Append(dst []byte) []byte {
	if len(s.Groups) > 0 {
		dst = flexible.AppendStrings(append(dst, withGroups...), s.Groups)
		dst = flexible.AppendInt64(dst, s.GroupsExpire.UnixMilli())
	}
	return s.Principal.Append(dst)
}

// ParseSender reads what Sender.Append wrote.
//
// Errors: ErrMalformed.
func ParseSender(b []byte) (s Sender, err error) {
	if rest, ok := bytes.CutPrefix(b, withGroups); ok {
		r := flexible.NewReader(rest)
		s.Groups, s.GroupsExpire = r.Strings(), time.UnixMilli(r.Int64())
		if r.Err() != nil {
			return Sender{}, fmt.Errorf("%w: groups: %w", ErrMalformed, r.Err())
		}
		b = rest[len(rest)-r.Len():]
	}
	s.Principal, err = ParsePrincipal(b)
	return s, err
}
