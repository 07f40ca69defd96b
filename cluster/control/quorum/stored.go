package quorum

import "kserver/cluster/metadata"

// Stored reads what this controller has on disk: it calls restored with the newest snapshot, if there
// is one, and then calls batch for each later entry. The last entries may never be committed. Stored
// must be called before Start.
func (q *Quorum) Stored(restored func(*metadata.MetadataImage), batch func(metadata.Committed)) error {
	if n := q.saved.newest; n != nil {
		restored(n.image)
	}
	return q.store.batches(q.store.base+1, q.store.last(), batch)
}
