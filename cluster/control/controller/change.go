package controller

import (
	"slices"
	"time"

	"kserver/cluster/metadata"
	"kserver/protocol"
)

// Permit enforces the controller mutation quota (KIP-599). It is called before a change creates or
// deletes the given number of partitions, and an error rejects that change. It runs on the
// controller's goroutine, possibly after the request has timed out. A nil Permit allows everything.
type Permit func(partitions int) *protocol.Error

func (p Permit) check(partitions int) *protocol.Error {
	if p == nil {
		return nil
	}
	return p(partitions)
}

// changeEach executes a request whose items succeed or fail independently. plan returns the results of
// all items and the records of the valid ones. fail builds the results when the whole request fails:
// the records exceed a batch, the proposal is lost, or the timeout expires (the change may then still
// be committed). With validateOnly nothing is changed. done is called once and must not block.
func changeEach[R any](c *Controller, timeout time.Duration, validateOnly bool, plan func(*metadata.MetadataImage) ([]R, []metadata.Record), fail func(error) []R, done func([]R)) {
	var results []R
	c.execute(timeout, func(image *metadata.MetadataImage) []metadata.Record {
		var records []metadata.Record
		if results, records = plan(image); tooLarge(records, true) { // check the size even with validateOnly
			results, records = fail(errTooLarge), nil
		}
		if validateOnly {
			return nil
		}
		return records
	}, func(err error) {
		if err != nil {
			done(fail(err)) // do not read results: plan may still be writing it
			return
		}
		done(results)
	})
}

// allFail returns a fail function for changeEach that gives all n items the same error.
func allFail(n int) func(error) []*protocol.Error {
	return func(err error) []*protocol.Error { return slices.Repeat([]*protocol.Error{asError(err)}, n) }
}
