package partlog

import (
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"kserver/engine/internal/ondisk"
	"kserver/internal/testkit/fuzzing"
)

func TestLeaderEpochs(t *testing.T) {
	var c leaderEpochs
	if e, end := c.endOffset(0, -1, 10); e != -1 || end != -1 {
		t.Fatal(e, end)
	}
	c.assign(-1, 0)
	c.assign(2, 0)
	c.assign(2, 5)
	c.assign(1, 6)
	c.assign(4, 10)
	c.assign(5, 10) // epoch 4 never got a record
	c.assign(7, 20)
	if diff := cmp.Diff([]ondisk.EpochEntry{{Epoch: 2, Start: 0}, {Epoch: 5, Start: 10}, {Epoch: 7, Start: 20}}, c.entries); diff != "" {
		t.Fatal(diff)
	}
	for epoch, want := range map[int32]ondisk.EpochEntry{
		0: {Epoch: 0, Start: 0}, 1: {Epoch: 1, Start: 0}, 2: {Epoch: 2, Start: 10}, 3: {Epoch: 2, Start: 10},
		4: {Epoch: 2, Start: 10}, 5: {Epoch: 5, Start: 20}, 6: {Epoch: 5, Start: 20}, 7: {Epoch: 7, Start: 33},
		8: {Epoch: -1, Start: -1}, -1: {Epoch: -1, Start: -1},
	} {
		if e, end := c.endOffset(epoch, -1, 33); e != want.Epoch || end != want.Start {
			t.Errorf("epoch %d: %d, %d, want %+v", epoch, e, end, want)
		}
	}
	// A leader without a batch of its own knows where all epochs before its own end.
	for epoch, want := range map[int32]ondisk.EpochEntry{
		6: {Epoch: 5, Start: 20}, 7: {Epoch: 7, Start: 33}, 8: {Epoch: 7, Start: 33}, 9: {Epoch: 9, Start: 33}, 10: {Epoch: -1, Start: -1},
	} {
		if e, end := c.endOffset(epoch, 9, 33); e != want.Epoch || end != want.Start {
			t.Errorf("epoch %d, in epoch 9: %d, %d, want %+v", epoch, e, end, want)
		}
	}
	if e, end := new(leaderEpochs).endOffset(3, 9, 33); e != 3 || end != 33 {
		t.Errorf("epoch 3 of a log without batches, in epoch 9: %d, %d", e, end)
	}
	file := c.take()
	if string(file) != "0\n3\n2 0\n5 10\n7 20\n" || c.take() != nil {
		t.Fatalf("%q", file)
	}
	var again leaderEpochs
	if err := again.parse(file); err != nil || again.latest() != 7 {
		t.Fatal(err)
	}
	again.truncateFromStart(15)
	again.truncateFromEnd(20)
	if diff := cmp.Diff([]ondisk.EpochEntry{{Epoch: 5, Start: 15}}, again.entries); diff != "" {
		t.Fatal(diff)
	}
	for _, bad := range []string{
		"", "0\n", "1\n0\n", "0\n2\n1 1\n", "0\n1\n1\n", "0\n2\n2 1\n1 2\n", "0\n2\n1 5\n2 5\n", "0\n1\n1 -1\n", "0\n1\n1 1x\n",
	} {
		if err := again.parse([]byte(bad)); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// FuzzLeaderEpochs checks that an accepted file is sorted and survives a round trip, and that epoch
// and offset lookups are monotonic.
func FuzzLeaderEpochs(f *testing.F) {
	f.Add([]byte("0\n3\n2 0\n5 10\n7 20\n"), int32(5), int64(12))
	f.Add([]byte("0\n0\n"), int32(-1), int64(0))
	f.Add([]byte("0\n1\n2147483647 9223372036854775807"), int32(math.MaxInt32), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, b []byte, epoch int32, offset int64) {
		var c leaderEpochs
		var err error
		fuzzing.Bounded(t, 128*uint64(len(b)), func() { err = c.parse(b) })
		if err != nil {
			if !errors.Is(err, ErrCorrupt) || c.latest() != -1 {
				t.Errorf("error %v, latest %d", err, c.latest())
			}
			return
		}
		for i, e := range c.entries {
			if e.Epoch < 0 || e.Start < 0 || i > 0 && (e.Epoch <= c.entries[i-1].Epoch || e.Start <= c.entries[i-1].Start) {
				t.Fatalf("entries %v", c.entries)
			}
		}
		found, end := c.endOffset(epoch, -1, math.MaxInt64)
		if found > epoch && found != -1 || (found == -1) != (end == -1) {
			t.Errorf("epoch %d of %v: %d, %d", epoch, c.entries, found, end)
		}
		if at := c.at(offset); at >= 0 && epoch >= 0 {
			if _, end := c.endOffset(at, -1, math.MaxInt64); end <= offset && end != math.MaxInt64 {
				t.Errorf("offset %d of %v is of epoch %d, which ends at %d", offset, c.entries, at, end)
			}
		}
		before := append([]ondisk.EpochEntry(nil), c.entries...)
		c.changed = true
		var again leaderEpochs
		if err := again.parse(c.take()); err != nil || len(before)+len(again.entries) > 0 && !reflect.DeepEqual(again.entries, before) {
			t.Errorf("%v came back as %v, %v", before, again.entries, err)
		}
		c.truncateFromEnd(offset)
		c.truncateFromStart(offset)
		c.changed = true
		if err := again.parse(c.take()); err != nil && offset >= 0 {
			t.Errorf("%v cut at %d: %v", before, offset, err)
		}
	})
}
