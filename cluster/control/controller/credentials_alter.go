package controller

import (
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/security/sasl"
)

// CredentialChange sets or deletes a user's credential for one SCRAM mechanism.
type CredentialChange struct {
	User       string
	Mechanism  int8
	Remove     bool
	Iterations int32
	// Salt and SaltedPassword are ignored if Remove is set. Only hashes of SaltedPassword are stored.
	Salt, SaltedPassword []byte
}

// AlterCredentials changes the SCRAM credentials of each user independently. done gets one result per
// change, in request order: nil if the change is in effect. After the timeout every result is
// REQUEST_TIMED_OUT, but the changes may still be committed.
func (c *Controller) AlterCredentials(timeout time.Duration, changes []CredentialChange, done func([]*protocol.Error)) {
	changeEach(c, timeout, false,
		func(image *metadata.MetadataImage) ([]*protocol.Error, []metadata.Record) {
			return planCredentials(image, changes, c.neededUsers(image))
		},
		allFail(len(changes)), done)
}

// planCredentials validates a request and returns its results and the records of the valid changes. A
// request may have only one change per user, across all mechanisms. If it has more, they all fail:
// with the error of the first change if that is invalid, otherwise with DUPLICATE_RESOURCE.
func planCredentials(
	image *metadata.MetadataImage, changes []CredentialChange, needed map[string]int32,
) ([]*protocol.Error, []metadata.Record) {
	results := make([]*protocol.Error, len(changes))
	first := make(map[string]int, len(changes)) // index of each user's first change
	for i := range changes {
		ch := &changes[i]
		at, again := first[ch.User]
		switch {
		case !again:
			first[ch.User] = i
			results[i] = checkCredential(image, ch)
			if node, ok := needed[ch.User]; ok && ch.Remove && results[i] == nil {
				results[i] = protocol.Errorf(protocol.PolicyViolation, "Node %d logs in as this user: give it another user first", node)
			}
			continue
		case results[at] == nil:
			results[at] = protocol.Errorf(protocol.DuplicateResource, "A user credential cannot be altered twice in the same request")
		}
		results[i] = results[at]
	}
	var records []metadata.Record
	for i := range changes {
		if results[i] == nil {
			records = append(records, changes[i].record())
		}
	}
	return results, records
}

func checkCredential(image *metadata.MetadataImage, ch *CredentialChange) *protocol.Error {
	_, exists := image.ScramCredential(ch.User, ch.Mechanism)
	switch {
	case ch.User == "":
		return protocol.Errorf(protocol.UnacceptableCredential, "Username must not be empty")
	case sasl.ScramMechanism(ch.Mechanism).String() == "":
		return protocol.Errorf(protocol.UnsupportedSASLMechanism, "Unknown SCRAM mechanism")
	case ch.Remove && !exists:
		return protocol.Errorf(protocol.ResourceNotFound, "Attempt to delete a user credential that does not exist")
	case ch.Remove:
		return nil
	case ch.Iterations < sasl.MinIterations:
		return protocol.Errorf(protocol.UnacceptableCredential, "Too few iterations")
	case ch.Iterations > sasl.MaxIterations:
		return protocol.Errorf(protocol.UnacceptableCredential, "Too many iterations")
	case len(ch.SaltedPassword) == 0:
		return protocol.Errorf(protocol.UnacceptableCredential, "Salted password must not be empty")
	}
	return nil
}

func (ch *CredentialChange) record() metadata.Record {
	if ch.Remove {
		return &metadata.RemoveUserScramCredentialRecord{User: ch.User, Mechanism: ch.Mechanism}
	}
	c := sasl.ScramMechanism(ch.Mechanism).Credential(ch.SaltedPassword, ch.Salt, int(ch.Iterations))
	return &metadata.UserScramCredentialRecord{ScramCredential: metadata.ScramCredential{
		User: ch.User, Mechanism: ch.Mechanism, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: ch.Iterations,
	}}
}
