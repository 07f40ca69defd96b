package metadata

import (
	"errors"
	"reflect"
	"testing"

	"kserver/internal/testkit/fuzzing"
)

// FuzzDecodeRecord checks that a record is fully decoded or rejected with a known error, using memory
// proportional to its length, and that it survives a round trip.
func FuzzDecodeRecord(f *testing.F) {
	for _, r := range allRecords() {
		f.Add(appendRecord(nil, r))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var r Record
		var err error
		fuzzing.Bounded(t, 128*uint64(len(b)), func() { r, err = decodeRecord(b) })
		if err != nil {
			if !errors.Is(err, ErrRecord) && !errors.Is(err, ErrRecordType) {
				t.Fatal(err)
			}
			return
		}
		again, err := decodeRecord(appendRecord(nil, r))
		if err != nil || !reflect.DeepEqual(again, r) {
			t.Fatalf("%v\n%+v\n%+v", err, r, again)
		}
	})
}

// cutRecords splits fuzz input into records, each preceded by a length byte.
func cutRecords(b []byte) (records [][]byte) {
	for len(b) > 0 {
		n := min(int(b[0]), len(b)-1)
		records = append(records, b[1:1+n])
		b = b[1+n:]
	}
	return records
}

// FuzzReplay checks that any sequence of records is applied or rejected with a known error. The image
// has consistent indexes, and is the same whether the records are applied together or one at a time.
func FuzzReplay(f *testing.F) {
	pack := func(records []Record) (b []byte) {
		for _, r := range records {
			if one := appendRecord(nil, r); len(one) < 256 {
				b = append(append(b, byte(len(one))), one...)
			}
		}
		return b
	}
	f.Add(pack(allRecords()))
	var kafka []Record
	for _, b := range kafkaLog(f) {
		if c, err := DecodeBatch(b); err == nil {
			kafka = append(kafka, c.Records...)
		}
	}
	for at := 0; at < len(kafka); at += 20 {
		f.Add(pack(kafka[at:min(at+40, len(kafka))]))
	}
	id := UUID{1}
	f.Add(pack([]Record{&TopicRecord{Name: "t", ID: id}, &TopicRecord{Name: "t", ID: UUID{2}}, &RemoveTopicRecord{ID: id}, &BeginTransactionRecord{}, &TopicRecord{Name: "u", ID: id}, EndTransactionRecord{}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		whole := NewDelta(NewImage("c"))
		single := NewImage("c")
		for offset, one := range cutRecords(b) {
			r, err := decodeRecord(one)
			if err != nil {
				continue
			}
			step := NewDelta(single)
			err, err2 := whole.Apply(int64(offset), r), step.Apply(int64(offset), r)
			if (err == nil) != (err2 == nil) {
				t.Fatalf("%T: as one change %v, alone %v", r, err, err2)
			}
			if err != nil {
				if !errors.Is(err, ErrInconsistent) && !errors.Is(err, ErrRecord) && !errors.Is(err, ErrRecordType) {
					t.Errorf("%T: %v", r, err)
				}
				return
			}
			step.Topics()
			single = step.Image()
		}
		whole.Topics()
		if one, many := state(t, whole.Image()), state(t, single); !reflect.DeepEqual(one, many) {
			t.Errorf("as one change\n%+v\nrecord by record\n%+v", one, many)
		}
	})
}
