package members

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/latency"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/wire"
)

// Defaults of Kafka's consumer.
const (
	sessionTimeout   = 45 * time.Second
	rebalanceTimeout = 5 * time.Minute
)

// retryPause is how long a member waits before it repeats a request that the coordinator could not serve yet.
const retryPause = 100 * time.Millisecond

// Options configure a Group.
type Options struct {
	Via         wire.Via
	Coordinator string // its address
	ClientID    string
	Group       string
	Topic       string
	Partitions  int
	// Assignor assigns the partitions in the classic protocol. It is nil for the consumer protocol.
	Assignor  kgo.GroupBalancer
	Heartbeat time.Duration // for the classic protocol; in the consumer protocol the broker sets it
}

// Group is a consumer group whose members all run in this process.
type Group struct {
	o       *Options
	members []*member // in the order of joining
	wg      sync.WaitGroup
	waits   latency.Set     // how long members waited for their assignments
	failed  context.Context // its cause is the first failure of a member
	fail    context.CancelCauseFunc

	mu      sync.Mutex
	holds   map[*member]holding
	after   int32      // the latest assignment before the current rebalance
	reached chan int64 // gets the pace.Now at which the current rebalance has reached all members; nil after that
}

// holding is a member's assignment and its number, which is the classic generation or the member epoch.
type holding struct {
	assignment int32
	partitions []int32
}

// NewGroup returns a group without members.
func NewGroup(o *Options) *Group {
	failed, fail := context.WithCancelCause(context.Background())
	return &Group{o: o, holds: make(map[*member]holding), waits: latency.NewSet(1), failed: failed, fail: fail}
}

// Join adds n members at once, and returns the time until every member had its assignment.
func (g *Group) Join(ctx context.Context, n int) (time.Duration, error) {
	joining := make([]*member, 0, n)
	for range n {
		m, err := g.newMember(ctx)
		if err != nil {
			for _, m := range joining {
				err = errors.Join(err, m.conn.Close())
			}
			return 0, err
		}
		joining = append(joining, m)
	}
	return g.changes(ctx, func() {
		for _, m := range joining {
			g.holds[m] = holding{}
			g.wg.Go(m.live)
		}
		g.members = append(g.members, joining...)
	})
}

// Leave removes the member that joined last, and returns the time until its partitions were reassigned.
func (g *Group) Leave(ctx context.Context) (time.Duration, error) {
	last := len(g.members) - 1
	gone := g.members[last]
	return g.changes(ctx, func() {
		delete(g.holds, gone)
		g.members = g.members[:last]
		close(gone.leave)
	})
}

// Waits returns how long members have waited for new assignments since the last call. A wait starts
// with JoinGroup, or with the heartbeat whose response had the assignment.
func (g *Group) Waits() latency.Summary { return g.waits.Rotate() }

// leaveTimeout limits the time that members have to leave; then their connections are closed.
const leaveTimeout = 10 * time.Second

// Close removes all members. It returns the first failure of any member since the last change.
func (g *Group) Close() error {
	g.mu.Lock()
	clear(g.holds)
	g.mu.Unlock()
	for _, m := range g.members {
		close(m.leave)
	}
	cut := time.AfterFunc(leaveTimeout, func() {
		for _, m := range g.members {
			if err := m.conn.SetDeadline(time.Now()); err != nil {
				g.fail(err)
			}
		}
	})
	g.wg.Wait()
	cut.Stop()
	return context.Cause(g.failed)
}

// changes applies a membership change, and waits until the resulting assignment has reached all members.
func (g *Group) changes(ctx context.Context, change func()) (time.Duration, error) {
	g.mu.Lock()
	reached := make(chan int64, 1)
	g.after, g.reached = max(g.after, g.newest()), reached
	change()
	began := pace.Now()
	g.mu.Unlock()
	select {
	case at := <-reached:
		return time.Duration(at - began), context.Cause(g.failed)
	case <-g.failed.Done():
		return 0, context.Cause(g.failed)
	case <-ctx.Done():
		return 0, fmt.Errorf("%s: %w", g.progress(), ctx.Err())
	}
}

// newest returns the latest assignment that any member has.
func (g *Group) newest() (assignment int32) {
	for _, h := range g.holds {
		assignment = max(assignment, h.assignment)
	}
	return assignment
}

// holding records a member's assignment, and when the member requested it.
func (g *Group) holding(m *member, h holding, asked int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.holds[m]; !known {
		return // the member is leaving
	}
	if h.assignment != g.holds[m].assignment {
		g.waits[0].Record(time.Duration(pace.Now()-asked), 1)
	}
	g.holds[m] = h
	if g.reached != nil && g.settled(h.assignment) {
		g.reached <- pace.Now()
		g.reached = nil
	}
}

// settled reports whether every member has the latest assignment, which is that of the member that reported last. Each partition must
// belong to one member, and the members' partition counts must differ by at most one.
func (g *Group) settled(newest int32) bool {
	if newest <= g.after {
		return false
	}
	least, owned := g.o.Partitions/len(g.holds), 0
	for _, h := range g.holds {
		if h.assignment != newest || len(h.partitions) < least || len(h.partitions) > least+1 {
			return false
		}
		owned += len(h.partitions)
	}
	if owned != g.o.Partitions {
		return false
	}
	owners := make([]*member, g.o.Partitions)
	for m, h := range g.holds {
		for _, p := range h.partitions {
			if p < 0 || int(p) >= len(owners) || owners[p] != nil {
				return false
			}
			owners[p] = m
		}
	}
	return true
}

// progress describes the state of the current rebalance.
func (g *Group) progress() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	newest := g.newest()
	have, owned := 0, 0
	for _, h := range g.holds {
		if h.assignment == newest {
			have++
		}
		owned += len(h.partitions)
	}
	return fmt.Sprintf("%d of %d members have assignment %d, and %d of %d partitions are assigned",
		have, len(g.holds), newest, owned, g.o.Partitions)
}
