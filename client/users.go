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
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: user}}
	req.UnknownTags.Set(protocol.TagSalt, []byte{})
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	code, stored := resp.ErrorCode, map[int8]Hashing{}
	for _, u := range resp.Results {
		if code == 0 && u.ErrorCode != kerr.ResourceNotFound.Code {
			code = u.ErrorCode
		}
		for _, info := range u.CredentialInfos {
			salt, _ := protocol.Tag(&info.UnknownTags, protocol.TagSalt)
			stored[info.Mechanism] = Hashing{salt, info.Iterations}
		}
	}
	return stored, ResponseError("user "+user, kerr.ErrorForCode(code), "")
}
