package partlog

import (
	"sync/atomic"

	"kserver/engine/internal/ondisk"
	"kserver/engine/producer"
)

// remoteBounds is what stays in memory of an ondisk.RemotePart. It is never modified.
type remoteBounds struct {
	end, maxTimestamp int64
	// presumed means that there is no file; see presumeRemote.
	presumed bool
}

// tierState is what only a log with a copy in the object store needs.
type tierState struct {
	// remote is set while ondisk.RemotePartFile exists. Changed under appendMu and after
	// Log.stay, or by the load or presumeRemote.
	remote atomic.Pointer[remoteBounds]
	// missing describes the offsets that the load found neither deleted nor in a file, until the topic's
	// settings are known.
	missing atomic.Pointer[ondisk.RemotePart]
	// foundUntiered means that tiering was switched on before the log was loaded, so nothing is missing.
	foundUntiered atomic.Bool
	// uploaded is the offset given to SetUploaded. Changed under viewMu.
	uploaded atomic.Int64
	pins     pinList // guarded by viewMu
	// beforeDeletion is the function given to BeforeDeletion, or nil.
	beforeDeletion atomic.Pointer[func(int64)]
	// sourceStart is the offset given to SetSourceStart.
	sourceStart atomic.Int64
	// foreign is what SetForeign was given, or nil.
	foreign atomic.Pointer[producer.Foreign]
}

// lazyTier allocates the tierState when the log gets a remote part, an upload, a pin or a source, to save memory.
type lazyTier struct{ state atomic.Pointer[tierState] }

// noTier stands in for a tierState that is not allocated. It is never modified.
var noTier tierState

// get returns the state for reading.
func (t *lazyTier) get() *tierState {
	if s := t.state.Load(); s != nil {
		return s
	}
	return &noTier
}

// ensure returns the state for writing.
func (t *lazyTier) ensure() *tierState {
	if t.state.Load() == nil {
		t.state.CompareAndSwap(nil, new(tierState))
	}
	return t.state.Load()
}

// remote returns the bounds of the remote part, or nil if there is none.
func (t *lazyTier) remote() *remoteBounds { return t.get().remote.Load() }

// setRemote publishes the remote part, or that there is none.
func (t *lazyTier) setRemote(part *ondisk.RemotePart) {
	t.forgetMissing()
	if part != nil {
		t.ensure().remote.Store(&remoteBounds{end: part.End, maxTimestamp: part.MaxTimestamp})
	} else if s := t.state.Load(); s != nil {
		s.remote.Store(nil)
	}
}

// forgetMissing is called when it is decided where the log starts.
func (t *lazyTier) forgetMissing() {
	if s := t.state.Load(); s != nil {
		s.missing.Store(nil)
	}
}

// uploaded returns the offset below which tiered storage is known to have the records.
func (t *lazyTier) uploaded() int64 { return t.get().uploaded.Load() }

// lowerUploaded forgets the uploads from offset end on. viewMu is held.
func (t *lazyTier) lowerUploaded(end int64) {
	if end < t.uploaded() {
		t.ensure().uploaded.Store(end)
	}
}

func (t *lazyTier) foreign() producer.Foreign {
	if f := t.get().foreign.Load(); f != nil {
		return *f
	}
	return producer.Foreign{}
}

// withoutForeign applies SetForeign to a producer state of the log, before that judges an append or becomes a snapshot.
func (t *lazyTier) withoutForeign(p *producer.State) *producer.State {
	p.ForgetBelow(t.foreign())
	return p
}
