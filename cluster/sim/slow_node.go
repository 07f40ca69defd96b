package sim

import (
	"slices"
	"strconv"
	"time"

	"kserver/cluster/metadata"
)

// The names of the faults in which a node works, but far slower than the others.
const slowDisk, slowLink = "slow disk", "slow link"

// slowDownDisk adds latency to each step of the log directories' background work, such as a commit round, for d.
// Any other executor waits as long after a sync.
func (l *life) slowDownDisk(latency, d time.Duration) {
	l.diskLatency, l.slowUntil = latency, l.stall(d)
}

// diskDelay returns the latency that slowDownDisk adds now.
func (l *life) diskDelay() time.Duration {
	if l.w.Now().Before(l.slowUntil) {
		return l.diskLatency
	}
	return 0
}

// slowDownLink delays all messages from and to a node for d, or until the network heals.
func (l *life) slowDownLink(latency, d time.Duration) {
	l.stall(d)
	l.w.net.SlowNode(l.node, latency)
	l.w.AfterFunc(d, func() { l.w.net.SlowNode(l.node, 0) })
}

// slowTime returns how long a node is slow. That is mostly long enough to be noticed.
func (w *world) slowTime() time.Duration { return maxStall - w.upTo(maxStall*2/3) }

// watchSlowNode checks the limits of what a cluster does about slow nodes, until they have recovered. There must be
// no other fault. Only one node may leave an ISR, only once, and only if the ISR stays large enough.
func (w *world) watchSlowNode(slow ...*machine) {
	before, elections, left := w.checks.newest, w.counts.Elections, map[partition]bool{}
	w.run(slow[0].stalled.Sub(w.Now()), func() bool {
		image := w.checks.newest
		if image == before {
			return false
		}
		for _, m := range slow {
			if b, ok := image.Broker(m.id); ok && b.Fenced {
				w.failf("broker %d is fenced because it is slow", m.id)
			}
		}
		for name, p := range partitionsOf(image) {
			for _, id := range leavers(before, image, name, p) {
				if len(slow) > 1 || id != slow[0].id || left[name] || len(p.ISR) < 2 || len(p.ISR) < w.minISROf(image, name) {
					w.failf("broker %d leaves the ISR of %s for the sake of speed (again: %t): %+v", id, name, left[name], *p)
				}
				left[name] = true
			}
		}
		before = image
		return false
	})
	if w.counts.Elections > elections && w.shape.Latency == 0 {
		w.failf("a slow node causes an election of the controller")
	}
}

// leavers returns the replicas that have left the ISR of p since an earlier image, other than by a reassignment.
func leavers(before, now *metadata.MetadataImage, name partition, p *metadata.Partition) []int32 {
	was, ok := before.Topic(name.topic)
	if is, _ := now.Topic(name.topic); !ok || was.ID != is.ID || int(name.index) >= len(was.Partitions) {
		return nil
	}
	stays := func(id int32) bool { return slices.Contains(p.ISR, id) || !slices.Contains(p.Replicas, id) }
	return slices.DeleteFunc(slices.Clone(was.Partitions[name.index].ISR), stays)
}

// minISROf returns min.insync.replicas of a partition.
func (w *world) minISROf(image *metadata.MetadataImage, name partition) int {
	t, _ := image.Topic(name.topic)
	if n, err := strconv.Atoi(t.Configs["min.insync.replicas"]); err == nil {
		return n
	}
	return w.shape.MinISR
}
