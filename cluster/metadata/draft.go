package metadata

import (
	"kserver/protocol/recordbatch"
)

// Draft leads the batches of a metadata log, or of a snapshot of one, to an image
// without a controller: for tools that look at a log nobody uses. It belongs to
// one goroutine.
type Draft struct {
	// Lenient makes Apply skip the records that a node skips: see Delta.Replay.
	Lenient bool

	d *Delta
}

// NewDraft begins with the image of an empty log.
func NewDraft(clusterID string) *Draft { return &Draft{d: NewDelta(NewImage(clusterID))} }

// Apply makes the changes of the next batch; one of control records makes none.
// After an error, which wraps ErrRecord, ErrRecordType or ErrInconsistent, or is
// of package recordbatch, the draft is of no use.
func (x *Draft) Apply(b recordbatch.Batch) error {
	c, err := DecodeBatch(b)
	if err != nil {
		return err
	}
	if len(c.Records) == 0 {
		return nil
	}
	skipped, err := x.d.Replay(c)
	if err == nil && len(skipped) > 0 && !x.Lenient {
		return skipped[0]
	}
	return err
}

// Image is what the batches have led to. The records of a transaction that was
// not ended are not in it.
func (x *Draft) Image() *MetadataImage { return x.d.Next }
