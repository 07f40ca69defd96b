package controller

import (
	"flag"
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
	"kserver/protocol/recordbatch"
)

var (
	scalePartitions = flag.Int("controller.partitions", 2000, "partitions of the large cluster, in topics of 100")
	scaleBrokers    = flag.Int("controller.brokers", 10, "its brokers")
)

// vast is a controller with many brokers and no quorum. Its proposals are committed at once, and every
// broker applies them.
type vast struct {
	*Controller
	t       *testing.T
	posted  []func()
	running bool
	brokers []*metadata.MetadataImage // the image of each broker
	// batches, records and bytes count what was committed. cpu is the average time that one broker
	// needed to apply it.
	batches, records, bytes int
	cpu                     time.Duration
}

// Post implements serial.Executor: f runs at once, or after the function that is running.
func (v *vast) Post(f func()) {
	v.posted = append(v.posted, f)
	if v.running {
		return
	}
	for v.running = true; len(v.posted) > 0; {
		f, v.posted = v.posted[0], v.posted[1:]
		f()
	}
	v.running = false
}

func (v *vast) commit(b recordbatch.Batch, done func(error)) {
	v.batches, v.records, v.bytes = v.batches+1, v.records+int(b.Count()), v.bytes+len(b)
	start := cpuTime()
	for i, image := range v.brokers {
		v.brokers[i] = applied(v.t, image, b)
	}
	v.cpu += (cpuTime() - start) / time.Duration(len(v.brokers))
	v.Post(func() { done(nil) })
}

// applied returns the image after a batch is applied, as a broker reads it from its log.
func applied(t *testing.T, image *metadata.MetadataImage, b recordbatch.Batch) *metadata.MetadataImage {
	c, err := metadata.DecodeBatch(b)
	if err != nil {
		t.Fatal(err)
	}
	d := metadata.NewDelta(image)
	if err := d.ApplyAll(c.Records); err != nil {
		t.Fatal(err)
	}
	return d.Image()
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// heap returns the heap memory in use.
func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// largeImage returns the metadata of a cluster whose partitions are spread evenly over the brokers.
func largeImage(t *testing.T, brokers, partitions int) *metadata.MetadataImage {
	d := metadata.NewDelta(metadata.NewImage("test-cluster"))
	apply := func(r metadata.Record) {
		if err := d.ApplyAll([]metadata.Record{r}); err != nil {
			t.Fatal(err)
		}
	}
	apply(&metadata.FeatureLevelRecord{Name: metadata.MetadataVersionFeature, Level: metadata.MetadataVersion})
	apply(&metadata.FeatureLevelRecord{Name: metadata.EligibleReplicasFeature, Level: 1})
	apply(&metadata.FeatureLevelRecord{Name: metadata.KServerFeature, Level: metadata.KServerLevel})
	dirs := make([]metadata.UUID, brokers+1)
	for id := 1; id <= brokers; id++ {
		dirs[id] = metadata.UUID{1, byte(id >> 8), byte(id)}
		apply(&metadata.RegisterBrokerRecord{Broker: metadata.Broker{
			ID: int32(id), Epoch: d.Next.Version + 1, Incarnation: metadata.UUID{2, byte(id >> 8), byte(id)}, LogDirs: dirs[id : id+1],
			Features: metadata.BrokerFeatures(), Endpoints: []metadata.Endpoint{{Name: "PLAINTEXT", Host: fmt.Sprint("broker-", id), Port: 9092}},
		}})
	}
	const each = 100
	for i := range partitions {
		id := metadata.UUID{3, byte(i / each >> 8), byte(i / each)}
		if i%each == 0 {
			apply(&metadata.TopicRecord{Name: fmt.Sprintf("topic-%05d", i/each), ID: id})
		}
		p := metadata.Partition{}
		for r := range 3 { // the others are spread over all brokers
			at := (i + r*(1+i/brokers%(brokers/3))) % brokers
			p.Replicas, p.Directories = append(p.Replicas, int32(at+1)), append(p.Directories, dirs[at+1])
		}
		p.ISR, p.Leader = p.Replicas, p.Replicas[0]
		apply(&metadata.PartitionRecord{TopicID: id, Index: int32(i % each), Partition: p})
	}
	return d.Image()
}

// TestLargeCluster: the cost of a broker or controller failure depends only on the partitions that it
// affects, not on the cluster size. To measure 100,000 partitions on 100 brokers:
//
//	go test ./cluster/control/controller -run TestLargeCluster -v -controller.partitions 100000 -controller.brokers 100
func TestLargeCluster(t *testing.T) {
	before := heap()
	image := largeImage(t, *scaleBrokers, *scalePartitions)
	size := heap() - before
	t.Logf("%d brokers, %d partitions: an image takes %d KiB, %d bytes for each partition", *scaleBrokers, *scalePartitions, size>>10, size/int64(*scalePartitions))

	v := &vast{t: t, brokers: slices.Repeat([]*metadata.MetadataImage{image}, *scaleBrokers)}
	cfg := testConfig()
	cfg.NodeID, cfg.Executor, cfg.Propose, cfg.Resign = 1, v, v.commit, func(int32) {}
	cfg.Clock = clock.NewManual(time.Now()) // a timer must not call Post from another goroutine
	cfg.Await = func(_ int64, done func(error)) { done(nil) }
	var err error
	if v.Controller, err = New(cfg); err != nil {
		t.Fatal(err)
	}
	step := func(what string, act func()) {
		v.batches, v.records, v.bytes, v.cpu = 0, 0, 0, 0
		start := cpuTime()
		act()
		own := cpuTime() - start - v.cpu*time.Duration(len(v.brokers))
		t.Logf("%-40s controller %6.1f ms, each broker %6.1f ms of CPU; %d records in %d batches, %d KiB",
			what, own.Seconds()*1000, v.cpu.Seconds()*1000, v.records, v.batches, v.bytes>>10)
	}
	step("another controller takes over:", func() { v.Lead(2, image) })
	if v.records != 0 {
		t.Errorf("a new controller writes %d records", v.records)
	}

	const gone = 2
	hosted := partitionsOf(image, gone)
	dying, _ := image.Broker(gone)
	for _, b := range image.Brokers() { // the others are alive, and confirm it
		if b.ID != gone {
			beat := &kmsg.BrokerHeartbeatRequest{BrokerID: b.ID, BrokerEpoch: b.Epoch, CurrentMetadataOffset: image.Version}
			report := metadata.BrokerReport{Contacts: []metadata.Contact{{Broker: gone, Refuses: true}}}
			report.Encode(&beat.UnknownTags)
			v.Serve(beat, func(kmsg.Response) {})
			v.Serve(beat, func(kmsg.Response) {}) // the first heartbeat may be old, so its contacts do not count
		}
	}
	step("a broker dies:", func() { v.Unreachable(gone, dying.Epoch) })
	if want := hosted + 1; v.records != want {
		t.Errorf("%d records for a broker that has %d replicas", v.records, hosted)
	}
	for _, image := range v.brokers {
		if leads(image, gone) {
			t.Fatal("a broker does not know the new leaders")
		}
	}

	var epoch int64
	step("it comes back:", func() {
		b, _ := image.Broker(gone)
		req := kmsg.NewPtrBrokerRegistrationRequest()
		req.BrokerID, req.IncarnationID, req.LogDirs, req.Features = gone, [16]byte{9}, [][16]byte{b.LogDirs[0]}, ownFeatures()
		v.Serve(req, func(r kmsg.Response) { epoch = r.(*kmsg.BrokerRegistrationResponse).BrokerEpoch })
		beat := kmsg.NewPtrBrokerHeartbeatRequest()
		beat.BrokerID, beat.BrokerEpoch, beat.CurrentMetadataOffset = gone, epoch, epoch
		v.Serve(beat, func(kmsg.Response) {})
	})
	if v.records > 2 {
		t.Errorf("%d records for a broker that comes back", v.records)
	}
	step("its replicas are in sync again:", func() { v.rejoin(gone, epoch) })
	if v.records != hosted {
		t.Errorf("%d records for %d replicas that are in sync again", v.records, hosted)
	}
	step("it leaves, controlled:", func() {
		beat := kmsg.NewPtrBrokerHeartbeatRequest()
		beat.BrokerID, beat.BrokerEpoch, beat.CurrentMetadataOffset, beat.WantShutdown = gone, epoch, v.brokers[0].Version, true
		v.Serve(beat, func(kmsg.Response) {})
	})
	if want := hosted + 1; v.records != want {
		t.Errorf("%d records for a broker that leaves with %d replicas", v.records, hosted)
	}
}

// partitionsOf counts the replicas of a broker.
func partitionsOf(image *metadata.MetadataImage, id int32) (n int) {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, id) {
				n++
			}
		}
	}
	return n
}

// rejoin sends one request per leader to add a broker back to the ISRs.
func (v *vast) rejoin(id int32, epoch int64) {
	image := v.brokers[0]
	asked := map[int32]*kmsg.AlterPartitionRequest{}
	for t := range image.Topics() {
		for i, p := range t.Partitions {
			if !slices.Contains(p.Replicas, id) {
				continue
			}
			req := asked[p.Leader]
			if req == nil {
				leader, _ := image.Broker(p.Leader)
				req = kmsg.NewPtrAlterPartitionRequest()
				req.Version, req.BrokerID, req.BrokerEpoch = 3, leader.ID, leader.Epoch
				asked[p.Leader] = req
			}
			if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicID != t.ID {
				req.Topics = append(req.Topics, kmsg.AlterPartitionRequestTopic{TopicID: t.ID})
			}
			part := kmsg.NewAlterPartitionRequestTopicPartition()
			part.Partition, part.LeaderEpoch, part.PartitionEpoch = int32(i), p.LeaderEpoch, p.PartitionEpoch
			for _, in := range append(slices.Clone(p.ISR), id) {
				member := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
				if member.BrokerID = in; in == id {
					member.BrokerEpoch = epoch
				}
				part.NewEpochISR = append(part.NewEpochISR, member)
			}
			topic := &req.Topics[len(req.Topics)-1]
			topic.Partitions = append(topic.Partitions, part)
		}
	}
	for _, req := range asked {
		v.Serve(req, func(kmsg.Response) {})
	}
}
