package metadata

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kserver/protocol/flexible"
)

var (
	// ErrRecord means that a metadata record is malformed.
	ErrRecord = flexible.ErrMalformed
	// ErrRecordType means that a metadata record has a type or version from a newer release. Skipping
	// it could lose state, so replay stops there.
	ErrRecordType = errors.New("metadata: metadata record of an unknown type or version (install a newer kserver)")
)

// recordType is Kafka's api key of a metadata record
// (metadata/src/main/resources/common/metadata).
type recordType uint32

// The record types that make up the image.
const (
	typeRegisterBroker           recordType = 0
	typeUnregisterBroker         recordType = 1
	typeTopic                    recordType = 2
	typePartition                recordType = 3
	typeConfig                   recordType = 4
	typePartitionChange          recordType = 5
	typeFenceBroker              recordType = 7
	typeUnfenceBroker            recordType = 8
	typeRemoveTopic              recordType = 9
	typeDelegationToken          recordType = 10
	typeScramCredential          recordType = 11
	typeFeatureLevel             recordType = 12
	typeClientQuota              recordType = 14
	typeProducerIDs              recordType = 15
	typeRegistrationChange       recordType = 17
	typeAccessControlEntry       recordType = 18
	typeRemoveAccessControlEntry recordType = 19
	typeNoOp                     recordType = 20
	typeZKMigrationState         recordType = 21
	typeRemoveScramCredential    recordType = 22
	typeBeginTransaction         recordType = 23
	typeEndTransaction           recordType = 24
	typeAbortTransaction         recordType = 25
	typeRemoveDelegationToken    recordType = 26
	typeRegisterController       recordType = 27
	typeClearELR                 recordType = 28
	typeUnregisterController     recordType = 29
)

// frameVersion begins every record, before its type (Kafka's
// AbstractApiMessageSerde).
const frameVersion = 1

// Record is one metadata change, in one of Kafka's record formats. Implementations are plain values.
// Data that a record points to must not be modified after the record is proposed.
type Record interface {
	// kind returns the record's type and the format version to write.
	kind() (recordType, int16)
	// appendFields appends the fields in that version.
	appendFields(dst []byte) []byte
	// apply applies the record to d. offset is the record's offset.
	apply(d *Delta, offset int64) error
}

// decoders holds, for each record type, the newest supported version and the function that reads the fields.
var decoders = map[recordType]struct {
	maxVersion int16
	read       func(r *flexible.Reader, version int16) Record
}{
	typeRegisterBroker:           {4, readRegisterBroker},
	typeUnregisterBroker:         {0, readUnregisterBroker},
	typeTopic:                    {0, readTopic},
	typePartition:                {2, readPartition},
	typeConfig:                   {0, readConfig},
	typePartitionChange:          {2, readPartitionChange},
	typeFenceBroker:              {0, readFenceBroker},
	typeUnfenceBroker:            {0, readUnfenceBroker},
	typeRemoveTopic:              {0, readRemoveTopic},
	typeDelegationToken:          {0, readDelegationToken},
	typeScramCredential:          {0, readScramCredential},
	typeFeatureLevel:             {0, readFeatureLevel},
	typeClientQuota:              {0, readClientQuota},
	typeProducerIDs:              {0, readProducerIDs},
	typeRegistrationChange:       {3, readRegistrationChange},
	typeAccessControlEntry:       {0, readAccessControlEntry},
	typeRemoveAccessControlEntry: {0, readRemoveAccessControlEntry},
	typeNoOp:                     {0, readNoOp},
	typeZKMigrationState:         {0, readZKMigrationState},
	typeRemoveScramCredential:    {0, readRemoveScramCredential},
	typeBeginTransaction:         {0, readBeginTransaction},
	typeEndTransaction:           {0, readEndTransaction},
	typeAbortTransaction:         {0, readAbortTransaction},
	typeRemoveDelegationToken:    {0, readRemoveDelegationToken},
	typeRegisterController:       {0, readRegisterController},
	typeClearELR:                 {0, readClearELR},
	typeUnregisterController:     {0, readUnregisterController},
}

// appendRecord appends r as the value of a record of the metadata log.
func appendRecord(dst []byte, r Record) []byte {
	t, version := r.kind()
	dst = append(dst, frameVersion)
	dst = binary.AppendUvarint(dst, uint64(t))
	dst = binary.AppendUvarint(dst, uint64(version))
	return r.appendFields(dst)
}

// decodeRecord decodes the value of a record in the metadata log. The result does not alias b. Errors
// wrap ErrRecord or ErrRecordType.
func decodeRecord(b []byte) (Record, error) {
	r := flexible.NewReader(b)
	if v := r.Uvarint(); r.Err() == nil && v != frameVersion {
		return nil, fmt.Errorf("%w: unsupported frame version %d", ErrRecordType, v)
	}
	t, version := recordType(r.Uvarint()), int16(min(r.Uvarint(), maxRecordVersion))
	if r.Err() != nil {
		return nil, r.Err()
	}
	d, ok := decoders[t]
	if !ok || version > d.maxVersion {
		return nil, fmt.Errorf("%w: type %d version %d", ErrRecordType, t, version)
	}
	rec := d.read(r, version)
	if r.Err() != nil {
		return nil, fmt.Errorf("type %d version %d: %w", t, version, r.Err())
	}
	if r.Len() > 0 {
		return nil, fmt.Errorf("type %d version %d: %w: %d trailing bytes", t, version, ErrRecord, r.Len())
	}
	return rec, nil
}

// maxRecordVersion is higher than any real record version.
const maxRecordVersion = 1 << 14
