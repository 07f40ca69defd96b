package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
)

const (
	// partBytes is the size at which a part ends. A part holds whole batches, so it may be larger.
	partBytes = 4 << 20
	// maxPartBytes bounds the memory for reading a part.
	maxPartBytes = 1 << 30
	headName     = "head"
)

// Archive is a copy of a sequence of record batches. It consists of immutable parts, and of this head,
// which names them. A new head replaces the old one only when all its parts are written, and reuses
// the parts that have not changed.
type Archive struct {
	// Cluster is the identity of the cluster that may replace an archive of the metadata.
	Cluster string `json:"cluster"`
	// Defaults is, in an archive of the metadata, the retention that the writer gave to topics without their own.
	Defaults *Defaults `json:"defaults,omitempty"`
	// Position is, in an archive of the metadata, that of its image. Disowned is set by a claim or a restore: the next
	// image does not continue this one.
	Position metadata.Position `json:"position,omitzero"`
	Disowned bool              `json:"disowned,omitempty"`
	// Topic is the name of a partition's topic.
	Topic string `json:"topic,omitempty"`
	// Sequence rises with every write.
	Sequence int64     `json:"sequence"`
	Written  time.Time `json:"written"`
	// Start and End are the offsets of the log that the archive covers; End is exclusive.
	Start       int64  `json:"start"`
	End         int64  `json:"end"`
	LeaderEpoch int32  `json:"leaderEpoch"`
	Parts       []Part `json:"parts"`
	// LastEpoch is the leader epoch of a partition's last record. Earlier releases did not write it.
	LastEpoch *int32 `json:"lastEpoch,omitempty"`
	// Generation is that of the writer of a partition's archive. Earlier releases did not write it; 0 counts as 1.
	Generation int64 `json:"generation,omitempty"`
	// Content is a hash of the parts of a partition's archive, by which a recovery point names them. Earlier releases wrote 0.
	Content int64 `json:"content,omitempty"`
	// Earlier lists the replaced versions of a partition's archive whose parts are kept, oldest first.
	Earlier []Version `json:"earlier,omitempty"`

	prefix  string
	version string // of the head; empty if there is none
}

// Version is the content of a head that was replaced.
type Version struct {
	Sequence int64  `json:"sequence"`
	Parts    []Part `json:"parts"`
	Content  int64  `json:"content,omitempty"`
	// KeepUntil is the end of the grace period of a version that has records which the log lacks, or zero.
	KeepUntil time.Time `json:"keepUntil,omitzero"`
	// Removed is nil for a version that is a whole former head.
	Removed *Removed `json:"removed,omitempty"`
}

// versions returns the earlier versions, and then the current one.
func (a *Archive) versions() []Version {
	return append(slices.Clone(a.Earlier), Version{Sequence: a.Sequence, Parts: a.Parts, Content: a.Content})
}

// contentOf returns an Archive.Content, which is positive.
func contentOf(parts []Part) int64 {
	h := sha256.New()
	for _, p := range parts {
		h.Write([]byte(p.SHA256))
	}
	return int64(binary.BigEndian.Uint64(h.Sum(nil))>>1 | 1)
}

// At returns a with the content that it had at a mark. Errors: objstore.ErrNotFound if a has not kept that.
func (a *Archive) At(mark operations.Mark) (*Archive, error) {
	then := *a
	then.Start, then.End, then.LastEpoch, then.Content, then.Parts = mark.Start, mark.End, &mark.LastEpoch, mark.Snapshot, nil
	then.Earlier = withoutRemovedAfter(a.versions(), mark.End)
	if mark.Snapshot == 0 {
		return &then, nil
	}
	for _, v := range slices.Backward(then.Earlier) {
		if then.Parts = v.Parts; v.Content == mark.Snapshot {
			return &then, nil
		}
	}
	return nil, fmt.Errorf("%s%s: its version that ends at offset %d: %w", a.prefix, headName, mark.End, objstore.ErrNotFound)
}

// Part describes one object of an Archive.
type Part struct {
	// Sequence is that of the head for which the part was written.
	Sequence int64  `json:"sequence"`
	SHA256   string `json:"sha256"`
	Bytes    int64  `json:"bytes"`
	// End is the offset after the last batch.
	End int64 `json:"end"`
}

func (a *Archive) partKey(p Part) string {
	return fmt.Sprintf("%s%d-%s", a.prefix, p.Sequence, p.SHA256)
}

func digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// loadArchive reads a head. If that is missing or damaged, it returns the error together with an empty
// archive, which a writer can replace.
func loadArchive(ctx context.Context, store objstore.Store, prefix string) (a *Archive, err error) {
	a = &Archive{prefix: prefix}
	a.version, err = get(ctx, store, prefix+headName, a)
	return a, err
}

// Bytes returns the size of all parts.
func (a *Archive) Bytes() (n int64) {
	for _, p := range a.Parts {
		n += p.Bytes
	}
	return n
}

// historyBytes returns the size of the parts that only the earlier versions have.
func (a *Archive) historyBytes() (n int64) {
	counted := map[Part]bool{}
	for _, v := range a.versions() {
		for _, part := range v.Parts {
			if !counted[part] {
				counted[part], n = true, n+part.Bytes
			}
		}
	}
	return n - a.Bytes()
}

// Read passes the batches from offset from on to f, in order. It holds one part in memory, and verifies it first.
func (a *Archive) Read(ctx context.Context, store objstore.Store, from int64, f func(recordbatch.Batch) error) error {
	for _, p := range a.Parts {
		if p.End <= from {
			continue
		}
		rest, _, err := objstore.ReadAll(ctx, store, a.partKey(p), min(p.Bytes, maxPartBytes))
		if errors.Is(err, objstore.ErrTooLarge) || err == nil && digest(rest) != p.SHA256 {
			err = fmt.Errorf("%s: %w", a.partKey(p), manifest.ErrCorrupt)
		}
		for err == nil && len(rest) > 0 {
			var b recordbatch.Batch
			if b, rest, err = recordbatch.Next(rest); err == nil && b.NextOffset() > from {
				err = f(b)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// salvage describes the intact parts of an archive whose head is lost or damaged, by their sequence. They may be of several
// versions, so the result says only how far they reach.
func (a *Archive) salvage(ctx context.Context, store objstore.Store) (*Archive, error) {
	found := &Archive{prefix: a.prefix, version: a.version}
	for info, err := range list(ctx, store, a.prefix) {
		if err != nil {
			return nil, err
		}
		text, sum, isPart := strings.Cut(strings.TrimPrefix(info.Key, a.prefix), "-")
		sequence, err := strconv.ParseInt(text, 10, 64)
		if !isPart || err != nil {
			continue
		}
		part := Part{Sequence: sequence, SHA256: sum, Bytes: info.Size, End: math.MaxInt64}
		err = (&Archive{prefix: a.prefix, Parts: []Part{part}}).Read(ctx, store, 0, func(b recordbatch.Batch) error {
			if part.End = b.NextOffset(); part.End > found.End {
				found.End, found.LeaderEpoch = part.End, b.PartitionLeaderEpoch()
			}
			return nil
		})
		if err == nil {
			found.Parts, found.LastEpoch = append(found.Parts, part), &found.LeaderEpoch
		} else if !manifest.Lost(err) {
			return nil, err
		}
	}
	return found, nil
}

// archiveWriter writes the successor of an archive.
type archiveWriter struct {
	ctx   context.Context
	store objstore.Store
	old   *Archive
	next  Archive
	// stored has the size of each part that was in the store when the writer began, by key.
	stored map[string]int64
	// reusable has the parts that need not be written, by their digest.
	reusable map[string]Part
	batches  []byte // of the next part
	end      int64  // the offset after the last batch
}

func newArchiveWriter(ctx context.Context, store objstore.Store, old *Archive, now time.Time) (*archiveWriter, error) {
	stored, err := sizesUnder(ctx, store, old.prefix)
	if err != nil {
		return nil, err
	}
	w := &archiveWriter{ctx: ctx, store: store, old: old, stored: stored, reusable: map[string]Part{}}
	// The time keeps the sequence rising after a head was lost.
	w.next = Archive{Sequence: max(old.Sequence+1, now.UnixMilli()), Written: now.UTC(), prefix: old.prefix}
	for _, p := range old.Parts {
		if w.stored[old.partKey(p)] == p.Bytes {
			w.reusable[p.SHA256] = p
		}
	}
	return w, nil
}

// reuseUploads takes over the parts that an abandoned writer has written, unless a head has been written since: the
// sweep of that head may yet delete them.
func (w *archiveWriter) reuseUploads(abandoned *archiveWriter) {
	if abandoned.old.version != w.old.version {
		return
	}
	for sum, p := range abandoned.reusable {
		if w.stored[w.next.partKey(p)] == p.Bytes {
			w.reusable[sum] = p
		}
	}
}

// keepParts takes over old parts without comparing them, for an archive that has grown by about so many bytes. It must precede add.
//
// Of the small parts at the end, it leaves those to be written again that are not much larger than what follows them, and all once
// they would fill a part. So there are only a few, and the cost of an archive follows its change.
func (w *archiveWriter) keepParts(added int64) {
	kept, small := w.old.Parts, int64(0)
	for i := len(kept) - 1; i >= 0 && kept[i].Bytes < partBytes; i-- {
		small += kept[i].Bytes
	}
	fills := small+added >= partBytes
	for len(kept) > 0 {
		last := kept[len(kept)-1].Bytes
		if last >= partBytes || (last > 2*added && !fills) {
			break
		}
		kept, added = kept[:len(kept)-1], added+last
	}
	for _, p := range kept {
		if w.reusable[p.SHA256] != p {
			return
		}
		w.next.Parts, w.end = append(w.next.Parts, p), p.End
	}
}

func (w *archiveWriter) add(b recordbatch.Batch) error {
	if w.batches, w.end = append(w.batches, b...), b.NextOffset(); len(w.batches) < partBytes {
		return nil
	}
	return w.endPart()
}

func (w *archiveWriter) endPart() error {
	if len(w.batches) == 0 {
		return nil
	}
	err := w.addPart(w.batches, w.end, func(int) bool { return true })
	w.batches = nil // a store may still hold the bytes of a failed call
	return err
}

// addPart adds a part whose batches end at offset end. If it must be written and admit refuses that, it does nothing.
func (w *archiveWriter) addPart(batches []byte, end int64, admit func(bytes int) bool) error {
	sum := digest(batches)
	p, ok := w.reusable[sum]
	if !ok {
		if !admit(len(batches)) {
			return nil
		}
		p = Part{Sequence: w.next.Sequence, SHA256: sum, Bytes: int64(len(batches)), End: end}
		if _, err := w.store.Put(w.ctx, w.next.partKey(p), bytes.NewReader(batches), p.Bytes, objstore.Condition{}); err != nil {
			return err
		}
		w.reusable[sum] = p
	}
	w.next.Parts, w.end = append(w.next.Parts, p), end
	return nil
}

// commit replaces the head unless the records and the writer are the same, and returns the archive that is now in effect.
func (w *archiveWriter) commit() (_ *Archive, err error) {
	if err := w.endPart(); err != nil {
		return nil, err
	}
	a := &w.next
	if !w.old.Disowned && a.Cluster == w.old.Cluster && a.Start == w.old.Start && slices.Equal(a.Parts, w.old.Parts) &&
		a.Generation == w.old.Generation && a.LeaderEpoch == w.old.LeaderEpoch && a.Content == w.old.Content &&
		reflect.DeepEqual(a.Earlier, w.old.Earlier) &&
		reflect.DeepEqual(a.Defaults, w.old.Defaults) {
		return w.old, nil
	}
	if a.version, err = put(w.ctx, w.store, a.prefix+headName, a, w.old.version); err != nil {
		return nil, err
	}
	return a, w.sweep()
}

// sweep deletes the parts that the new head does not name. However late it runs, it harms no later
// head: that has only parts of this one, and parts with a higher sequence.
func (w *archiveWriter) sweep() error {
	for _, v := range w.next.versions() {
		for _, p := range v.Parts {
			delete(w.stored, w.next.partKey(p))
		}
	}
	var unused []string
	for key := range w.stored {
		text, _, _ := strings.Cut(strings.TrimPrefix(key, w.next.prefix), "-")
		if sequence, err := strconv.ParseInt(text, 10, 64); err == nil && sequence <= w.next.Sequence {
			unused = append(unused, key)
		}
	}
	slices.Sort(unused)
	return deleteAll(w.ctx, w.store, unused)
}
