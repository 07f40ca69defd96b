package handlers

import (
	"encoding/json"

	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// CheckRestore (key 118), version 0. Kafka has no such request.
//
// Shows kserver restore which bucket this broker reads, and whether it serves the restored partitions that it
// leads. The arguments are an operations.CheckRestore, and the result is an operations.RestoreChecked. It
// returns no records, and needs the same permission as Restore.
func handle118CheckRestore(b *Broker, r *Request) {
	var req protocol.CheckRestoreRequest
	if !r.Decode(&req) {
		return
	}
	result := operations.RestoreChecked{ConfiguredUsers: b.Configs.Network.ConfiguredUsers()}
	respond := func(err *protocol.Error) {
		resp := &protocol.CheckRestoreResponse{}
		if resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err); err == nil {
			resp.Result, _ = json.Marshal(result) // strings and numbers always encode
		}
		r.Reply(resp)
	}
	var what operations.CheckRestore
	if err := decodeArguments(req.Arguments, &what); err != nil {
		respond(err)
		return
	}
	for _, p := range what.Partitions {
		result.Partitions = append(result.Partitions, checkRestored(b, p))
	}
	switch {
	case !what.Store && what.Probe == "":
		respond(nil)
	case b.StoreFingerprint == nil:
		respond(protocol.Errorf(protocol.InvalidConfig, "The broker has no %s.", configs.RemoteURL))
	default:
		reply := respondOnWorker(b, r, respond)
		b.StoreFingerprint(what.Probe, func(fingerprint string, err error) {
			if result.Fingerprint = fingerprint; err != nil {
				reply(protocol.Errorf(protocol.KafkaStorageError, "Cannot read the object store: %v.", err))
				return
			}
			reply(nil)
		})
	}
}

// checkRestored returns nil unless this broker leads the partition.
func checkRestored(b *Broker, want operations.RestoredPartition) *operations.PartitionChecked {
	id, invalid := metadata.ParseUUID(want.TopicID)
	t, err := b.Replicas.TopicByID(id)
	if invalid != nil || err != nil {
		return nil
	}
	p, err := t.Partition(want.Index)
	if err != nil || !p.Leadership().IsLeader {
		return nil
	}
	if err := p.Activate(); err != nil {
		return &operations.PartitionChecked{Problem: err.Error()}
	}
	checked := &operations.PartitionChecked{LogEnd: p.Log().LogEndOffset()}
	if err := p.CheckRestored(want.End); err != nil {
		checked.Problem = err.Error()
	}
	return checked
}
