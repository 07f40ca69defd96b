package group_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"kserver/cluster/coordinator/group"
	"kserver/cluster/coordinator/group/assign"
	"kserver/protocol"
)

// forward is copy for a mirror that forwards.
func (c *copier) forward(offset int64) {
	from := &group.Copy{
		Group: "g", Offsets: []group.CopiedOffset{{Topic: "t", Offset: offset}}, ReadMs: c.time.Now().UnixMilli(),
		Forwards: func(string) bool { return true },
	}
	c.coordinator.CopyOffsets(from, func(group.Copied) {})
	synctest.Wait()
}

// expectOffer shows the coordinator the source's offset, and checks what it offers. -1 is no offset.
func (c *copier) expectOffer(theirs, want int64) {
	c.t.Helper()
	from, offered := &group.Return{Group: "g", Topics: []string{"t"}}, int64(-2)
	if theirs >= 0 {
		from.Offsets = []group.CopiedOffset{{Topic: "t", Offset: theirs}}
	}
	c.coordinator.ReturnOffsets(from, func(offer group.Offer) {
		offered = -1
		for _, o := range offer.Offsets {
			offered = o.Offset
		}
	})
	synctest.Wait()
	if offered != want {
		c.t.Errorf("the source has offset %d, and is offered %d, want %d", theirs, offered, want)
	}
}

// Each case begins when the group has moved at offset 5, has committed 9 here, and the source was offered that.
func TestWhichSideHasCommittedLast(t *testing.T) {
	for name, test := range map[string]struct{ theirs, offered, here int64 }{
		"the offer was lost":              {theirs: 5, offered: 9, here: 9},
		"the offer has arrived":           {theirs: 9, offered: -1, here: 9},
		"the offset has expired":          {theirs: -1, offered: 9, here: 9},
		"the group repeats at the source": {theirs: 7, offered: 9, here: 9},
		"the group has read on":           {theirs: 12, offered: -1, here: 12},
		"the group was reset":             {theirs: 2, offered: -1, here: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withCopier(t, func(c *copier) {
				c.forward(5)
				c.do("commit a topics=(t-0:9)")
				c.expectOffer(5, 9)
				c.restart()
				c.expectOffer(test.theirs, test.offered)
				c.expect(min(test.here, 9)) // only a copy, which waits for the mirrors, may raise it
				c.forward(max(test.theirs, 0))
				c.expect(test.here)
			})
		})
	}
}

func TestAResetHereReachesTheSource(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.forward(5)
		c.do("commit a topics=(t-0:9)")
		c.expectOffer(5, 9)
		c.do("commit a topics=(t-0:1)")
		c.expectOffer(9, 1)
		c.expectOffer(9, 1)
		c.expectOffer(1, -1)
	})
}

// As after an upgrade from a release that copies nothing back, or after a trial.
func TestOffsetsFromBeforeForwardingNeedAMember(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.copy(5, 0)
		c.do("commit a topics=(t-0:9)")
		c.expectOffer(5, -1)
		c.do("consume a topics=(t)")
		c.expectOffer(5, 9)
	})
}

func TestNoOfferIsMadeThatCannotBeStored(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.forward(5)
		c.do("commit a topics=(t-0:9)")
		c.do("txn-commit a topics=(t-0:11)")
		c.expectOffer(5, -1)
		c.do("end-txn a commit epoch=1")
		c.expectOffer(5, 11)
		c.cutAt(20)
		c.do("commit a topics=(t-0:25)")
		c.expectOffer(11, -1)
	})
}

// shareStarts keeps the start offsets of one share group. It implements group.ShareStates.
type shareStarts map[assign.Partition]int64

func (s shareStarts) Initialize(_ string, p assign.Partition, _ int32, start int64, done func(*protocol.Error)) {
	s[p] = start
	done(nil)
}

func (s shareStarts) Delete(_ string, p assign.Partition, done func(*protocol.Error)) {
	delete(s, p)
	done(nil)
}

func (s shareStarts) Read(_ string, p assign.Partition, done func(group.ShareProgress, *protocol.Error)) {
	start, found := s[p]
	if !found {
		start = -1
	}
	done(group.ShareProgress{Start: start}, nil)
}

func TestCopiedShareStartIsLoweredToTheCut(t *testing.T) {
	for cut, want := range map[int64]int64{300: 300, math.MaxInt32: 500} {
		withCopier(t, func(c *copier) {
			starts := shareStarts{}
			c.cfg.ShareStates = starts
			c.restart()
			copyStart := func(start int64, read time.Duration) {
				offsets := []group.CopiedOffset{{Topic: "t", Offset: start}}
				from := &group.Copy{Group: "g", Offsets: offsets, ReadMs: c.time.Now().Add(read).UnixMilli(), Share: true}
				c.coordinator.CopyOffsets(from, func(group.Copied) {})
				synctest.Wait()
			}
			copyStart(500, 0)
			copyStart(900, -time.Second) // a late request, from before a reset at the source
			c.cutAt(cut)
			c.restart()
			(&shareMember{topics: []string{"t"}}).heartbeat(c.script, "a")
			synctest.Wait()
			topic, _ := c.topics.TopicByName("t")
			if got := starts[assign.Partition{Topic: topic.ID}]; got != want {
				t.Errorf("with a cut at %d, the group starts at offset %d, want %d", cut, got, want)
			}
		})
	}
}
