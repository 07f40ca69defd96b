package link

import (
	"iter"

	"kserver/protocol/recordbatch"
)

// same reports whether the source's response for the last offset of a batch fits that batch. Compaction keeps only a batch's
// offsets and producer, or removes it, so the answer may not be certain.
func same(own, theirs recordbatch.Batch) (equal, certain bool) {
	switch sameBase := own.BaseOffset() == theirs.BaseOffset(); {
	case theirs.BaseOffset() > own.LastOffset():
		return true, false
	case own.LastOffset() != theirs.LastOffset():
		return false, true
	case sameBase && own.CRC() == theirs.CRC():
		return true, true
	case own.Count() == 0 && !own.HasProducerID(): // it may be a placeholder
		return true, false
	case sameBase && (own.Thinned() || theirs.Thinned() || own.HasDeleteHorizon() || theirs.HasDeleteHorizon()):
		return own.ProducerID() == theirs.ProducerID() && own.ProducerEpoch() == theirs.ProducerEpoch() &&
			own.BaseSequence() == theirs.BaseSequence(), own.HasProducerID()
	}
	return false, true
}

// sameRecords reports whether theirs has the last record of own, and no other record at an offset for which own has one.
// It is for a source that builds its batches again for each fetch, so that their boundaries and checksums say nothing.
func sameRecords(own, theirs recordbatch.Batch) (found bool) {
	next, stop := iter.Pull2(theirs.StoredRecords(0))
	defer stop()
	other, otherErr, more := next()
	for r, err := range own.StoredRecords(0) {
		offset := own.BaseOffset() + int64(r.OffsetDelta)
		for more && otherErr == nil && theirs.BaseOffset()+int64(other.OffsetDelta) < offset {
			other, otherErr, more = next()
		}
		if err != nil || otherErr != nil || !more {
			return false
		}
		found = theirs.BaseOffset()+int64(other.OffsetDelta) == offset
		if found && !recordbatch.SameRecord(own, &r, theirs, &other) {
			return false
		}
	}
	return found
}
