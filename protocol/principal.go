package protocol

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Principal is the identity of a client. A broker sends it to the controller with each forwarded request.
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
