package logtest

import (
	"encoding/binary"
	"fmt"
	"testing"

	"kserver/protocol/recordbatch"
)

// KV is a test record. It can be a tombstone, or have no key.
type KV struct {
	Key, Value string
	Tombstone  bool
	TS         int64
}

// KeyedBatch is a batch of a compaction test.
type KeyedBatch struct {
	Records []KV
	Codec   recordbatch.Codec
	PID     int64 // 0 none
	Epoch   int16
	Seq     int32
	Txn     bool
}

func (k KeyedBatch) Build(t testing.TB) recordbatch.Batch {
	t.Helper()
	cfg := recordbatch.BuilderConfig{PartitionLeaderEpoch: -1, Codec: k.Codec, Transactional: k.Txn}
	if k.PID != 0 {
		cfg.Producer = &recordbatch.Producer{ID: k.PID, Epoch: k.Epoch, BaseSequence: k.Seq}
	}
	b := recordbatch.NewBuilder(cfg)
	for _, r := range k.Records {
		var key, value []byte
		if r.Key != "" {
			key = []byte(r.Key)
		}
		if !r.Tombstone {
			value = []byte(r.Value)
		}
		if r.TS == 0 {
			r.TS = 1_700_000_000_000
		}
		b.Append(r.TS, key, value)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return append(recordbatch.Batch(nil), batch...)
}

// TxnMarker is a control batch that ends a transaction.
func TxnMarker(t testing.TB, pid int64, epoch int16, commit bool, ts int64) recordbatch.Batch {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{
		Producer: &recordbatch.Producer{ID: pid, Epoch: epoch, BaseSequence: recordbatch.NoSequence}, Transactional: true, Control: true,
	})
	kind := byte(0)
	if commit {
		kind = 1
	}
	b.Append(ts, []byte{0, 0, 0, kind}, binary.BigEndian.AppendUint32([]byte{0, 0}, 7))
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return append(recordbatch.Batch(nil), batch...)
}

// One is a batch with one record.
func One(key, value string) KeyedBatch { return KeyedBatch{Records: []KV{{Key: key, Value: value}}} }

// BatchSpec describes a batch of a test.
type BatchSpec struct {
	Records  int
	Value    string
	TS       int64
	PID      int64 // 0 none
	Epoch    int16
	Seq      int32
	Txn      bool
	Codec    recordbatch.Codec
	PadBytes int
}

func (s BatchSpec) Build(t testing.TB) recordbatch.Batch {
	t.Helper()
	cfg := recordbatch.BuilderConfig{PartitionLeaderEpoch: -1, Codec: s.Codec, Transactional: s.Txn}
	if s.PID != 0 {
		cfg.Producer = &recordbatch.Producer{ID: s.PID, Epoch: s.Epoch, BaseSequence: s.Seq}
	}
	b := recordbatch.NewBuilder(cfg)
	for i := range max(s.Records, 1) {
		ts := s.TS
		if ts == 0 {
			ts = 1_700_000_000_000
		}
		b.Append(ts, nil, []byte(fmt.Sprintf("%s/%d%s", s.Value, i, string(make([]byte, s.PadBytes)))))
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return append(recordbatch.Batch(nil), batch...)
}

// Batches splits bytes into whole batches and checks them.
func Batches(t testing.TB, b []byte) []recordbatch.Batch {
	t.Helper()
	var list []recordbatch.Batch
	for len(b) > 0 {
		batch, rest, err := recordbatch.Next(b)
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			t.Fatalf("bytes after %d batches: %v", len(list), err)
		}
		list = append(list, batch)
		b = rest
	}
	return list
}

// MarkerBatch is TxnMarker with the epoch of its coordinator.
func MarkerBatch(t *testing.T, pid int64, epoch int16, commit bool, coordinatorEpoch int32) recordbatch.Batch {
	t.Helper()
	b := recordbatch.NewBuilder(recordbatch.BuilderConfig{
		Producer:      &recordbatch.Producer{ID: pid, Epoch: epoch, BaseSequence: recordbatch.NoSequence},
		Transactional: true, Control: true,
	})
	kind := byte(0)
	if commit {
		kind = 1
	}
	b.Append(1_700_000_000_000, []byte{0, 0, 0, kind}, []byte{0, 0, 0, 0, 0, byte(coordinatorEpoch)})
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return append(recordbatch.Batch(nil), batch...)
}
