package handlers

import "github.com/twmb/franz-go/pkg/kmsg"

// fetchMetadata handles a Fetch on a controller listener, which observers use to replicate the
// metadata log (KIP-595). It supports the same versions as a client's Fetch. v17 adds the replica's
// directory (KIP-853), and v18 its high watermark (KIP-1166).
func fetchMetadata(b *Broker, r *Request) {
	req := kmsg.NewPtrFetchRequest()
	if !r.Decode(req) {
		return
	}
	if b.Stopping.Load() {
		req.MaxWaitMillis = 0
	}
	f := &metadataFetch{r: r}
	r.Async()
	r.WaitIn(f)
	f.now = b.Control.FetchMetadata(req, func(resp *kmsg.FetchResponse) {
		r.Post(func() {
			if !f.over {
				f.over = true
				r.Reply(resp)
			}
		})
	})
}

// metadataFetch waits for metadata. It implements Waiting and belongs to the loop of its request.
type metadataFetch struct {
	r    *Request
	now  func() // completes the fetch immediately
	over bool
}

// Cancel implements Waiting.
func (f *metadataFetch) Cancel() {
	if !f.over {
		f.over = true
		f.r.NoResponse()
	}
}

// CompleteNow implements Waiting.
func (f *metadataFetch) CompleteNow() { f.now() }
