package client

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// Hashing says how a SCRAM password is hashed.
type Hashing struct {
	Salt       []byte // empty unless the broker tells it, which Kafka does not
	Iterations int32
}

// DescribeHashing returns how a user's passwords are hashed, by the code of the mechanism. It is empty for an unknown user.
func DescribeHashing(ctx context.Context, cl *kgo.Client, user string) (map[int8]Hashing, error) {
	credentials, err := describeCredentials(ctx, cl, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user})
	stored := map[int8]Hashing{}
	for _, c := range credentials {
		salt, _ := protocol.Tag(&c.UnknownTags, protocol.TagSalt)
		stored[c.Mechanism] = Hashing{salt, c.Iterations}
	}
	return stored, err
}

// HasStoredKey reports whether a user's credential for a mechanism has this StoredKey, and so the password from which it is derived.
// known is false if the broker does not tell. Only kserver does, since 0.10.0, and only to a client that may set the password.
func HasStoredKey(ctx context.Context, cl *kgo.Client, user string, mechanism int8, key []byte) (same, known bool, _ error) {
	asked := kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: user}
	asked.UnknownTags.Set(protocol.TagStoredKey, key)
	credentials, err := describeCredentials(ctx, cl, asked)
	for _, c := range credentials {
		answer, _ := protocol.Tag(&c.UnknownTags, protocol.TagStoredKey)
		if c.Mechanism == mechanism && len(answer) == 1 {
			return answer[0] != 0, true, err
		}
	}
	return false, false, err
}

func describeCredentials(
	ctx context.Context, cl *kgo.Client, user kmsg.DescribeUserSCRAMCredentialsRequestUser,
) (credentials []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo, _ error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.Users = append(req.Users, user)
	req.UnknownTags.Set(protocol.TagSalt, []byte{})
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	code := resp.ErrorCode
	for _, u := range resp.Results {
		if code == 0 && u.ErrorCode != kerr.ResourceNotFound.Code {
			code = u.ErrorCode
		}
		credentials = append(credentials, u.CredentialInfos...)
	}
	return credentials, ResponseError("user "+user.Name, kerr.ErrorForCode(code), "")
}
