package fetcher

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/peer"
	"kserver/engine/vfs"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// The first pass over a response only writes to the page cache. Whatever needs more is left to the second, and nothing is lost or
// appended twice in between.
func TestFirstPassNeverWaits(t *testing.T) {
	type partitionData = kmsg.FetchResponseTopicPartition
	for name, test := range map[string]struct {
		valueBytes int
		change     func(*partition, *partitionData)
		onLoop     bool
		wantEnd    int64
	}{
		"new records":      {100, func(*partition, *partitionData) {}, true, 6},
		"only offsets":     {100, func(_ *partition, d *partitionData) { d.RecordBatches = nil }, true, 3},
		"a large response": {loopBytes / 3, func(*partition, *partitionData) {}, false, 6},
		"a backlog":        {100, func(_ *partition, d *partitionData) { d.HighWatermark = 5 }, false, 6},
		"a new log start":  {100, func(_ *partition, d *partitionData) { d.LogStartOffset = 1 }, false, 6},
		"a divergence":     {100, func(_ *partition, d *partitionData) { d.DivergingEpoch.Epoch, d.DivergingEpoch.EndOffset = 1, 2 }, false, 2},
		"an error":         {100, func(_ *partition, d *partitionData) { d.ErrorCode = int16(protocol.FencedLeaderEpoch) }, false, 3},
		"a roll": {100, func(part *partition, _ *partitionData) {
			cfg := part.log.Config()
			cfg.SegmentBytes = 600
			part.log.SetConfig(cfg)
		}, false, 6},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewFault(vfs.NewMem())
			f, part := followingOn(t, disk)
			f.paused, f.pair.paused, part.state = true, true, fetching // they have no leader to ask
			respond := func(data partitionData) (secondPass func()) {
				f.sent++
				f.inFlight, part.requestedIn = 1, f.sent
				body := &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{TopicID: part.id.TopicID, Partitions: []partitionData{data}}}}
				return f.handleResponse(&response{number: f.sent, request: new(peer.BufferedRequest), body: body})
			}
			respond(threeBatches(t, 0, 100))() // creates the files

			data := threeBatches(t, 3, test.valueBytes)
			test.change(part, &data)
			disk.StartLog()
			secondPass := respond(data)
			for _, op := range disk.Log() {
				if !test.onLoop || !strings.HasPrefix(op, string(vfs.OpWrite)) {
					t.Errorf("the first pass did %s", op)
				}
			}
			if (secondPass == nil) != test.onLoop {
				t.Fatalf("done in the first pass: %t, want %t", secondPass == nil, test.onLoop)
			}
			if secondPass != nil {
				secondPass()
			}
			if end := part.log.LogEndOffset(); end != test.wantEnd {
				t.Errorf("the log ends at %d, want %d", end, test.wantEnd)
			}
		})
	}
}

func threeBatches(t *testing.T, offset int64, valueBytes int) kmsg.FetchResponseTopicPartition {
	data := kmsg.NewFetchResponseTopicPartition()
	data.HighWatermark, data.LogStartOffset = offset, 0
	for i := range int64(3) {
		b := recordbatch.NewBuilder(recordbatch.BuilderConfig{PartitionLeaderEpoch: 1})
		b.Append(1_700_000_000_000, nil, bytes.Repeat([]byte{1}, valueBytes))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		recordbatch.Batch(batch).SetBaseOffset(offset + i)
		data.RecordBatches = append(data.RecordBatches, batch...)
	}
	return data
}
