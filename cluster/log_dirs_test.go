//go:build e2e

package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/engine/vfs"
	"kserver/protocol"
)

// twoDisks creates topic t with four partitions of one record each, spread over /one (which holds the
// metadata) and /two, and stops the broker.
func twoDisks(t *testing.T) (mem *vfs.Mem, inOne, inTwo int32) {
	t.Helper()
	mem = vfs.NewMem()
	b := serveOn(t, mem, "/one,/two")
	defer stopBroker(t, b)
	createTopic(t, client(t, b), "t", 4, nil)
	for i := range int32(4) {
		if code, message := produceCode(t, b, i); code != protocol.None {
			t.Fatal(code, message)
		}
	}
	inOne, inTwo = split(t, b)
	return mem, inOne, inTwo
}

// refuseStart checks that two consecutive starts fail while a disk is missing, and returns the error.
func refuseStart(t *testing.T, mem *vfs.Mem, dirs string) string {
	t.Helper()
	var said string
	for range 2 {
		b, err := newOn(t, mem, dirs)
		if err == nil {
			stopBroker(t, b)
			t.Fatalf("started without a disk in %s", dirs)
		}
		said = err.Error()
	}
	return said
}

// checkAll checks that each partition has the record that twoDisks wrote, and accepts another one.
func checkAll(t *testing.T, mem *vfs.Mem) {
	t.Helper()
	b := serveOn(t, mem, "/one,/two")
	defer stopBroker(t, b)
	for i := range int32(4) {
		p, err := b.replicas.Partition("t", i)
		if err != nil || p.Log().LogEndOffset() != 1 {
			t.Errorf("partition %d: %v, end %d", i, err, p.Log().LogEndOffset())
		}
		if code, message := produceCode(t, b, i); code != protocol.None {
			t.Errorf("produce to partition %d: %v %s", i, code, message)
		}
	}
}

// An unmounted disk looks like an empty directory. The broker must not recreate the disk's partitions at startup.
func TestStartWithADiskNotMounted(t *testing.T) {
	t.Parallel()
	for _, disk := range []string{"/one", "/two"} { // with the metadata, and without
		mem, _, _ := twoDisks(t)
		if err := mem.Rename(disk, "/disk"); err != nil {
			t.Fatal(err)
		}
		said := refuseStart(t, mem, "/one,/two")
		if !strings.Contains(said, disk+" is empty") || !strings.Contains(said, "s its disk mounted?") {
			t.Errorf("without %s: %s", disk, said)
		}
		if err := errors.Join(mem.RemoveAll(disk), mem.Rename("/disk", disk)); err != nil {
			t.Fatal(err)
		}
		checkAll(t, mem)
	}
}

// Removing a disk from log.dirs takes its partitions offline at every start, until it is listed again.
// The metadata directory cannot be removed.
func TestStartWithADiskLeftOut(t *testing.T) {
	t.Parallel()
	mem, inOne, inTwo := twoDisks(t)
	if said := refuseStart(t, mem, "/two"); !strings.Contains(said, "log.dirs") {
		t.Errorf("without the metadata: %s", said)
	}
	for range 2 {
		b := serveOn(t, mem, "/one")
		if code := fetchCode(t, b, inTwo); code != protocol.KafkaStorageError {
			t.Errorf("fetch of a partition that is not there: %v", code)
		}
		if code, message := produceCode(t, b, inTwo); code != protocol.KafkaStorageError || !strings.Contains(message, "is missing") {
			t.Errorf("produce to a partition that is not there: %v %q", code, message)
		}
		if code := fetchCode(t, b, inOne); code != protocol.None {
			t.Errorf("fetch from the disk that is there: %v", code)
		}
		stopBroker(t, b)
	}
	checkAll(t, mem)
}

// A permanently lost disk is declared lost by its id. Its partitions restart empty in a new leader
// epoch, so that a consumer detects that the log has diverged from what it has read.
func TestStartWithADiskGivenUp(t *testing.T) {
	t.Parallel()
	mem, inOne, inTwo := twoDisks(t)
	if err := mem.RemoveAll("/two"); err != nil {
		t.Fatal(err)
	}
	said := refuseStart(t, mem, "/one,/two")
	_, said, _ = strings.Cut(said, "--lost.log.dirs=")
	id, _, _ := strings.Cut(said, ":")
	b := serveOn(t, mem, "/one,/two", "lost.log.dirs", id)
	for range 3 {
		if code, message := produceCode(t, b, inTwo); code != protocol.None {
			t.Fatal(code, message)
		}
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version, req.ReplicaID = 3, -1
	topic := kmsg.NewOffsetForLeaderEpochRequestTopic()
	topic.Topic = "t"
	for _, i := range []int32{inOne, inTwo} {
		part := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		part.Partition, part.CurrentLeaderEpoch, part.LeaderEpoch = i, -1, 0
		topic.Partitions = append(topic.Partitions, part)
	}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(testContext(t), client(t, b))
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []int64{1, 0} { // the end offset of epoch 0
		if got := resp.Topics[0].Partitions[i]; got.ErrorCode != 0 || got.EndOffset != want {
			t.Errorf("%+v, want an end at %d", got, want)
		}
	}
	stopBroker(t, b)

	b = serveOn(t, mem, "/one,/two", "lost.log.dirs", id) // keeping the setting is harmless
	defer stopBroker(t, b)
	offsets, err := kadm.NewClient(client(t, b)).ListEndOffsets(testContext(t), "t")
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range map[int32]int64{inOne: 1, inTwo: 3} {
		if o, _ := offsets.Lookup("t", i); o.Offset != want {
			t.Errorf("partition %d ends at %d, not %d", i, o.Offset, want)
		}
	}
}

// A missing metadata log is not recreated while partitions exist.
func TestStartWithoutTheMetadataLog(t *testing.T) {
	t.Parallel()
	mem, _, _ := twoDisks(t)
	if err := mem.Rename("/one/__cluster_metadata-0", "/saved"); err != nil {
		t.Fatal(err)
	}
	if said := refuseStart(t, mem, "/one,/two"); !strings.Contains(said, "this node has 4 partitions") {
		t.Error(said)
	}
	if err := mem.Rename("/saved", "/one/__cluster_metadata-0"); err != nil {
		t.Fatal(err)
	}
	checkAll(t, mem)
}

// A new directory takes partitions at once.
func TestStartWithANewDisk(t *testing.T) {
	t.Parallel()
	mem, _, _ := twoDisks(t)
	b := serveOn(t, mem, "/one,/two,/three")
	createTopic(t, client(t, b), "new", 1, nil)
	if p, err := b.replicas.Partition("new", 0); err != nil || p.Log().Dir() != "/three" {
		t.Errorf("a new partition is not on the new disk: %v", err)
	}
	stopBroker(t, b)
	checkAll(t, mem)
}
