package load

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/cmd/kbench/internal/pace"
)

// errIncomplete is the failure of a transaction that lacks a record.
var errIncomplete = errors.New("aborted, because a record failed")

// transact sends one transaction after the other until the window ends. With a rate, all records of a transaction are due
// together.
func (p *kgoProducer) transact(ctx, drain context.Context, clock pace.Clock) error {
	each := p.o.TransactionRecords
	pacer := pace.New(p.o.schedule(p.m.Window, p.index, each), clock)
	places := p.places(each)
	sent := make([]place, each)
	for {
		due, ok := pacer.Wait(ctx, p.m.Window.End)
		if !ok {
			return nil
		}
		if drain.Err() != nil { // too far behind the schedule
			left := 1 + pacer.Left(p.m.Window.End)
			p.m.Unsent(left * int64(each))
			p.o.Transactions.Unsent(left)
			return nil
		}
		for i := range sent {
			sent[i] = places.next()
		}
		err := p.transaction(drain, sent, due)
		if err == nil {
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		p.o.Transactions.Fail(1, err)
		if err := p.client.EndTransaction(drain, kgo.TryAbort); err != nil {
			return fmt.Errorf("abort a transaction of producer %d: %w", p.index, err)
		}
	}
}

// transaction sends a record to each place and commits them together. After an error the transaction is still open.
func (p *kgoProducer) transaction(ctx context.Context, to []place, due int64) error {
	if err := p.client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	p.failed.Store(false)
	bytes := 0
	for _, at := range to {
		bytes += p.produce(ctx, at, due)
	}
	if err := p.client.Flush(ctx); err != nil {
		return fmt.Errorf("send: %w", err)
	}
	if p.failed.Load() {
		return errIncomplete
	}
	flushed := pace.Now()
	if err := p.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	for _, at := range to {
		p.ack(at)
	}
	p.o.Transactions.Done(p.index, due, flushed, pace.Now(), 1, int64(bytes))
	return nil
}
