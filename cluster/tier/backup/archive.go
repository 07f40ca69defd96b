package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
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

	prefix  string
	version string // of the head; empty if there is none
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

// archiveWriter writes the successor of an archive.
type archiveWriter struct {
	ctx   context.Context
	store objstore.Store
	old   *Archive
	next  Archive
	// stored has the size of each part that was in the store when the writer began, by key.
	stored map[string]int64
	// reusable has the parts of old that are still in the store, by their digest.
	reusable map[string]Part
	batches  []byte // of the next part
	end      int64  // the offset after the last batch
}

func newArchiveWriter(ctx context.Context, store objstore.Store, old *Archive, now time.Time) (*archiveWriter, error) {
	w := &archiveWriter{ctx: ctx, store: store, old: old, stored: map[string]int64{}, reusable: map[string]Part{}}
	// The time keeps the sequence rising after a head was lost.
	w.next = Archive{Sequence: max(old.Sequence+1, now.UnixMilli()), Written: now.UTC(), prefix: old.prefix}
	for info, err := range list(ctx, store, old.prefix) {
		if err != nil {
			return nil, err
		}
		w.stored[info.Key] = info.Size
	}
	for _, p := range old.Parts {
		if w.stored[old.partKey(p)] == p.Bytes {
			w.reusable[p.SHA256] = p
		}
	}
	return w, nil
}

// keepFullParts takes over the old parts except the last, without comparing them. It must precede add.
func (w *archiveWriter) keepFullParts() {
	for _, p := range w.old.Parts[:max(len(w.old.Parts)-1, 0)] {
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
	sum := digest(w.batches)
	p, ok := w.reusable[sum]
	if !ok {
		p = Part{Sequence: w.next.Sequence, SHA256: sum, Bytes: int64(len(w.batches)), End: w.end}
		if _, err := w.store.Put(w.ctx, w.next.partKey(p), bytes.NewReader(w.batches), p.Bytes, objstore.Condition{}); err != nil {
			return err
		}
	}
	w.next.Parts, w.batches = append(w.next.Parts, p), nil // a store may still hold the bytes of a failed call
	return nil
}

// commit replaces the head unless the records are the same, and returns the archive that is now in effect.
func (w *archiveWriter) commit() (_ *Archive, err error) {
	if err := w.endPart(); err != nil {
		return nil, err
	}
	a := &w.next
	if a.Cluster == w.old.Cluster && a.Start == w.old.Start && slices.Equal(a.Parts, w.old.Parts) &&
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
	for _, p := range w.next.Parts {
		delete(w.stored, w.next.partKey(p))
	}
	var unused []string
	for key := range w.stored {
		text, _, _ := strings.Cut(strings.TrimPrefix(key, w.next.prefix), "-")
		if sequence, err := strconv.ParseInt(text, 10, 64); err == nil && sequence <= w.next.Sequence {
			unused = append(unused, key)
		}
	}
	slices.Sort(unused)
	for keys := range slices.Chunk(unused, listPage) {
		if err := w.store.Delete(w.ctx, keys...); err != nil {
			return err
		}
	}
	return nil
}
