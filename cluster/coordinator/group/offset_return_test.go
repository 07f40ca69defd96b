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
	from, offered := &group.Return{Group: "g", Topics: []string{"t"}, SinceMs: c.forwardsSinceMs, Active: c.activeAtSource}, int64(-2)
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
		"the group repeats at the source": {theirs: 7, offered: -1, here: 7},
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

// They may be a trial's, or those of a group that has moved under a release that copies nothing back.
func TestOffsetsFromBeforeForwardingNeedACommitHere(t *testing.T) {
	for work, want := range map[string]int64{"consume a topics=(t)": -1, "commit a topics=(t-0:10)": 10} {
		for _, theirs := range []int64{5, -1} {
			withCopier(t, func(c *copier) {
				c.do("commit a topics=(t-0:9)")
				c.do("advance 1s")
				c.forwardsSinceMs = c.time.Now().UnixMilli()
				c.expectOffer(theirs, -1)
				c.do(work)
				c.expectOffer(theirs, want)
			})
		}
	}
}

// A consumer that assigns its partitions itself waits for no link.
func TestACommitHereYieldsToMembersAtTheSource(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.forward(5)
		c.do("commit a topics=(t-0:1000)")
		c.activeAtSource = []string{"u"}
		c.expectOffer(5, 1000)
		c.activeAtSource = []string{"t"}
		c.expectOffer(5, -1)
		c.activeAtSource = nil
		c.expectOffer(5, -1)
		c.expect(5)
	})
}

func TestACrashedMemberDoesNotRewindTheSource(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.forward(5)
		c.do("commit a topics=(t-0:9)")
		c.do("consume a topics=(t)")
		c.expectOffer(9, -1)
		c.expectOffer(260, -1)
		c.expectOffer(260, -1)
		c.coordinator.Recall("g", []string{"t"})
		c.do("advance 40s")
		c.forward(260)
		c.expect(260)
	})
}

func TestOffsetsOfBackToBackTransactionsAreOffered(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.forward(5)
		c.do("txn-commit a topics=(t-0:9)")
		c.do("end-txn a commit epoch=1")
		c.do("txn-commit a epoch=1 topics=(t-0:11)")
		c.expectOffer(5, 9)
		c.restart()
		c.do("end-txn a commit epoch=2")
		c.expectOffer(9, 11)
		c.expect(11)
	})
}

func TestNoOffsetPastTheCutIsOffered(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.forward(5)
		c.cutAt(20)
		c.do("commit a topics=(t-0:25)")
		c.expectOffer(5, -1)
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

func TestProvenShareStartOutlastsARestart(t *testing.T) {
	for done, want := range map[int64]int64{30: 30, 0: 0} { // none is done after a reset
		withCopier(t, func(c *copier) {
			starts := shareStarts{}
			c.cfg.ShareStates = starts
			for _, o := range []group.CopiedOffset{
				{Topic: "t", Offset: 30, Share: group.ShareReport{Done: 30}}, {Topic: "t", Share: group.ShareReport{Done: done}},
			} {
				c.restart()
				from := &group.Copy{Group: "g", Offsets: []group.CopiedOffset{o}, ReadMs: c.time.Now().UnixMilli(), Share: true}
				c.coordinator.CopyOffsets(from, func(group.Copied) {})
				synctest.Wait()
			}
			topic, _ := c.topics.TopicByName("t")
			if got := starts[assign.Partition{Topic: topic.ID}]; got != want {
				t.Errorf("with %d records done, the group starts at offset %d, want %d", done, got, want)
			}
		})
	}
}

func TestRecallOutlastsTheAdmissionOfAnotherLink(t *testing.T) {
	withCopier(t, func(c *copier) {
		c.do("consume a topics=(t)")
		c.coordinator.Recall("g", []string{"t"})
		for _, admitted := range []string{"u", "t"} {
			c.coordinator.EndRecall("g", map[string]bool{admitted: true}, func(protocol.ErrorCode) {})
			c.coordinator.Presence("g", []string{"t"}, func(p group.Presence) {
				if keeps := len(p.Read) > 0; keeps != (admitted == "t") {
					t.Errorf("after an admission to %s, the members keep %v", admitted, p.Read)
				}
			})
			synctest.Wait()
		}
	})
}
