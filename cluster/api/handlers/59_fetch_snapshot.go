package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// FetchSnapshot (key 59), versions 0-1 (KIP-630).
//
// An observer fetches a chunk of a snapshot when the controller's metadata log starts after the
// observer's log end. Only the active controller serves it.
// v1 the replica's directory (KIP-853).
func handle59FetchSnapshot(b *Broker, r *Request) {
	req := kmsg.NewPtrFetchSnapshotRequest()
	if r.Decode(req) {
		r.Reply(b.Control.FetchSnapshot(req))
	}
}

// snapshotChunk estimates the memory of a FetchSnapshot response.
func snapshotChunk(int) int64 { return 2 << 20 }
