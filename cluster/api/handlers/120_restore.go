package handlers

import (
	"encoding/json"
	"strings"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// Restore (key 120), version 0. Kafka has no such request.
//
// Creates a topic with the id that it has in the bucket, adds stored SCRAM credentials, or reserves
// producer and schema ids. The arguments are an operations.Restore, and the result is an operations.Restored.
// A topic id can name any records in the bucket, so the request needs Alter on the cluster, which
// also allows changing the ACLs, and so seeing all topics. A topic needs the permission to create it as
// well, and to delete the one that it replaces. A copy is refused if its name gives the records a new reader.
func handle120Restore(b *Broker, r *Request) {
	var req protocol.RestoreRequest
	if !r.Decode(&req) {
		return
	}
	var result operations.Restored
	respond := func(err *protocol.Error) {
		resp := &protocol.RestoreResponse{}
		if resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err); err == nil {
			resp.Result, _ = json.Marshal(result) // strings always encode
		}
		r.Reply(resp)
	}
	what, err := restoreArguments(&req)
	if err == nil && what.Topic != nil && !r.mayRestoreTopic(what.Topic.Name, what.Topic.ReplaceRegistry) {
		err = protocol.Errorf(refusedTopic, "Authorization failed.")
	}
	if err == nil && what.Topic != nil && what.Topic.CopyOf != "" {
		err = r.checkNoNewReader(what.Topic.CopyOf, what.Topic.Name)
	}
	if err != nil {
		respond(err)
		return
	}
	reply := respondOnWorker(b, r, respond)
	b.Controller.Restore(alterTimeout, what, func(restored operations.Restored, err *protocol.Error) {
		result = restored
		result.ConfiguredUsers = b.Configs.Network.ConfiguredUsers()
		reply(err)
	})
}

func restoreArguments(req *protocol.RestoreRequest) (what operations.Restore, err *protocol.Error) {
	err = decodeArgumentsUpTo(operations.MaxRestoreBytes, req.Arguments, &what)
	return what, err
}

// restoredResource describes a request for the audit log.
func restoredResource(what *operations.Restore) (resource string) {
	if what.Rehearsal {
		resource = "rehearsal "
	}
	if what.StoreID != "" {
		resource += "store " + what.StoreID + " "
	}
	if what.Topic != nil {
		resource += "topic " + what.Topic.Name + " " + what.Topic.ID + " "
	}
	for _, c := range what.Credentials {
		if user := "user " + c.Name + " "; !strings.HasSuffix(resource, user) {
			resource += user
		}
	}
	return strings.TrimSpace(resource)
}
