package members

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/wire"
)

const (
	dialTimeout = 10 * time.Second
	// answerTimeout limits the wait for any response. The JoinGroup response arrives only when all members have joined.
	answerTimeout = 2 * time.Minute
	// readBuffer is sized for short responses; long ones bypass it.
	readBuffer = 4 << 10
)

// member is one member of a group. Its goroutine owns all fields except leave.
type member struct {
	group    *Group
	conn     *wire.Conn
	protocol protocol
	leave    chan struct{} // closed when it has to leave
}

// newMember connects a member that has not joined yet.
func (g *Group) newMember(ctx context.Context) (*member, error) {
	conn, err := g.o.Via.Dial(ctx, g.o.Coordinator, g.o.ClientID, dialTimeout)
	if err != nil {
		return nil, err
	}
	conn.SetReadBuffer(readBuffer)
	m := &member{group: g, conn: conn, leave: make(chan struct{})}
	m.protocol = &consumer{member: m, id: rand.Text()}
	if g.o.Assignor != nil {
		m.protocol = &classic{member: m, generation: -1}
	}
	return m, nil
}

// protocol is a group protocol, from a member's side.
type protocol interface {
	// step sends the next request, and returns how long to wait before the following step.
	step() (pause time.Duration, err error)
	// quit leaves the group.
	quit() error
}

// live runs the member from joining to leaving.
func (m *member) live() {
	if err := errors.Join(m.follow(), m.conn.Close()); err != nil {
		m.group.fail(fmt.Errorf("a member of group %s: %w", m.group.o.Group, err))
	}
}

func (m *member) follow() error {
	for timer := time.NewTimer(0); ; {
		select {
		case <-m.leave:
			return m.protocol.quit()
		case <-timer.C:
		}
		pause, err := m.protocol.step()
		if err != nil {
			return err
		}
		timer.Reset(pause)
	}
}

func (m *member) do(req kmsg.Request) (kmsg.Response, error) { return m.conn.Do(req, answerTimeout) }

// again reports whether a coordinator error is retriable.
func again(err error) bool {
	return errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.NotCoordinator)
}
