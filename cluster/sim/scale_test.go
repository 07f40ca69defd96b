package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/metadata"
)

var (
	largeBrokers    = flag.Int("sim.brokers", 10, "brokers of TestLargeCluster")
	largePartitions = flag.Int("sim.partitions", 500, "partitions of TestLargeCluster")
)

// TestLargeCluster: partitions get new leaders soon after a node dies, even when most nodes are
// broker-only. Virtual time covers messages, timers and disks; computation takes none. To measure
// 100,000 partitions on 100 brokers:
//
//	go test ./cluster/sim -run TestLargeCluster -v -timeout 1h -sim.partitions 100000 -sim.brokers 100
func TestLargeCluster(t *testing.T) {
	t.Parallel()
	w := newWorld(Config{})
	w.begin(plainShape(*largeBrokers))
	w.checks.off = *largePartitions > 1000
	w.create(t, *largePartitions)
	kill := func(what string, m *machine, most time.Duration) {
		w.run(time.Second, nil) // until every follower has a fetch waiting at its leader
		began, computing := w.Now(), time.Now()
		m.die(false)
		if !w.run(most, w.allShow(func(p *metadata.Partition) bool { return p.Leader != m.id && p.Leader != metadata.NoLeader })) {
			t.Fatalf("%v after %s died, not all brokers know the new leaders", most, what)
		}
		t.Logf("%s dies: all brokers know the new leaders after %v; simulating all nodes took %v",
			what, w.Now().Sub(began), time.Since(computing))
	}
	kill("a broker", w.machines[len(w.machines)-1], 500*time.Millisecond)
	kill("the active controller", w.controller(), time.Second)
}

// create creates topics with the given total number of partitions, and waits until every node has them.
func (w *world) create(t *testing.T, partitions int) {
	t.Helper()
	const each = 1000
	admin := w.newClient("admin")
	for made := 0; made < partitions; made += each {
		req, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = fmt.Sprint("topic-", made/each), int32(min(each, partitions-made)), 3
		req.Version, req.Topics = 7, append(req.Topics, topic)
		var answer kmsg.Response
		admin.send(w.controller().id, req, func(r kmsg.Response) { answer = r })
		lacks := func(m *machine) bool {
			_, ok := m.Requests().Image().Topic(topic.Topic)
			return !ok
		}
		if !w.run(time.Minute, func() bool { return !slices.ContainsFunc(w.machines, lacks) }) {
			t.Fatalf("not all nodes show %s; the answer was %+v", topic.Topic, answer)
		}
	}
}

// allShow returns a function that reports whether good holds for all partitions in the images of all
// running nodes. It checks each image version once.
func (w *world) allShow(good func(*metadata.Partition) bool) func() bool {
	judged := map[int64]bool{}
	bad := func(m *machine) bool {
		if !m.up() {
			return false
		}
		image := m.Requests().Image()
		if _, ok := judged[image.Version]; !ok {
			judged[image.Version] = false
			for t := range image.Topics() {
				if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return !good(p) }) {
					judged[image.Version] = true
				}
			}
		}
		return judged[image.Version]
	}
	return func() bool { return !slices.ContainsFunc(w.machines, bad) }
}
