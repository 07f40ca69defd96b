package manifest

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"testing"

	"kserver/cluster/metadata"
	"kserver/engine"
	"kserver/engine/index"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
	"kserver/engine/producer"
	"kserver/internal/testkit/fuzzing"
	"kserver/protocol/recordbatch"
)

var write = flag.Bool("write", false, "write the golden files of a new format version")

var partition = Partition{TopicID: metadata.UUID{1, 2, 3}, Index: 7}

func name(base int64) string { return fmt.Sprintf("%020d-3-0123456789abcdef", base) }

func sampleIndex(base int64) *Index {
	return &Index{
		End: base + 10, Uploaded: 2000, LastEpoch: 2,
		Chunks: []Chunk{
			{Base: base, Size: 100, MaxTimestamp: 1000 + base, CRC: 0xfffffff1},
			{Base: base + 4, Position: 100, Size: 70, MaxTimestamp: -1, CRC: 2},
		},
		Aborted: []index.AbortedTxn{{ProducerID: 9, FirstOffset: base + 1, LastOffset: base + 12, LastStableOffset: base + 13}},
		Epochs:  []engine.EpochEntry{{Epoch: 0, Start: 0}, {Epoch: 2, Start: 5}}, Producers: []byte("snapshot"),
	}
}

// sample returns a manifest with a page of two segments and one more, and one object of each kind.
func sample() (m *Manifest, paged []Segment, objects map[string][]byte) {
	a, indexBytes := sampleIndex(0).Encode(name(0))
	b, _ := sampleIndex(10).Encode(name(10))
	c, _ := sampleIndex(20).Encode(name(20))
	page, pageBytes := EncodePage(name(0), []Segment{a, b})
	m = &Manifest{
		Partition: partition, Cluster: "cluster", Topic: "orders", Generation: 2, LeaderEpoch: 3, Sequence: 4, Written: 5000,
		KeepUntil: 6000, Start: 7, Pages: []Page{page}, Tail: []Segment{c}, Aborted: sampleIndex(20).Aborted,
	}
	return m, []Segment{a, b}, map[string][]byte{"manifest": m.Encode(), "page": pageBytes, "index": indexBytes}
}

// Buckets outlive releases: these bytes must always decode to the same values.
func TestGolden(t *testing.T) {
	m, paged, objects := sample()
	for kind, b := range objects {
		path := "testdata/v1." + kind + ".txt"
		if *write {
			if err := os.WriteFile(path, []byte(hex.Dump(b)), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if golden, err := os.ReadFile(path); err != nil || string(golden) != hex.Dump(b) {
			t.Errorf("the format of %s has changed (%v):\n%s", path, err, hex.Dump(b))
		}
	}
	if got, err := Decode(objects["manifest"]); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("manifest %+v, %v", got, err)
	}
	if got, err := DecodePage(objects["page"], m.Pages[0].Narrow(paged[1:])); err != nil || !slices.Equal(got, paged[1:]) {
		t.Errorf("narrowed page %+v, %v", got, err)
	}
	if got, s, err := DecodeIndex(name(0), objects["index"]); err != nil || !reflect.DeepEqual(got, sampleIndex(0)) || s != paged[0] {
		t.Errorf("index %+v of %+v, %v", got, s, err)
	}
	if got := fmt.Sprint(m.Base(), m.End(), m.Bytes(), m.Segments(), m.Pages[0].MaxTimestamp); got != "0 30 510 3 1010" {
		t.Errorf("base, end, bytes, segments and timestamp: %s", got)
	}
}

func TestLoadRejectsEveryChange(t *testing.T) {
	m, paged, objects := sample()
	ctx, store := context.Background(), objstoretest.New(nil)
	other := *m
	other.Partition.Index++
	_, otherPage := EncodePage(name(0), paged[:1])
	_, otherIndex := sampleIndex(10).Encode(name(0))
	for _, c := range []struct {
		key       string
		b, intact []byte // intact is valid, but is another object
		load      func() error
	}{
		{partition.ManifestKey(), objects["manifest"], other.Encode(), func() error {
			_, _, err := Load(ctx, store, partition)
			return err
		}},
		{partition.PageKey(m.Pages[0]), objects["page"], otherPage, func() error {
			_, err := LoadPage(ctx, store, partition, m.Pages[0])
			return err
		}},
		{partition.IndexKey(paged[0]), objects["index"], otherIndex, func() error {
			_, err := LoadIndex(ctx, store, partition, paged[0])
			return err
		}},
	} {
		check := func(b []byte, want error) {
			t.Helper()
			if _, err := store.Put(ctx, c.key, bytes.NewReader(b), int64(len(b)), objstore.Condition{}); err != nil {
				t.Fatal(err)
			}
			if err := c.load(); !errors.Is(err, want) {
				t.Fatalf("%s with %d of %d bytes: %v, expected %v", c.key, len(b), len(c.b), err, want)
			}
		}
		for i := range c.b {
			altered := slices.Clone(c.b)
			altered[i] ^= 0x10
			check(altered, ErrCorrupt)
			check(c.b[:i], ErrCorrupt)
		}
		check(append(slices.Clone(c.b), 0), ErrCorrupt)
		check(c.intact, ErrCorrupt)
		check(c.b, nil)
		store.SetFaults(func(objstoretest.Op, string) objstoretest.Fault { return objstoretest.FailAfter })
		if err := c.load(); err == nil || errors.Is(err, ErrCorrupt) {
			t.Errorf("a download of %s that breaks off: %v", c.key, err)
		}
		store.SetFaults(nil)
	}
}

func TestDecodeRejectsInconsistentManifests(t *testing.T) {
	for what, change := range map[string]func(*Manifest){
		"a gap":              func(m *Manifest) { m.Tail[0].Base++ },
		"no tail":            func(m *Manifest) { m.Tail = nil },
		"a start past all":   func(m *Manifest) { m.Start = 31 },
		"a name with a path": func(m *Manifest) { m.Tail[0].Name = "../1/" + m.Tail[0].Name },
		"a huge index":       func(m *Manifest) { m.Tail[0].IndexBytes = MaxIndexBytes + 1 },
	} {
		m, _, _ := sample()
		change(m)
		if _, err := Decode(m.Encode()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a manifest with %s: %v", what, err)
		}
	}
}

func TestParseKey(t *testing.T) {
	if o, ok := partition.ParseKey(partition.IndexKey(Segment{Name: name(42)})); !ok || o != (Object{name(42), IndexSuffix, 42, 3}) {
		t.Errorf("%+v, %v", o, ok)
	}
	for _, rest := range []string{"manifest", "notes.log", name(1), name(1) + ".log.bak", "copy/" + name(1) + ".log"} {
		if _, ok := partition.ParseKey(partition.Prefix() + rest); ok {
			t.Errorf("%s counts as an object of the partition", rest)
		}
	}
}

// FuzzDecode adds the checksum, so that inputs reach the fields.
func FuzzDecode(f *testing.F) {
	m, _, objects := sample()
	for _, b := range objects {
		f.Add(b[:len(b)-crcBytes])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		b := binary.BigEndian.AppendUint32(slices.Clone(body), UpdateCRC(0, body))
		fuzzing.Bounded(t, 8*uint64(len(b)), func() {
			_, _ = DecodePage(b, m.Pages[0])
			_, _, _ = DecodeIndex(name(0), b)
			_, _ = Decode(b)
		})
		if got, err := Decode(b); err == nil {
			if again, err := Decode(got.Encode()); err != nil || !reflect.DeepEqual(again, got) {
				t.Errorf("%+v became %+v, %v", got, again, err)
			}
		}
	})
}

// Release 0.3.0 skips the tagged fields of an index, and accepts a snapshot only with exactly Kafka's fields.
func TestOlderBatchesAreTagged(t *testing.T) {
	p := producer.NewState(1)
	for seq := range int32(3) {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{Producer: &recordbatch.Producer{ID: 7, BaseSequence: seq}})
		b.Append(1, nil, nil)
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		p.Apply(batch)
	}
	x := sampleIndex(0)
	x.Producers = p.EncodeSnapshot()
	_, b := x.Encode(name(0))
	if got, _, err := DecodeIndex(name(0), b); err != nil || !reflect.DeepEqual(got, x) {
		t.Errorf("index %+v, %v", got, err)
	}
	const kafkaBytes = 10 + 46
	x.Producers, _ = producer.SplitSnapshot(x.Producers)
	if err := p.Restore(x.Producers, 0); err != nil || len(x.Producers) != kafkaBytes {
		t.Fatalf("%d bytes without the older batches: %v", len(x.Producers), err)
	}
	_, earlier := x.Encode(name(0))
	if untagged := len(earlier) - 1 - crcBytes; !slices.Equal(b[:untagged], earlier[:untagged]) {
		t.Error("the older batches are not only in the tagged fields")
	}
}
