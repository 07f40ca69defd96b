package handlers

import (
	"encoding/json"

	"kserver/protocol"
	"kserver/protocol/operations"
)

// Restore (key 120), version 0. Kafka has no such request.
//
// Creates a topic with the id that it has in the bucket, adds a stored SCRAM credential, or raises the
// next producer id. The arguments are an operations.Restore, and the result is an operations.Restored.
// A topic id can name any records in the bucket, so the request needs Alter on the cluster, which
// also allows changing the ACLs. A topic needs the permission to create it as well.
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
	if err == nil && what.Topic != nil && !r.mayCreateTopic(what.Topic.Name) {
		err = protocol.Errorf(refusedTopic, "Authorization failed.")
	}
	if err != nil {
		respond(err)
		return
	}
	reply := respondOnWorker(b, r, respond)
	b.Controller.Restore(alterTimeout, what, func(restored operations.Restored, err *protocol.Error) {
		result = restored
		reply(err)
	})
}

func restoreArguments(req *protocol.RestoreRequest) (what operations.Restore, err *protocol.Error) {
	err = decodeArgumentsUpTo(operations.MaxRestoreBytes, req.Arguments, &what)
	return what, err
}

// restoredResource describes a request for the audit log.
func restoredResource(req *protocol.RestoreRequest) (resource string) {
	what, _ := restoreArguments(req) // the handler reports the error
	if what.Topic != nil {
		resource = "topic " + what.Topic.Name + " " + what.Topic.ID + " "
	}
	if what.User != nil {
		resource += "user " + what.User.Name
	}
	return resource
}
