package tier

import (
	"bytes"
	"errors"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/objstore"
	"kserver/internal/planted"
)

// leader uploads and deletes the remote segments of a partition. Only its steps use its fields.
type leader struct {
	*task
	// written is the manifest that this leader wrote last, and version its version in the store. written is
	// nil while the store may have another manifest: before the first write, and after one that failed.
	written *manifest.Manifest
	version string
	// gap is the last failure to rebuild the manifest.
	gap *gapError
	// oldest is the first segment of the first page, so that retention need not read the page.
	oldest manifest.Segment
	// dropped has the segments that retention has removed from the manifest, and whose objects are still in the store.
	dropped []manifest.Segment
	// tail has the segments of a deleted topic that remain to be uploaded.
	tail []*engine.Sealed

	uploads uploadState
	sweeps  sweepState
	merges  mergeState
}

func (l *leader) step() (time.Duration, error) {
	if l.replica.Leadership().Rehearsal {
		return l.m.cfg.Interval, l.report(OpRetention, l.trail())
	}
	generation, err := l.m.cfg.Generation()
	if err != nil {
		return 0, err // the store reports why it may not be written
	}
	if !l.enabled {
		return l.purge()
	}
	if l.p.suspect.Swap(false) || l.written != nil && l.written.Generation != generation {
		l.written = nil
	}
	if l.written == nil {
		if err := l.fence(); err != nil {
			return 0, l.report(OpFence, err)
		}
	}
	l.releaseUploaded() // again, in case the last stable offset was too low
	// An error in one operation does not hold up the others, unless the manifest is unknown.
	before, delay, errs := l.written, l.m.cfg.Interval, error(nil)
	for _, o := range [...]struct {
		op  Operation
		run func() (time.Duration, error)
	}{{OpRetention, l.expire}, {OpUpload, l.upload}, {OpSweep, l.sweep}, {OpMerge, l.merge}} {
		if l.written == nil {
			return 0, errs
		}
		next, err := o.run()
		delay, errs = min(delay, next), errors.Join(errs, l.report(o.op, err))
	}
	if l.written != nil && l.written != before {
		l.backoff.Reset() // there is progress
	}
	return delay, errs
}

// write replaces the manifest that has l.version, or creates the manifest if that is empty.
func (l *leader) write(next manifest.Manifest) error {
	if !l.current() {
		return errDeposed
	}
	next.Sequence++
	next.Written = l.now().UnixMilli()
	only := objstore.Condition{Absent: l.version == "", Version: l.version}
	if planted.Is(planted.ManifestUnfenced) {
		only = objstore.Condition{}
	}
	l.written = nil
	b := next.Encode()
	version, err := l.m.cfg.Store.Put(l.ctx, l.p.id.ManifestKey(), bytes.NewReader(b), int64(len(b)), only)
	if err != nil {
		return err
	}
	l.written, l.version = &next, version
	l.p.learn(&next)
	l.stored.Store(next.End())
	l.releaseUploaded()
	return nil
}

// releaseUploaded lets local retention delete what the written manifest covers.
func (l *leader) releaseUploaded() {
	last, _ := l.written.Last()
	l.setUploaded(last.End)
}

// purge deletes the remote data of a topic that is no longer tiered. It leaves an empty manifest, which
// still fences earlier leaders, and waits for the records and the older recovery points to expire.
func (l *leader) purge() (time.Duration, error) {
	if l.written == nil {
		if err := l.raiseStart(l.log.LocalLogStartOffset()); err != nil {
			return 0, l.report(OpRetention, err)
		}
		next, writer, err := l.read()
		if err == nil && writer == nil && l.version == "" {
			return never, nil
		}
		if err == nil {
			if now := l.latest().UnixMilli(); !next.Empty() || next.KeepUntil == 0 || next.KeepUntil > now {
				next.KeepUntil = now
			}
			next.Deleted = l.deletedBelow(&next, next.End())
			next.Start, next.Pages, next.Tail = l.log.LogStartOffset(), nil, nil
			err = l.write(next)
		}
		if err != nil {
			return 0, l.report(OpFence, err)
		}
	}
	if len(l.unexpired(l.written.Deleted)) > 0 || l.m.points.keepsBefore(time.UnixMilli(l.written.KeepUntil)) {
		return l.m.PollInterval(), nil
	}
	if next := *l.written; len(next.Deleted) > 0 {
		next.Deleted = nil
		return 0, l.report(OpRetention, l.write(next))
	}
	complete, err := l.sweepSome()
	if complete {
		return never, nil
	}
	return 0, l.report(OpSweep, err)
}
