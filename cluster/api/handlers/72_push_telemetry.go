package handlers

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/api/telemetry"
)

// PushTelemetry (key 72), version 0.
//
// A client pushes the metrics of its subscription (KIP-714), and may mark the push as its last. The
// checks run in this order:
//
//   - INVALID_REQUEST for a missing or reserved instance id, or a push after the last one
//   - THROTTLING_QUOTA_EXCEEDED for a push that comes too early
//   - UNKNOWN_SUBSCRIPTION_ID if the subscription is not the client's current one
//   - UNSUPPORTED_COMPRESSION_TYPE, then TELEMETRY_TOO_LARGE
//   - INVALID_RECORD for a payload that cannot be decompressed or is not OTLP metrics data
func handle72PushTelemetry(b *Broker, r *Request) {
	var req kmsg.PushTelemetryRequest
	if !r.DecodeAliased(&req) {
		return
	}
	resp := kmsg.NewPtrPushTelemetryResponse()
	resp.ErrorCode = int16(b.Telemetry.Push(r.telemetryClient(), r.Client, &telemetry.Push{
		InstanceID: req.ClientInstanceID, SubscriptionID: req.SubscriptionID, Terminating: req.Terminating,
		Compression: req.CompressionType, Payload: req.Metrics,
	}))
	r.Reply(resp)
}
