package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/protocol"
)

// AlterUserScramCredentials (key 51), version 0 (KIP-554).
//
// Sets and deletes SCRAM credentials. The client sends a salted password, and the cluster stores keys
// derived from it: the password itself is never sent or stored. Users are independent of each other.
// The response is sent when the change is durable and in effect.
func handle51AlterUserScramCredentials(b *Broker, r *Request) {
	var req kmsg.AlterUserSCRAMCredentialsRequest
	if !r.Decode(&req) {
		return
	}
	changes := make([]controller.CredentialChange, 0, len(req.Deletions)+len(req.Upsertions))
	for _, d := range req.Deletions {
		changes = append(changes, controller.CredentialChange{User: d.Name, Mechanism: d.Mechanism, Remove: true})
	}
	for _, u := range req.Upsertions {
		changes = append(changes, controller.CredentialChange{
			User: u.Name, Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: u.Salt, SaltedPassword: u.SaltedPassword,
		})
	}
	b.Controller.AlterCredentials(alterTimeout, changes, respondOnWorker(b, r, func(results []*protocol.Error) {
		resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
		for i, user := range credentialUsers(&req) {
			if user == nil {
				continue
			}
			out := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
			out.User = *user
			out.ErrorCode, out.ErrorMessage = codeAndMessage(results[i])
			resp.Results = append(resp.Results, out)
		}
		r.Reply(resp)
	}))
}

// credentialUsers lists the users in a request, deletions first. A repeated user is nil, because its
// result is the same as that of its first entry.
func credentialUsers(req *kmsg.AlterUserSCRAMCredentialsRequest) []*string {
	out := make([]*string, 0, len(req.Deletions)+len(req.Upsertions))
	seen := make(map[string]bool, cap(out))
	add := func(user *string) {
		if seen[*user] {
			user = nil
		} else {
			seen[*user] = true
		}
		out = append(out, user)
	}
	for i := range req.Deletions {
		add(&req.Deletions[i].Name)
	}
	for i := range req.Upsertions {
		add(&req.Upsertions[i].Name)
	}
	return out
}
