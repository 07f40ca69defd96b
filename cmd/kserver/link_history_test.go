//go:build e2e

package main

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit"
)

func TestLinkFollowsRetentionInItsFirstCopy(t *testing.T) {
	t.Parallel()
	s, u := newOddSource(t, "delete", 0), newBucketUser(t)
	s.change(func() { s.end = 10 }) // the others are not sent in time
	node := u.startOne()
	u.run(exitOK, words("link create prod --topics orders --source "+s.address.String())...)
	u.prints("a\n", words("consume orders -n 1")...)
	node.kill()
	s.change(func() { s.start = s.add(9, "b").BaseOffset() })
	u.ageHeartbeat()
	startAll(node)
	u.awaitMirrored(10)
	node.kill() // what has skipped must have been noted
	u.ageHeartbeat()
	startAll(node)
	u.awaitMirrored(10)
	u.contains(exitOK, "link status prod", "the source's retention overtook the first copy in 1 partition")

	s.change(func() { s.start = s.add(20, "c").BaseOffset() })
	u.awaitOutput("has deleted offsets 10 to 19", words("link status prod")...)
	u.run(exitOK, words("link failover prod")...)
	u.prints("b\n", words("consume orders -e")...)
}

// kafka-go reads such a log again and again. On Kafka, records follow every batch that compaction has emptied.
// The source has deleted what the group has read since its offset was copied. Most consumers would reset such an offset to the end.
func TestFailoverLeavesNoOffsetBeforeTheStart(t *testing.T) {
	t.Parallel()
	source, from, _ := linkSource(t)
	source.prints("a\n", words("consume orders -n 1 --group billing")...)
	u, _ := linkTo(t, from, "--topics orders")
	u.awaitOutput("1 group, as of", words("link status prod")...)
	source.run(exitOK, words("topic delete-records orders --before 2")...)
	u.awaitOutput("c\n", words("consume orders -n 1")...)
	u.run(exitOK, words("link failover prod")...)
	u.contains(exitOK, "group describe billing", "orders 0 2 3 1")
}

func TestFailoverEndsInNoEmptyBatch(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "compact")
	s.change(func() {
		emptied := s.add(1, "b").Empty()
		s.batches[1], s.end = emptied, 3
	})
	u.awaitOutput("lag in records      1", words("link status prod")...)
	u.contains(exitOK, "link failover prod", "orders 0 2 1 0")
	u.run(exitOK, words("produce orders -k k -v c")...)
	u.prints("0\ta\n3\tc\n", words("consume orders -e --columns offset,value")...)
}

func TestUnverifiedLastsUntilAComparison(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "delete")
	unverified := func() bool {
		status, _ := u.run(exitOK, words("link status prod")...)
		return strings.Contains(status, "1 unverified")
	}
	gapAt := func(offset int64) {
		s.change(func() { s.add(offset+1, "b") })
		u.awaitMirrored(offset + 2)
		testkit.Slow.WaitFor(t, "the mark", unverified)
	}
	gapAt(1)
	if u.run(exitOK, words("link verify prod")...); unverified() {
		t.Error("the mark outlasts the comparison")
	}
	gapAt(3)
	if u.run(exitOK, words("link failover prod")...); !unverified() { // no leader reports it any more
		t.Error("the mark is not stored")
	}
}

func TestUncomparedBatchPreventsNoPromotion(t *testing.T) {
	t.Parallel()
	s, u := linkOddSource(t, "compact")
	s.change(func() { // compaction removes the last batch during an interruption
		s.afterFetch = func() { s.batches = nil; s.add(1, "a") }
	})
	u.awaitOutput("1 unverified", words("link status prod")...)
	u.contains(exitOK, "link promote prod", "it is unverified")
}

func TestLateFirstCopyNeedsAComparison(t *testing.T) {
	t.Parallel()
	s, u := newOddSource(t, "compact", 0), newBucketUser(t)
	s.change(func() {
		s.end, s.edit = 3, func(response kmsg.Response) {
			if resp, ok := response.(*kmsg.DescribeConfigsResponse); ok {
				r := &resp.Resources[0]
				r.Configs = append(r.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: "delete.retention.ms", Value: new("1")})
			}
		}
	})
	node := u.startOne()
	u.run(exitOK, words("link create prod --topics orders --source "+s.address.String())...)
	u.awaitOutput("sends nothing for offset 1", words("link status prod")...) // that takes as long as a first copy may
	s.change(func() { s.add(2, "b") })
	u.prints("a\nb\n", words("consume orders -n 2")...)
	node.kill()
	u.ageHeartbeat()
	startAll(node)
	u.contains(exitFailed, "link promote prod", "deleted keys could survive")
	u.run(exitOK, words("link verify prod")...)
	u.run(exitOK, words("link promote prod")...)
}
