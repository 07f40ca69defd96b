package sim

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// rereader reads old records of a tiered partition at random offsets, and compares them with the
// committed ones. When the writers have finished, it reads the whole partition once more.
type rereader struct {
	*client
	from  partition
	known *committedLog
	next  int64
	last  bool // this is the final pass
}

func (w *world) reread(from partition) {
	r := &rereader{client: w.newClient("reader of old records"), from: from, known: w.checks.logNamed(from)}
	r.fetch()
}

// fetch chooses the next offset, and reads from there.
func (r *rereader) fetch() {
	w, kept := r.w, r.known.keptFrom(r.from)
	switch {
	case r.last:
	case w.healing && !w.writing():
		r.next, r.last = 0, true
	case r.next >= r.known.end() || w.chance(0.5):
		r.next = kept + w.rand.Int64N(max(1, r.known.end()-kept))
	}
	if r.next = max(r.next, kept); r.last && r.next >= r.known.end() {
		r.idle = true
		return
	}
	var epoch int32
	committed := w.chance(0.5)
	r.ask(r.from, func(l leader) kmsg.Request {
		epoch = l.epoch
		req := (&consumer{from: r.from, next: r.next, epoch: -1}).request(l).(*kmsg.FetchRequest)
		if committed {
			req.IsolationLevel = 1
		}
		return req
	}, func(resp kmsg.Response) {
		if f, _ := resp.(*kmsg.FetchResponse); f != nil && len(f.Topics) > 0 && len(f.Topics[0].Partitions) > 0 {
			r.got(&f.Topics[0].Partitions[0], epoch, committed)
		}
		if r.last {
			r.again(r.fetch)
		} else {
			w.AfterFunc(w.upTo(2*w.pace), r.fetch)
		}
	})
}

// got checks the response of the leader of an epoch.
func (r *rereader) got(p *kmsg.FetchResponseTopicPartition, epoch int32, committed bool) {
	w, code := r.w, protocol.ErrorCode(p.ErrorCode)
	w.note("client %d: %s again at %d: %s, %d bytes", r.id, r.from, r.next, code, len(p.RecordBatches))
	deposed := epoch < r.known.latest // its log may end before the offset
	switch {
	case code == protocol.None:
	case elsewhere(code), w.explainsDamage(r.from, code),
		code == protocol.OffsetOutOfRange && (deposed || r.next < r.known.keptFrom(r.from)):
		delete(r.leaders, r.from)
		return
	default:
		w.failf("%s: a fetch of the committed offset %d returns the error %s", r.from, r.next, code)
	}
	first, rest := r.next, p.RecordBatches
	for _, want := range r.known.between(first, r.known.end()) {
		if len(rest) >= recordbatch.HeaderSize && want.IsControl() && recordbatch.Batch(rest).BaseOffset() > want.BaseOffset() &&
			len(rest) == len(p.RecordBatches) {
			continue // a response may begin after the markers at its offset
		}
		if len(rest) < len(want) { // the last batch may be incomplete
			break
		}
		if !bytes.HasPrefix(rest, want) {
			w.failf("%s: a fetch at offset %d does not return the committed batch at offset %d", r.from, first, want.BaseOffset())
		}
		if committed && want.IsTransactional() && !want.IsControl() {
			r.checkAborted(want, p.AbortedTransactions)
		}
		r.next, rest = want.NextOffset(), rest[len(want):]
	}
	if r.next > first && first < r.known.remote.offloaded {
		w.counts.RemoteReads++
	}
}

// checkAborted checks that the response lists the transaction of a batch, if it was aborted.
func (r *rereader) checkAborted(b recordbatch.Batch, listed []kmsg.FetchResponseTopicPartitionAbortedTransaction) {
	for _, a := range abortedIn(r.known.batches) {
		if a.ProducerID != b.ProducerID() || b.BaseOffset() < a.FirstOffset || b.BaseOffset() > a.LastOffset {
			continue
		}
		if !slices.ContainsFunc(listed, func(l kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return l.ProducerID == a.ProducerID && l.FirstOffset == a.FirstOffset
		}) {
			r.w.failf("%s: offset %d was aborted, but a read_committed consumer is told only of %+v", r.from, b.BaseOffset(), listed)
		}
	}
}

// unreadable is met when the leader of each tiered partition serves all offsets from its log start on,
// and they equal those that its replicas have locally. This must hold after an allowed loss too.
func (w *world) unreadable() string {
	for t := range w.checks.newest.Topics() {
		for i, p := range t.Partitions {
			if t.Configs["remote.storage.enable"] != "true" {
				break
			}
			if missing := w.readThrough(partition{t.Name, int32(i)}, p); missing != "" {
				return missing
			}
		}
	}
	return ""
}

// readThrough fetches a whole partition from its leader.
func (w *world) readThrough(name partition, state *metadata.Partition) (missing string) {
	local := map[int64]recordbatch.Batch{}
	var next, end int64
	for _, m := range w.withRole(brokerRole) {
		for _, r := range m.checked.replicas {
			if r.name != name {
				continue
			}
			for _, b := range w.checks.read(m, r, 0) {
				local[b.BaseOffset()] = b
			}
			if m.id == state.Leader {
				next, end = r.Log().LogStartOffset(), r.HighWatermark()
			}
		}
	}
	for next < end {
		req := (&consumer{from: name, next: next, epoch: -1}).request(leader{state.Leader, state.LeaderEpoch})
		resp, _ := w.call(state.Leader, clientPort, req).(*kmsg.FetchResponse)
		if resp == nil || len(resp.Topics) == 0 {
			return fmt.Sprintf("%s: no response to a fetch at offset %d", name, next)
		}
		p := &resp.Topics[0].Partitions[0]
		if len(p.RecordBatches) == 0 {
			return fmt.Sprintf("%s: no records at offset %d of %d: %s", name, next, end, protocol.ErrorCode(p.ErrorCode))
		}
		for b, rest, err := recordbatch.Next(p.RecordBatches); err == nil; b, rest, err = recordbatch.Next(rest) {
			if b.BaseOffset() > next && name.topic != txnTopic { // a response may begin after markers
				w.failf("%s: the leader skips the offsets %d to %d", name, next, b.BaseOffset()-1)
			}
			if other, ok := local[b.BaseOffset()]; ok && !bytes.Equal(other, b) {
				w.failf("%s: at offset %d, the leader serves another batch than a replica has", name, b.BaseOffset())
			}
			next = b.NextOffset()
		}
	}
	return ""
}
