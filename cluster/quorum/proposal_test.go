package quorum_test

import (
	"errors"
	"testing"
	"time"

	"kserver/cluster/quorum"
)

// TestStaleProposal checks that records planned on another state than the log's never reach it.
func TestStaleProposal(t *testing.T) {
	w := formed(t, 1, 3)
	l := w.leader()
	epoch, end := l.leading, l.log.End()
	for _, c := range []struct {
		name   string
		epoch  int32
		offset int64
	}{
		{"an earlier epoch", epoch - 1, end},
		{"a later epoch", epoch + 1, end},
		{"after a lost proposal", epoch, end + 2},
		{"on an old state", epoch, end - 1},
	} {
		var proposed, changed error
		l.q.Propose(w.batch(record("stale"), c.offset, c.epoch), func(err error) { proposed = err })
		l.q.Change(quorum.Change{Kind: quorum.Follow, Member: quorum.Member{ID: 0}}, c.epoch, c.offset, func(_, err error) { changed = err })
		w.run(time.Second, nil)
		if !errors.Is(proposed, quorum.ErrNotCommitted) || !errors.Is(changed, quorum.ErrNotCommitted) || l.log.End() != end {
			t.Fatalf("%s: %v and %v; the log grew from %d to %d", c.name, proposed, changed, end, l.log.End())
		}
	}
	w.propose("current")
	if l.leading != epoch {
		t.Errorf("the epoch went from %d to %d", epoch, l.leading)
	}
}
