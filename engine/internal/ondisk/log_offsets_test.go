package ondisk

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"kserver/engine/vfs"
)

func readCheckpoints(t *testing.T, fsys vfs.FS) *Checkpoints {
	c := NewCheckpoints(fsys, "/")
	c.Read(func(file string, err error) { t.Errorf("%s: %v", file, err) })
	return c
}

func setTo(to LogOffsets, names ...TopicPartition) ([]TopicPartition, Change) {
	return names, func(_ TopicPartition, o *LogOffsets) { *o = to }
}

func listed(names ...TopicPartition) func() map[TopicPartition]bool {
	set := map[TopicPartition]bool{}
	for _, tp := range names {
		set[tp] = true
	}
	return func() map[TopicPartition]bool { return set }
}

// After any failed call and a crash, a log has the offsets of its last successful change, or of a later attempt.
func TestCheckpointsSurviveCrashes(t *testing.T) {
	for seed := range uint64(150) {
		r, mem := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem()
		fault := vfs.NewFault(mem)
		c := readCheckpoints(t, fault)
		fault.AddRule(vfs.Rule{Nth: r.IntN(200), Count: 1 + r.IntN(3), Err: syscall.ENOSPC, Bytes: 9})
		allowed := map[TopicPartition][]int64{}
		for i := range int64(1 + r.IntN(60)) {
			tp := TopicPartition{Topic: "t", Partition: r.Int32N(12)}
			offset := r.Int64N(3) * i
			if err := c.Amend(setTo(EndingAt(offset), tp)); err == nil {
				allowed[tp] = nil
			} else if allowed[tp] == nil {
				allowed[tp] = []int64{0}
			}
			allowed[tp] = append(allowed[tp], offset)
			if r.IntN(10) == 0 {
				_ = c.Write(listed(c.Names()...)) // an error changes no offset
			}
			found := readCheckpoints(t, mem.Crash(r.Uint64()))
			for tp, offsets := range allowed {
				if o := found.Get(tp); !slices.Contains(offsets, o.RecoveryPoint) || !slices.Contains(offsets, o.LogStart) {
					t.Fatalf("seed %d, step %d: %s has %+v, want one of %v", seed, i, tp, o, offsets)
				}
			}
		}
	}
}

// After a crash, Kafka or an earlier release may use the directory. They leave the changes alone.
func TestChangesOlderThanTheFilesAreIgnored(t *testing.T) {
	mem, a, b := vfs.NewMem(), TopicPartition{Topic: "a"}, TopicPartition{Topic: "b"}
	c := readCheckpoints(t, mem)
	c.Stage(setTo(LogOffsets{RecoveryPoint: 5}, a, b))
	if err := c.Write(listed(a, b)); err != nil {
		t.Fatal(err)
	}
	if err := c.Amend(setTo(LogOffsets{RecoveryPoint: 9, LogStart: 9}, a)); err != nil {
		t.Fatal(err)
	}
	if _, err := mem.Stat("/" + CheckpointChangesFile); err != nil {
		t.Fatal(err)
	}
	if err := WriteOffsetCheckpoint(mem, "/", RecoveryPointFile, map[TopicPartition]int64{a: 2, b: 5}); err != nil {
		t.Fatal(err)
	}
	if got, want := readCheckpoints(t, mem).Get(a), (LogOffsets{RecoveryPoint: 2}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
