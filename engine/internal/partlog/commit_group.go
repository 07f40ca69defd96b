package partlog

import (
	"slices"

	"kserver/engine/internal/background"
	"kserver/engine/internal/commit"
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

// request asks for a round that covers everything written to l so far: with the next Commit, or at
// once if g is nil.
func (g *CommitGroup) request(l *Log) {
	if g == nil {
		l.requestCommit()
	} else {
		g.logs = append(g.logs, l)
	}
}

// Commit requests a round for the appends since the last call, in each of their log directories. It does not wait for the rounds.
// If loop is not nil, it does them itself where it can, which saves two hand-offs.
func (g *CommitGroup) Commit(loop background.EventLoop) {
	for _, l := range g.logs {
		if c := l.dir().Committer; c.Enqueue(&l.commits) && !slices.Contains(g.due, c) {
			g.due = append(g.due, c)
		}
	}
	for _, c := range g.due {
		c.RequestRound(loop)
	}
	clear(g.logs)
	g.logs, g.due = g.logs[:0], g.due[:0]
}
