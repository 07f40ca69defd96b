package metadata

import (
	"bytes"
	"fmt"

	"kserver/protocol/flexible"
)

// ConfigRecord sets one config, or deletes it if Value is nil.
type ConfigRecord struct {
	Resource ConfigResource
	Name     string
	Value    *string
}

func (r *ConfigRecord) kind() (recordType, int16) { return typeConfig, 0 }

func (r *ConfigRecord) appendFields(dst []byte) []byte {
	dst = append(dst, byte(r.Resource.Type))
	dst = flexible.AppendString(dst, r.Resource.Name)
	dst = flexible.AppendString(dst, r.Name)
	return flexible.NoTags(flexible.AppendNullableString(dst, r.Value))
}

func readConfig(r *flexible.Reader, _ int16) Record {
	out := &ConfigRecord{}
	out.Resource.Type = ResourceType(r.Int8())
	out.Resource.Name = r.String()
	out.Name = r.String()
	out.Value = r.NullableString()
	r.Tags(nil)
	return out
}

func (r *ConfigRecord) apply(d *Delta, _ int64) error {
	return d.setConfig(r.Resource, r.Name, r.Value)
}

// FeatureLevelRecord finalizes a feature at a level; level 0 disables it. The first feature record in
// a log sets metadata.version.
type FeatureLevelRecord struct {
	Name  string
	Level int16
}

func (r *FeatureLevelRecord) kind() (recordType, int16) { return typeFeatureLevel, 0 }

func (r *FeatureLevelRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(flexible.AppendInt16(flexible.AppendString(dst, r.Name), r.Level))
}

func readFeatureLevel(r *flexible.Reader, _ int16) Record {
	out := &FeatureLevelRecord{Name: r.String(), Level: r.Int16()}
	r.Tags(nil)
	return out
}

func (r *FeatureLevelRecord) apply(d *Delta, _ int64) error {
	d.setFeature(r.Name, r.Level)
	return nil
}

// ProducerIDsRecord allocates a block of producer ids to a broker. The block runs from the previous
// NextProducerID (inclusive) to this record's NextProducerID (exclusive).
type ProducerIDsRecord struct {
	BrokerID       int32
	BrokerEpoch    int64
	NextProducerID int64
}

func (r *ProducerIDsRecord) kind() (recordType, int16) { return typeProducerIDs, 0 }

func (r *ProducerIDsRecord) appendFields(dst []byte) []byte {
	return flexible.NoTags(flexible.AppendInt64(flexible.AppendInt64(flexible.AppendInt32(dst, r.BrokerID), r.BrokerEpoch), r.NextProducerID))
}

func readProducerIDs(r *flexible.Reader, _ int16) Record {
	out := &ProducerIDsRecord{BrokerID: r.Int32(), BrokerEpoch: r.Int64(), NextProducerID: r.Int64()}
	r.Tags(nil)
	return out
}

func (r *ProducerIDsRecord) apply(d *Delta, _ int64) error {
	if r.NextProducerID <= d.Next.NextProducerID {
		return fmt.Errorf("%w: next producer id %d does not advance past the previous value %d",
			ErrInconsistent, r.NextProducerID, d.Next.NextProducerID)
	}
	d.Next.NextProducerID = r.NextProducerID
	return nil
}

// NoOpRecord changes nothing; Kafka's controllers write it to show progress.
type NoOpRecord struct{}

func (NoOpRecord) kind() (recordType, int16) { return typeNoOp, 0 }

func (NoOpRecord) appendFields(dst []byte) []byte { return flexible.NoTags(dst) }

// readNoOp returns a QuorumRecord if the record has any of its tagged fields, and a NoOpRecord otherwise.
func readNoOp(r *flexible.Reader, _ int16) Record {
	var q QuorumRecord
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		switch tag {
		case tagClusterID:
			q.ClusterID = f.String()
		case tagMembership:
			q.Membership = bytes.Clone(f.Take(uint64(f.Len()), "membership"))
		case tagSnapshot:
			q.Snapshot = bytes.Clone(f.Take(uint64(f.Len()), "quorum state"))
		case tagTakeover:
			q.Takeover = true
		default:
			return false
		}
		return true
	})
	if q.ClusterID == "" && q.Membership == nil && q.Snapshot == nil && !q.Takeover {
		return NoOpRecord{}
	}
	return &q
}

func (NoOpRecord) apply(*Delta, int64) error { return nil }

// QuorumRecord is specific to kserver, and holds state that Kafka stores elsewhere. On disk it is a
// NoOpRecord with tagged fields that Kafka skips.
type QuorumRecord struct {
	// ClusterID is the cluster id. It is written in the controller's first batch in a new cluster.
	ClusterID string
	// Membership is a quorum membership change, in the encoding of the Raft library.
	Membership []byte
	// Snapshot is the Raft state that a controller needs to resume from the snapshot containing this record.
	Snapshot []byte
	// Takeover marks the first record that kserver's controllers add to a log of Kafka's controllers.
	Takeover bool
}

// The tags of QuorumRecord's fields, far above any that Kafka is likely to use.
const (
	tagClusterID  = 10000
	tagMembership = 10001
	tagSnapshot   = 10002
	tagTakeover   = 10003
)

func (r *QuorumRecord) kind() (recordType, int16) { return typeNoOp, 0 }

func (r *QuorumRecord) appendFields(dst []byte) []byte {
	var tags flexible.TagWriter
	if r.ClusterID != "" {
		tags.Add(tagClusterID, flexible.AppendString(nil, r.ClusterID))
	}
	if r.Membership != nil {
		tags.Add(tagMembership, r.Membership)
	}
	if r.Snapshot != nil {
		tags.Add(tagSnapshot, r.Snapshot)
	}
	if r.Takeover {
		tags.Add(tagTakeover, nil)
	}
	return tags.AppendTo(dst)
}

func (r *QuorumRecord) apply(d *Delta, _ int64) error {
	if r.ClusterID == "" {
		return nil
	}
	if have := d.Next.ClusterID; have != "" && have != r.ClusterID {
		return fmt.Errorf("%w: the record has cluster id %s, but the log belongs to cluster %s", ErrInconsistent, r.ClusterID, have)
	}
	d.Next.ClusterID = r.ClusterID
	return nil
}

// BeginTransactionRecord opens a group of records, over several batches, that
// take effect together or not at all (KIP-868). Kafka's controllers write them
// at the first start of a cluster.
type BeginTransactionRecord struct{ Name *string }

func (r *BeginTransactionRecord) kind() (recordType, int16) { return typeBeginTransaction, 0 }

func (r *BeginTransactionRecord) appendFields(dst []byte) []byte {
	var tags flexible.TagWriter
	if r.Name != nil {
		tags.Add(0, flexible.AppendString(nil, *r.Name))
	}
	return tags.AppendTo(dst)
}

func readBeginTransaction(r *flexible.Reader, _ int16) Record {
	out := &BeginTransactionRecord{}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		if tag != 0 {
			return false
		}
		out.Name = f.NullableString()
		return true
	})
	return out
}

func (r *BeginTransactionRecord) apply(d *Delta, _ int64) error { return d.begin() }

// EndTransactionRecord lets the records since BeginTransactionRecord take effect.
type EndTransactionRecord struct{}

func (EndTransactionRecord) kind() (recordType, int16) { return typeEndTransaction, 0 }

func (EndTransactionRecord) appendFields(dst []byte) []byte { return flexible.NoTags(dst) }

func readEndTransaction(r *flexible.Reader, _ int16) Record {
	r.Tags(nil)
	return EndTransactionRecord{}
}

func (EndTransactionRecord) apply(d *Delta, _ int64) error { return d.end() }

// AbortTransactionRecord drops the records since BeginTransactionRecord.
type AbortTransactionRecord struct{ Reason *string }

func (r *AbortTransactionRecord) kind() (recordType, int16) { return typeAbortTransaction, 0 }

func (r *AbortTransactionRecord) appendFields(dst []byte) []byte {
	var tags flexible.TagWriter
	if r.Reason != nil {
		tags.Add(0, flexible.AppendString(nil, *r.Reason))
	}
	return tags.AppendTo(dst)
}

func readAbortTransaction(r *flexible.Reader, _ int16) Record {
	out := &AbortTransactionRecord{}
	r.Tags(func(tag uint64, f *flexible.Reader) bool {
		if tag != 0 {
			return false
		}
		out.Reason = f.NullableString()
		return true
	})
	return out
}

func (r *AbortTransactionRecord) apply(d *Delta, _ int64) error { return d.abort() }
