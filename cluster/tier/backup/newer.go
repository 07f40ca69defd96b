package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

const newerPrefix = "backup/newer/"

// Newer says where the records are that a restore to a recovery point has left out. Their objects stay for the grace period.
type Newer struct {
	// Topics has the records by the name of their topic and by partition.
	Topics map[string]map[int32]NewerRecords `json:"topics"`
	// Commits is that of the point.
	Commits []int64 `json:"commits,omitempty"`

	key, version string
}

// NewerRecords are the records of one partition from the offset From on. Count is as Stored.Newer.
type NewerRecords struct {
	From  int64 `json:"from"`
	Count int64 `json:"count"`
	// Keys names the objects that hold their batches, in order.
	Keys []string `json:"keys"`
}

// LoadNewer reads what the attempts to restore a backup to a point have left out so far. The result is empty if that is missing or
// damaged. A finished restore hands the backup over, so the next one begins afresh, even if it returns to the same point.
func LoadNewer(ctx context.Context, store objstore.Store, of *Metadata, p *Point) (n *Newer, err error) {
	n = &Newer{Topics: map[string]map[int32]NewerRecords{}, Commits: p.Commits, key: fmt.Sprintf("%s%020d", newerPrefix, p.Taken.UnixMilli())}
	if of.Cluster != p.Cluster {
		n.key += fmt.Sprintf("-%020d", of.Sequence)
	}
	if n.version, err = get(ctx, store, n.key, n); manifest.Lost(err) {
		err = nil
	}
	return n, err
}

// FindNewer reads what the last restore has left out, or the one so many restores earlier. It returns nil if there is none.
func FindNewer(ctx context.Context, store objstore.Store, earlier uint) (*Newer, error) {
	var keys []string
	for info, err := range list(ctx, store, newerPrefix) {
		if err != nil {
			return nil, err
		}
		keys = append(keys, info.Key)
	}
	slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(restoredAfter(a), restoredAfter(b)) })
	if slices.Reverse(keys); earlier >= uint(len(keys)) {
		return nil, nil
	}
	n := &Newer{}
	_, err := get(ctx, store, keys[earlier], n)
	return n, err
}

// restoredAfter orders the restores by their keys. A later one can return to an older point, but then its sequence, which follows
// the time, is higher.
func restoredAfter(key string) string {
	return slices.Max(strings.Split(strings.TrimPrefix(key, newerPrefix), "-"))
}

// Add notes the records of a partition.
func (n *Newer) Add(topic string, partition int32, records NewerRecords) {
	if n.Topics[topic] == nil {
		n.Topics[topic] = map[int32]NewerRecords{}
	}
	n.Topics[topic][partition] = records
}

// Write replaces the object, unless it has changed since it was read.
func (n *Newer) Write(ctx context.Context, store objstore.Store) error {
	_, err := put(ctx, store, n.key, n, n.version)
	return err
}

// KeysAfter returns the keys of the objects that hold a partition's newest records from an offset on, and the earlier
// ones of the transactions that are open there.
func KeysAfter(ctx context.Context, store objstore.Store, p manifest.Partition, offset int64) (keys []string, _ error) {
	c, err := loadCopies(ctx, store, p, metadata.Rewind{})
	if err != nil || c.stored() == nil {
		return nil, err
	}
	if c.stored().Snapshot {
		for _, part := range c.archive.Parts {
			keys = append(keys, c.archive.partKey(part))
		}
		return keys, nil
	}
	if offset, err = firstOpen(ctx, store, c.manifest, offset); err != nil {
		return nil, err
	}
	segments, err := c.manifest.SegmentsAfter(ctx, store, offset)
	for _, s := range segments {
		keys = append(keys, p.LogKey(s))
	}
	return keys, err
}

// firstOpen returns the first offset of the transactions that are open at the end of a segment, or else that end.
func firstOpen(ctx context.Context, store objstore.Store, m *manifest.Manifest, end int64) (int64, error) {
	segments, err := m.SegmentsAfter(ctx, store, end-1)
	if err != nil || len(segments) == 0 || segments[0].End != end {
		return end, err
	}
	x, err := manifest.LoadIndex(ctx, store, m.Partition, segments[0])
	if err != nil {
		return 0, err
	}
	open, err := openTxns(x)
	for _, t := range open {
		end = min(end, t.CurrentTxnStartOffset)
	}
	return end, err
}

// ReadCommitted passes the committed batches that the restored partition lacks to f. They include the first batches of the
// transactions that the restore has aborted. commits is Newer.Commits. It reads the objects twice.
func (n NewerRecords) ReadCommitted(ctx context.Context, store objstore.Store, commits []int64, f func(recordbatch.Batch) error) error {
	type outcome struct{ committed, late bool } // late is true for a marker after the point
	outcomes := map[int64][]outcome{}           // of each producer's transactions, in order
	err := n.read(ctx, store, func(b recordbatch.Batch) error {
		if marker, ok := b.TxnMarker(); ok {
			outcomes[b.ProducerID()] = append(outcomes[b.ProducerID()], outcome{marker.Commit, b.NextOffset() > n.From})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return n.read(ctx, store, func(b recordbatch.Batch) error {
		next, lacks := outcomes[b.ProducerID()], b.NextOffset() > n.From
		if _, ok := b.TxnMarker(); ok && len(next) > 0 {
			outcomes[b.ProducerID()] = next[1:]
		}
		if b.IsTransactional() {
			lacks = len(next) > 0 && next[0].committed && (lacks || next[0].late && !slices.Contains(commits, b.ProducerID()))
		}
		if b.IsControl() || !lacks {
			return nil
		}
		return f(b)
	})
}

func (n NewerRecords) read(ctx context.Context, store objstore.Store, f func(recordbatch.Batch) error) error {
	for _, key := range n.Keys {
		if err := n.readObject(ctx, store, key, f); err != nil {
			return err
		}
	}
	return nil
}

func (n NewerRecords) readObject(ctx context.Context, store objstore.Store, key string, f func(recordbatch.Batch) error) error {
	body, info, err := store.Get(ctx, key, 0, -1)
	if err != nil {
		return err
	}
	defer body.Close()
	for b, err := range readBatches(body, info.Size) {
		if err == nil {
			err = f(b)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}
