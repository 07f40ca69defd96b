package tier

import (
	"fmt"
	"testing"
	"time"

	"kserver/engine"
	"kserver/engine/vfs"
)

// stop shuts the broker down cleanly, and returns its disk.
func (b *broker) stop() *vfs.Mem {
	b.Close(func() {})
	b.w.run(0)
	b.w.must(b.logs.Close())
	return b.disk
}

func TestMissingLocalFilesDeleteNoRemoteRecords(t *testing.T) {
	for name, c := range map[string]struct {
		localBytes int64
		files      []string
	}{
		"remote part":             {0, []string{"remote-part"}},
		"remote part and epochs":  {0, []string{"remote-part", "leader-epoch-checkpoint"}},
		"uploaded segments":       {-1, []string{"00000000000000000000.log", "00000000000000000002.log"}},
		"segment after evictions": {4 * batchBytes, []string{"00000000000000000004.log"}},
	} {
		for _, early := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", loaded before the settings: ", early), func(t *testing.T) {
				w := newWorld(t)
				w.config.LocalRetentionBytes = c.localBytes
				b := w.broker(1).lead(0)
				records := b.segments(4)
				w.run(time.Minute)
				w.must(b.log().SetLogStartOffset(1))
				disk := b.stop()
				for _, file := range c.files {
					w.must(disk.Remove("/data/t-0/" + file))
				}
				restart := func() {
					if b = w.brokerOn(1, disk); early {
						log, _ := b.logs.Log(engine.TopicPartition{Topic: "t"})
						w.must(log.Load())
					}
				}
				restart()
				b.stop() // writes the checkpoints
				restart()
				b.assign(2, 1, 1)
				w.run(time.Minute)
				expect(w, "log start of the follower", b.log().LogStartOffset(), 1)
				b.lead(2)
				records = append(records, b.segments(3)...)
				w.run(2 * grace)
				w.expectRemote(records)
				expect(w, "log start", b.log().LogStartOffset(), 1)
				expect(w, "first batch", b.firstBatch(1), "1")
			})
		}
	}
}
