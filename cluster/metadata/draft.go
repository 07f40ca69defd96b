package metadata

import (
	"kserver/protocol/recordbatch"
)

// Draft builds an image from the batches of a metadata log or snapshot, without a controller. It is
// meant for tools that inspect an offline log. It is not safe for concurrent use.
type Draft struct {
	// Lenient makes Apply skip the same inconsistent records as a running node; see Delta.Replay.
	Lenient bool

	d *Delta
}

// NewDraft returns a Draft with an empty image.
func NewDraft(clusterID string) *Draft { return &Draft{d: NewDelta(NewImage(clusterID))} }

// Apply applies the next batch; control batches change nothing. An error wraps ErrRecord, ErrRecordType or
// ErrInconsistent, or comes from package recordbatch. After an error the Draft is unusable.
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

// Image returns the image built so far. It excludes the records of an open transaction.
func (x *Draft) Image() *MetadataImage { return x.d.Next }
