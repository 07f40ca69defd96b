package backup

import (
	"context"
	"fmt"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

const newerKey = "backup/newer"

// Newer says where the records are that a restore to a recovery point has left out. Their objects stay for the grace period.
type Newer struct {
	// Point is the Taken of the recovery point.
	Point time.Time `json:"point"`
	// Topics has the records by the name of their topic and by partition.
	Topics map[string]map[int32]NewerRecords `json:"topics"`

	version string
}

// NewerRecords are the records of one partition from the offset From on. Count is as Stored.Newer.
type NewerRecords struct {
	From  int64 `json:"from"`
	Count int64 `json:"count"`
	// Keys names the objects that hold their batches, in order.
	Keys []string `json:"keys"`
}

// LoadNewer is like LoadPoints.
func LoadNewer(ctx context.Context, store objstore.Store) (n *Newer, err error) {
	n = &Newer{}
	n.version, err = get(ctx, store, newerKey, n)
	return n, err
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
	_, err := put(ctx, store, newerKey, n, n.version)
	return err
}

// KeysAfter returns the keys of the objects that hold a partition's newest records from an offset on.
func KeysAfter(ctx context.Context, store objstore.Store, p manifest.Partition, offset int64) (keys []string, _ error) {
	c, err := loadCopies(ctx, store, p, metadata.Rewind{})
	if err != nil || c.stored() == nil {
		return nil, err
	}
	if c.stored().Snapshot {
		for _, part := range c.archive.Parts {
			if part.End > offset {
				keys = append(keys, c.archive.partKey(part))
			}
		}
		return keys, nil
	}
	segments, err := c.manifest.SegmentsAfter(ctx, store, offset)
	for _, s := range segments {
		keys = append(keys, p.LogKey(s))
	}
	return keys, err
}

// ReadCommitted passes the batches that a read_committed consumer would get to f. It reads the objects twice.
func (n NewerRecords) ReadCommitted(ctx context.Context, store objstore.Store, f func(recordbatch.Batch) error) error {
	outcomes := map[int64][]bool{} // of each producer's transactions, in order
	err := n.read(ctx, store, func(b recordbatch.Batch) error {
		if marker, ok := b.TxnMarker(); ok {
			outcomes[b.ProducerID()] = append(outcomes[b.ProducerID()], marker.Commit)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return n.read(ctx, store, func(b recordbatch.Batch) error {
		next := outcomes[b.ProducerID()]
		if _, ok := b.TxnMarker(); ok && len(next) > 0 {
			outcomes[b.ProducerID()] = next[1:]
		}
		if b.IsControl() || b.IsTransactional() && (len(next) == 0 || !next[0]) {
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
		if err == nil && b.NextOffset() > n.From {
			err = f(b)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return nil
}
