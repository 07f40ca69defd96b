package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/wire"
)

// The versions of OffsetCommit that a Committer sends. Later ones name topics by id.
const minCommitVersion, maxCommitVersion = 2, 9

// CommitOptions say where offsets are committed.
type CommitOptions struct {
	Via          wire.Via
	Coordinator  string // its address
	ClientID     string
	Group, Topic string
	Partitions   int
	InFlight     int           // commits without a response
	Timeout      time.Duration // for the connection, and for the last responses
}

// Committer commits offsets asynchronously on one connection, as a consumer does that commits after each record. It is not a member
// of the group. Each commit has the next offset, for the next partition.
type Committer struct {
	o    *CommitOptions
	pipe *wire.Pipe
	sent int64
}

// NewCommitter connects to the coordinator. The caller closes the result.
func NewCommitter(ctx context.Context, o *CommitOptions) (*Committer, error) {
	c := &Committer{o: o}
	return c, c.connect(ctx)
}

func (c *Committer) connect(ctx context.Context) error {
	conn, err := c.o.Via.Dial(ctx, c.o.Coordinator, c.o.ClientID, c.o.Timeout)
	if err != nil {
		return err
	}
	c.pipe, err = conn.Pipe(c.o.InFlight, kmsg.OffsetCommit, minCommitVersion, maxCommitVersion)
	if err != nil {
		c.Close()
	}
	return err
}

// Run commits until the meter's window ends, and waits for the responses. It stops at the first failure. The meter needs one worker.
func (c *Committer) Run(ctx context.Context, m *Meter) error {
	ctx, cancel := context.WithDeadlineCause(ctx, pace.Wall(m.Window.End).Add(c.o.Timeout), errors.New("a commit got no response"))
	defer cancel()
	err := c.useConnection(ctx, m)
	for err == nil && pace.Now() < m.Window.End { // the connection's SASL session is ending
		c.Close()
		if err = c.connect(ctx); err == nil {
			err = c.useConnection(ctx, m)
		}
	}
	return err
}

// useConnection is Run, but also returns when the connection takes no more requests.
func (c *Committer) useConnection(ctx context.Context, m *Meter) error {
	defer context.AfterFunc(ctx, c.pipe.Close)() // which fails the outstanding commits
	results := make(chan error, c.o.InFlight)
	var failed error
	for inFlight, usable := 0, true; ; {
		now := pace.Now()
		switch {
		case usable && failed == nil && now < m.Window.End && inFlight < c.o.InFlight:
			inFlight++
			c.pipe.Send(c.next(), func(resp kmsg.Response, err error) {
				if err = cmp.Or(err, commitError(resp)); err == nil {
					m.Done(0, now, now, pace.Now(), 1, 0)
				}
				results <- err
			})
		case inFlight > 0:
			inFlight--
			if err := <-results; errors.Is(err, wire.ErrDisconnected) && ctx.Err() == nil { // it was not sent, nor any later one
				usable = false
				c.sent--
			} else {
				failed = cmp.Or(failed, err)
			}
		case failed != nil:
			return fmt.Errorf("commit an offset of group %s: %w", c.o.Group, cmp.Or(context.Cause(ctx), failed))
		default:
			return nil
		}
	}
}

func (c *Committer) next() *kmsg.OffsetCommitRequest {
	c.sent++
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition, p.Offset = c.Last()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = c.o.Group
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: c.o.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return req
}

// commitError returns the error in a response, which may be nil.
func commitError(resp kmsg.Response) error {
	r, _ := resp.(*kmsg.OffsetCommitResponse)
	if r == nil || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return errors.New("the response lacks the partition")
	}
	return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
}

// Last returns the latest commit that was sent.
func (c *Committer) Last() (partition int32, offset int64) {
	return int32(c.sent % int64(c.o.Partitions)), c.sent
}

// Close fails the outstanding commits, and disconnects.
func (c *Committer) Close() { c.pipe.Close() }
