package handlers

import (
	"crypto/subtle"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/acl"
	"kserver/security/sasl"
)

// DescribeUserScramCredentials (key 50), version 0 (KIP-554).
//
// Describes the SCRAM credentials of the named users, or of all users (null or an empty list). A user
// that is named twice gets DUPLICATE_RESOURCE. protocol.TagSalt asks for the salts.
// protocol.TagStoredKey asks whether a user has a certain password. It is ignored unless the client may
// set that password, because it would let others test guesses without a failed login.
func handle50DescribeUserScramCredentials(b *Broker, r *Request) {
	var req kmsg.DescribeUserSCRAMCredentialsRequest
	if !r.Decode(&req) {
		return
	}
	image := b.Image()
	times := make(map[string]int, len(req.Users))
	var names []string
	keys := make(map[string][]byte)
	maySetPasswords := acl.Operations(r.clusterOperations()).Has(acl.Alter)
	for _, u := range req.Users {
		if key, ok := protocol.Tag(&u.UnknownTags, protocol.TagStoredKey); ok && maySetPasswords {
			keys[u.Name] = key
		}
		if times[u.Name]++; times[u.Name] == 1 {
			names = append(names, u.Name)
		}
	}
	if len(req.Users) == 0 {
		for _, c := range image.ScramCredentials() {
			if n := len(names); n == 0 || names[n-1] != c.User {
				names = append(names, c.User)
			}
		}
	}
	_, wantsSalts := protocol.Tag(&req.UnknownTags, protocol.TagSalt)
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	resp.ErrorMessage = new(string)
	for _, name := range names {
		result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		if result.User = name; times[name] > 1 {
			result.ErrorCode, result.ErrorMessage = codeAndMessage(protocol.Errorf(protocol.DuplicateResource,
				"Cannot describe SCRAM credentials for the same user twice in a single request: %s", name))
		} else {
			describeCredentials(&result, image, wantsSalts, keys[name])
		}
		resp.Results = append(resp.Results, result)
	}
	r.Reply(resp)
}

// describeCredentials fills in the mechanisms and iteration counts of result.User, and compares each credential with storedKey, if any.
func describeCredentials(
	result *kmsg.DescribeUserSCRAMCredentialsResponseResult, image *metadata.MetadataImage, withSalts bool, storedKey []byte,
) {
	for _, m := range sasl.ScramMechanisms {
		if c, ok := image.ScramCredential(result.User, int8(m)); ok {
			info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
			info.Mechanism, info.Iterations = c.Mechanism, c.Iterations
			if withSalts {
				info.UnknownTags.Set(protocol.TagSalt, c.Salt)
			}
			if len(storedKey) > 0 {
				same := subtle.ConstantTimeCompare(storedKey, c.StoredKey) == 1
				info.UnknownTags.Set(protocol.TagStoredKey, kbin.AppendBool(nil, same))
			}
			result.CredentialInfos = append(result.CredentialInfos, info)
		}
	}
	result.ErrorMessage = new(string)
	if len(result.CredentialInfos) == 0 {
		result.ErrorCode, result.ErrorMessage = codeAndMessage(protocol.Errorf(protocol.ResourceNotFound,
			"Attempt to describe a user credential that does not exist: %s", result.User))
	}
}
