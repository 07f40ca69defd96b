package sim

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cluster/coordinator"
	"kserver/protocol"
)

// committer commits consumer group offsets one at a time, and reads them back after the cluster has
// recovered. Before that, an isolated coordinator may return stale offsets, as in Kafka.
type committer struct {
	*client
	groups []stored
}

// stored is the expected offset of a group: the last acknowledged offset, or the next offset if the
// response to its commit was lost.
type stored struct {
	group string
	acked int64
	lost  bool
}

func (w *world) commit() *committer {
	c := &committer{client: w.newClient("offset committer")}
	c.again(c.begin)
	return c
}

// begin switches to a new group, because a commit without a response may still arrive after later commits.
func (c *committer) begin() {
	c.groups = append(c.groups, stored{group: fmt.Sprintf("group-%d-%d", c.id, len(c.groups))})
	c.next()
}

// next commits the next offset.
func (c *committer) next() {
	if c.w.healing {
		c.read(0)
		return
	}
	g := &c.groups[len(c.groups)-1]
	c.askCoordinator(coordinator.KeyGroup, g.group, func() kmsg.Request { return commitRequest(g.group, g.acked+1) }, func(r kmsg.Response) {
		code := protocol.RequestTimedOut
		if r != nil {
			code = protocol.ErrorCode(r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		}
		c.w.note("client %d: offset %d of %s: %s", c.id, g.acked+1, g.group, code)
		if code == protocol.None {
			g.acked++
			c.w.counts.Commits++
			c.w.AfterFunc(c.w.upTo(c.w.pace), c.next)
			return
		}
		g.lost = true
		c.lose(coordinator.KeyGroup, g.group)
		c.again(c.begin)
	})
}

// commitRequest commits an offset for a group without members.
func commitRequest(group string, offset int64) kmsg.Request {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 8, group, -1
	t, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	t.Topic, p.Offset = topicName, offset
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// read verifies the offset of a group, and then those of the following groups.
func (c *committer) read(group int) {
	if group == len(c.groups) {
		c.idle = true
		return
	}
	g := &c.groups[group]
	c.askCoordinator(coordinator.KeyGroup, g.group, func() kmsg.Request {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version, req.Group = 7, g.group
		t := kmsg.NewOffsetFetchRequestTopic()
		t.Topic, t.Partitions = topicName, []int32{0}
		req.Topics = append(req.Topics, t)
		return req
	}, func(r kmsg.Response) {
		if r == nil || r.(*kmsg.OffsetFetchResponse).ErrorCode != 0 {
			c.lose(coordinator.KeyGroup, g.group)
			c.again(func() { c.read(group) })
			return
		}
		offset := max(0, r.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset) // -1 is none
		if offset != g.acked && !(g.lost && offset == g.acked+1) {
			c.w.failf("group %s has offset %d, but the last acknowledged commit was %d", g.group, offset, g.acked)
		}
		c.read(group + 1)
	})
}
