package metadata

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kserver/protocol/recordbatch"
)

// SnapshotID names a snapshot of the metadata as Kafka does: the image has all records below
// EndOffset, the last of which was written in Epoch.
type SnapshotID struct {
	EndOffset int64
	Epoch     int32
}

// snapshotSuffix ends the name of a finished snapshot (Kafka's Snapshots.SUFFIX).
const snapshotSuffix = ".checkpoint"

// FileName is the snapshot's name in the directory of the metadata log.
func (id SnapshotID) FileName() string {
	return fmt.Sprintf("%020d-%010d%s", id.EndOffset, id.Epoch, snapshotSuffix)
}

// Compare orders snapshots from the oldest to the newest.
func (id SnapshotID) Compare(o SnapshotID) int {
	return cmp.Or(cmp.Compare(id.EndOffset, o.EndOffset), cmp.Compare(id.Epoch, o.Epoch))
}

// ParseSnapshotName parses the format that FileName returns.
func ParseSnapshotName(name string) (id SnapshotID, ok bool) {
	text, found := strings.CutSuffix(name, snapshotSuffix)
	if !found || len(text) != 20+1+10 || text[20] != '-' {
		return id, false
	}
	offset, err1 := strconv.ParseUint(text[:20], 10, 63)
	epoch, err2 := strconv.ParseUint(text[21:], 10, 31)
	return SnapshotID{int64(offset), int32(epoch)}, err1 == nil && err2 == nil
}

// ErrSnapshot says that a snapshot is damaged or was not finished.
var ErrSnapshot = errors.New("metadata: snapshot is corrupt")

// The control record types of a KRaft log (ControlRecordType). A record's key holds its version and type.
const (
	ControlLeaderChange   = 2
	ControlSnapshotHeader = 3 // KIP-630
	ControlSnapshotFooter = 4
	ControlKRaftVersion   = 5 // KIP-853
	ControlVoters         = 6
)

// Snapshot is an image plus the state that the quorum needs to resume from it.
type Snapshot struct {
	Image *MetadataImage
	// Quorum is opaque to this package. It is nil while Kafka's controllers write the log, and in a snapshot for export.
	Quorum []byte
}

// Encode passes the batches of the snapshot to write, in order, and stops at the first error. A batch
// is valid only during the call. nowMs is the timestamp of the last record in the snapshot.
func (s Snapshot) Encode(id SnapshotID, nowMs int64, write func(recordbatch.Batch) error) error {
	next := int64(0)
	put := func(b recordbatch.Batch, err error) error {
		if err != nil {
			return err
		}
		b.SetBaseOffset(next)
		b.SetPartitionLeaderEpoch(id.Epoch)
		next = b.NextOffset()
		return write(b)
	}
	// Version 0, the timestamp, no tagged fields.
	header := controlRecord{ControlSnapshotHeader, append(binary.BigEndian.AppendUint64([]byte{0, 0}, uint64(nowMs)), 0)}
	if err := put(controlBatch(nowMs, append([]controlRecord{header}, s.kafkaQuorum()...)...)); err != nil {
		return err
	}
	for records := s.records(); len(records) > 0; {
		n := max(1, fitting(records))
		if err := put(EncodeBatch(records[:n], nowMs)); err != nil {
			return err
		}
		records = records[n:]
	}
	return put(controlBatch(nowMs, controlRecord{ControlSnapshotFooter, []byte{0, 0, 0}}))
}

// records returns the records that build the image from an empty log.
func (s Snapshot) records() []Record {
	records := Difference(NewImage(""), s.Image)
	records = appendNodes(records, NewImage(""), s.Image)
	return append(records, &QuorumRecord{ClusterID: s.Image.ClusterID, Snapshot: s.Quorum})
}

type controlRecord struct {
	kind  int16
	value []byte
}

func controlBatch(nowMs int64, records ...controlRecord) (recordbatch.Batch, error) {
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Control: true})
	for _, r := range records {
		b.Append(nowMs, binary.BigEndian.AppendUint16([]byte{0, 0}, uint16(r.kind)), r.value)
	}
	return b.Build()
}

// SnapshotDecoder decodes a snapshot, written by kserver or Kafka, batch by batch. It is not safe for
// concurrent use.
type SnapshotDecoder struct {
	id     SnapshotID
	draft  *Draft
	quorum []byte
	next   int64
	kind   int16 // type of the last control record; 0 after a data batch
	begun  bool
}

// NewSnapshotDecoder returns a decoder for snapshot id. clusterID may be "" if the snapshot contains
// the cluster id.
func NewSnapshotDecoder(id SnapshotID, clusterID string) *SnapshotDecoder {
	return &SnapshotDecoder{id: id, draft: NewDraft(clusterID)}
}

// Add reads the next batch. Errors wrap ErrSnapshot.
func (d *SnapshotDecoder) Add(b recordbatch.Batch) error {
	err := b.CheckCRC()
	if err == nil && b.BaseOffset() != d.next {
		err = fmt.Errorf("batch at offset %d: expected offset %d", b.BaseOffset(), d.next)
	}
	if err == nil {
		d.next = b.NextOffset()
		err = d.add(b)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %w", ErrSnapshot, d.id.FileName(), err)
	}
	return nil
}

func (d *SnapshotDecoder) add(b recordbatch.Batch) error {
	d.kind = 0
	if !b.IsControl() {
		c, err := DecodeBatch(b)
		if err != nil {
			return err
		}
		for _, r := range c.Records {
			if q, ok := r.(*QuorumRecord); ok && q.Snapshot != nil {
				d.quorum = q.Snapshot
			}
		}
		return d.draft.d.ApplyAll(c.Records)
	}
	for r, err := range b.Records(MaxBatchBytes) {
		if err != nil {
			return err
		}
		if len(r.Key) != 4 {
			return fmt.Errorf("control record key has %d bytes, expected 4", len(r.Key))
		}
		d.kind = int16(binary.BigEndian.Uint16(r.Key[2:]))
		if !d.begun && d.kind != ControlSnapshotHeader {
			return fmt.Errorf("control record of type %d comes before the snapshot header", d.kind)
		}
		d.begun = true
		if d.kind == ControlVoters {
			d.draft.Image().kafkaVoters = slices.Clone(r.Value)
		}
	}
	return nil
}

// End returns the snapshot, if its footer was read.
func (d *SnapshotDecoder) End() (Snapshot, error) {
	if !d.begun || d.kind != ControlSnapshotFooter {
		return Snapshot{}, fmt.Errorf("%w: %s has no header or no footer", ErrSnapshot, d.id.FileName())
	}
	image := *d.draft.Image()
	image.Version = d.id.EndOffset - 1
	return Snapshot{&image, slices.Clone(d.quorum)}, nil
}
