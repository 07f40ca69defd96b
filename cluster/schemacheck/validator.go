// Package schemacheck rejects produced records that do not name a registered schema of their topic's
// subject. It checks the id or GUID, and not whether the payload matches the schema.
//
// A Check serves one Produce request. It judges a batch from what this broker knows, and never blocks. An
// id that the broker does not know may just have been registered on another one, so the batch fails with
// ErrUnresolved. The request then waits for Resolve, and appends the batch again. It holds up its
// connection meanwhile. If this broker cannot catch up, the batch gets a retriable error, and so do the
// producer's later batches until it is sent again (order.go).
package schemacheck

import (
	"context"
	"sync/atomic"
	"time"

	"kserver/internal/lifetime"
	"kserver/protocol"
	"kserver/schema"
	"kserver/schema/store"
)

const (
	// resolveTimeout bounds one call of Resolve. It is well below the request timeout of producers.
	resolveTimeout = 5 * time.Second
	// maxWaiting bounds the requests that wait for Resolve. Each has a goroutine.
	maxWaiting = 1024
	// maxPending bounds the ids of one call of Resolve, and maxRounds the calls for one request.
	maxPending = 16
	maxRounds  = 32
)

// Schemas is the part of store.Store that validation needs.
type Schemas interface {
	Check(schema.ID, store.Subject) store.Verdict
	Resolve(context.Context, schema.ID, store.Subject) (store.Verdict, error)
}

// Validator holds what the checks of a broker share. Any goroutine may use it.
type Validator struct {
	Schemas Schemas
	Scope   *lifetime.Scope // runs the lookups; it may be nil

	waiting            atomic.Int64
	rejected, deferred atomic.Int64
}

// Stats are the counters of a Validator.
type Stats struct {
	// Rejected counts the records that had no registered schema.
	Rejected int64
	// Deferred counts the batches that got a retriable error, because their ids could not be looked up.
	Deferred int64
}

// Stats returns the counters.
func (v *Validator) Stats() Stats {
	return Stats{Rejected: v.rejected.Load(), Deferred: v.deferred.Load()}
}

// Resolve looks up the ids for which Inspect has returned ErrUnresolved, and then calls done, possibly on
// another goroutine.
func (c *Check) Resolve(done func()) {
	if c.rounds++; c.v.waiting.Add(1) > maxWaiting || c.rounds > maxRounds {
		c.v.waiting.Add(-1)
		c.failed = retriable("too many unknown schema ids are being looked up")
		done()
		return
	}
	c.v.Scope.Go(func() {
		c.resolvePending()
		c.v.waiting.Add(-1)
		done()
	})
}

func (c *Check) resolvePending() {
	ctx, cancel := context.WithTimeout(c.v.Scope.Context(), resolveTimeout)
	defer cancel()
	if c.valid == nil {
		c.valid = make(map[claim]bool)
	}
	for _, claim := range c.pending {
		verdict, err := c.v.Schemas.Resolve(ctx, claim.id, claim.subject)
		if err != nil {
			c.failed = retriable(err.Error())
			return
		}
		c.valid[claim] = verdict == store.Valid
	}
}

// retriable returns an error after which every client sends the batch again, and knows that it was not
// appended. Kafka uses the same code when it cannot verify a transaction.
func retriable(reason string) *protocol.Error {
	return protocol.Errorf(protocol.NotEnoughReplicas, "The broker cannot validate the records' schemas now: %s.", reason)
}
