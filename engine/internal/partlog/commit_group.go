package partlog

import (
	"slices"

	"kserver/engine/internal/background"
	"kserver/engine/internal/commit"
	"kserver/engine/internal/place"
)

// A CommitGroup lets appends to several logs share a commit round: they request it together, with
// Commit. Until then their records may not become durable. See also AppendOptions.Group.
//
// The zero value is ready to use. A group is not safe for concurrent use.
type CommitGroup struct {
	logs []*Log              // written, and not yet queued for a round
	due  []*commit.Committer // scratch space
}

// CommitGroupBytes is how much the user of a group should hold back at most. Writing this much takes about as long as a
// sync, so the disk may as well begin while the rest is written.
const CommitGroupBytes = 1 << 20

// AppendAsFollower is Log.AppendAsFollower as part of the group. On a loop, it fails with ErrWouldBlock unless a write to the page
// cache is enough.
func (g *CommitGroup) AppendAsFollower(here place.Place, l *Log, b []byte, leaderEpoch int32) (AppendInfo, error) {
	return l.AsFollower(leaderEpoch).append(here, b, g)
}

// request asks for a round that covers everything written to l so far: with the next Commit, or at
// once if g is nil.
func (g *CommitGroup) request(l *Log) {
	if g == nil {
		l.requestCommit()
	} else {
		g.logs = append(g.logs, l)
	}
}

// AppendRestored is like Log.AppendRestored.
func (g *CommitGroup) AppendRestored(l *Log, b []byte, leaderEpoch int32) error {
	_, err := l.AsLeader(leaderEpoch).append(place.OnWorker, b, g)
	return err
}

// Commit requests a round for the appends since the last call, in each of their log directories. It
// does not wait for the rounds.
func (g *CommitGroup) Commit() { g.commit((*commit.Committer).RequestRound) }

// CommitOn is like Commit, but an event loop does the rounds if it can, which saves two hand-offs. The loop may be nil.
func (g *CommitGroup) CommitOn(loop background.EventLoop) {
	g.commit(func(c *commit.Committer) { c.RequestRoundOn(loop) })
}

func (g *CommitGroup) commit(start func(*commit.Committer)) {
	for _, l := range g.logs {
		if c := l.dir().Committer; c.Enqueue(&l.commits) && !slices.Contains(g.due, c) {
			g.due = append(g.due, c)
		}
	}
	for _, c := range g.due {
		start(c)
	}
	clear(g.logs)
	g.logs, g.due = g.logs[:0], g.due[:0]
}
