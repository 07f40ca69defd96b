package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/control/controller"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// AlterClientQuotas (key 49), versions 0-1 (KIP-546).
//
// Sets and removes quotas of users, client ids, pairs of both, and IP addresses. Entities are
// independent of each other, and each is changed atomically. The response is sent when the change is
// durable, in effect and visible to DescribeClientQuotas. validate_only changes nothing. A duplicate
// entity is rejected; Kafka reports an error too, but applies the first change. Host names are not
// resolved to addresses.
// v1 flexible.
func handle49AlterClientQuotas(b *Broker, r *Request) {
	var req kmsg.AlterClientQuotasRequest
	if !r.Decode(&req) {
		return
	}
	alterations := make([]controller.QuotaAlteration, len(req.Entries))
	for i := range req.Entries {
		entry, a := &req.Entries[i], &alterations[i]
		for _, p := range entry.Entity {
			a.Parts = append(a.Parts, metadata.QuotaPart{Type: p.Type, Name: p.Name})
		}
		for _, op := range entry.Ops {
			a.Changes = append(a.Changes, controller.QuotaChange{Key: op.Key, Value: op.Value, Remove: op.Remove})
		}
	}
	b.Controller.AlterClientQuotas(alterTimeout, alterations, req.ValidateOnly, respondOnWorker(b, r, func(results []*protocol.Error) {
		resp := kmsg.NewPtrAlterClientQuotasResponse()
		for i := range req.Entries {
			out := kmsg.NewAlterClientQuotasResponseEntry()
			out.ErrorCode, out.ErrorMessage = codeAndMessage(results[i])
			for _, p := range req.Entries[i].Entity {
				part := kmsg.NewAlterClientQuotasResponseEntryEntity()
				part.Type, part.Name = p.Type, p.Name
				out.Entity = append(out.Entity, part)
			}
			resp.Entries = append(resp.Entries, out)
		}
		r.Reply(resp)
	}))
}
