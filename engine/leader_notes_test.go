package engine

import (
	"testing"

	"kserver/engine/vfs"
)

// TestLeaderNotesOutliveRuns begins with a file of the format without metadata offsets.
func TestLeaderNotesOutliveRuns(t *testing.T) {
	disk := vfs.NewMem()
	run := func(do func(m *LogManager, logs [2]*Log)) {
		m, err := OpenLogManager(Config{FS: disk, Dirs: []string{"/data"}, Stepped: true})
		if err != nil {
			t.Fatal(err)
		}
		var logs [2]*Log
		for i := range logs {
			if logs[i], err = m.Create(TopicPartition{Topic: "t", Partition: int32(i)}, [16]byte{1}, DefaultLogConfig()); err != nil {
				t.Fatal(err)
			}
		}
		do(m, logs)
		m.Step()
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	run(func(*LogManager, [2]*Log) {})
	old := `{"version":0,"logs":[{"topicId":"AQAAAAAAAAAAAAAAAAAAAA==","partition":0,"leaderEpoch":2,"partitionEpoch":3,"end":4}]}`
	if err := vfs.WriteFile(disk, "/data/kserver-sole-leaders", []byte(old)); err != nil {
		t.Fatal(err)
	}
	run(func(_ *LogManager, logs [2]*Log) { LeaderNotesOf(logs[1]).Set(false, 5, 6, 70, 0) })
	run(func(m *LogManager, logs [2]*Log) {
		if sole := m.SoleLeaders(); len(sole) != 1 || sole[0].PartitionEpoch != 3 || sole[0].End != 4 || sole[0].MetadataOffset != 0 {
			t.Errorf("the notes of a sole leader are %+v", sole)
		}
		if note, _ := LeaderNotesOf(logs[1]).Get(); note.Sole || note.MetadataOffset != 70 {
			t.Errorf("the note with followers is %+v", note)
		}
		LeaderNotesOf(logs[0]).Remove()
	})
	run(func(_ *LogManager, logs [2]*Log) {
		if note, found := LeaderNotesOf(logs[0]).Get(); found {
			t.Errorf("the removed note is %+v", note)
		}
	})
}
