package controller

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// Permit is asked before a change creates or deletes so many partitions; an error
// is the answer instead (KIP-599). It runs on the controller's goroutine, also
// after the request it is for has timed out. A nil Permit allows all.
type Permit func(partitions int) *protocol.Error

func (p Permit) ask(partitions int) *protocol.Error {
	if p == nil {
		return nil
	}
	return p(partitions)
}

// changeEach carries out a request whose parts succeed or fail one by one. plan
// returns their results and the records of those in order, and fail the results
// when all fail for one reason: records beyond a batch, a lost change, or the timeout,
// after which the change may still be made. With validateOnly nothing is changed.
// done gets the results, once, and must not block.
func changeEach[R any](c *Controller, timeout time.Duration, validateOnly bool, plan func(*metadata.MetadataImage) ([]R, []metadata.Record), fail func(error) []R, done func([]R)) {
	var results []R
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		var records []metadata.Record
		if results, records = plan(image); tooLarge(records, true) { // also with validateOnly
			results, records = fail(errTooLarge), nil
		}
		if validateOnly {
			return nil
		}
		return records
	}, func(err error) {
		if err != nil {
			done(fail(err)) // plan may be writing results
			return
		}
		done(results)
	})
}

// allFail answers n parts, of which nothing but the error is told, with the same
// one.
func allFail(n int) func(error) []*protocol.Error {
	return func(err error) []*protocol.Error { return slices.Repeat([]*protocol.Error{asError(err)}, n) }
}
