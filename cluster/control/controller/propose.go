package controller

import (
	"fmt"
	"slices"

	"kserver/cluster/control/elect"
	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// maxRecordBytes bounds one record. A snapshot merges a broker's registration and its later changes
// into one record, which still has to fit into a batch.
const maxRecordBytes = metadata.MaxBatchBytes / 4

// errTooLarge is Kafka's error for a request whose records do not fit in a batch.
var errTooLarge = protocol.Errorf(protocol.PolicyViolation, "Unable to perform excessively large batch operation.")

// proposal is a batch that the quorum has not committed yet.
type proposal struct {
	// waiting holds the callbacks of operations that were planned on top of this proposal and wrote no records.
	waiting []func(error)
}

// start plans a change on top of all changes planned earlier, and proposes its records.
func (c *Controller) start(op *operation) {
	if c.term == nil {
		op.done(errNotController)
		return
	}
	if op.abandoned.Load() {
		op.done(errTimedOut)
		return
	}
	plan := c.newPlan()
	records := op.plan(plan)
	if op.elects && plan.Undecided {
		c.askBrokers(plan)
		c.parked = append(c.parked, op)
		return
	}
	c.accept(op, plan, records)
}

func (c *Controller) newPlan() *elect.Plan {
	return elect.NewPlan(c.draft, &c.evidence.View, c.settings, c.awake.Now())
}

// carryOut is start for a change of the active controller's own, for which nobody waits.
func (c *Controller) carryOut(what string, change func(*elect.Plan) []metadata.Record) {
	plan := c.newPlan()
	if records := change(plan); len(records) > 0 {
		c.accept(&operation{done: c.logFailure(what)}, plan, records)
	} else {
		c.askBrokers(plan)
	}
}

// write is carryOut for records that change no partition.
func (c *Controller) write(what string, records ...metadata.Record) {
	c.carryOut(what, func(*elect.Plan) []metadata.Record { return records })
}

// askBrokers arranges for the heartbeats to bring what a plan waits for.
func (c *Controller) askBrokers(plan *elect.Plan) {
	for _, d := range plan.Drains {
		c.evidence.Drain(d)
	}
	for _, q := range plan.Questions {
		c.evidence.Ask(c.draft, q)
	}
	for id := range plan.Heartbeats {
		c.evidence.Await(id)
	}
}

// accept proposes the records of a plan, and then the elections that follow from them. The draft and the evidence
// change only after the records have passed every check.
func (c *Controller) accept(op *operation, plan *elect.Plan, records []metadata.Record) {
	account := c.accountFor(plan, records)
	if records = append(records, account.notes...); tooLarge(records, op.atomic) {
		op.done(errTooLarge)
		return
	}
	// ELR changes caused by a request do not count toward its size limit. They go first, in separate batches.
	batches, next, err := c.encode(plan.ClearAffectedELRs(records), records)
	if err != nil {
		c.log.Error("metadata change rejected: its records could not be replayed", "err", err)
		op.done(errUnknown)
		return
	}
	c.evidence.UpdateWitnesses(plan.Lost, plan.Witnesses)
	c.evidence.NoteDeposed(c.draft, records, next.Version)
	c.evidence.NoteDepartures(c.draft, records, next)
	c.draft = next
	c.askBrokers(plan)
	finish := func(err error) {
		if err == nil {
			c.report(account)
		}
		if err != nil || !op.visible {
			op.done(c.clientError(err))
			return
		}
		c.cfg.Await(next.Version, func(err error) {
			if len(batches) == 0 {
				err = nil // the error is about the change of another operation
			}
			op.done(c.clientError(err))
		})
	}
	switch {
	case len(batches) > 0:
		for _, b := range batches[:len(batches)-1] {
			c.propose(op, b, func(error) {}) // if one of these batches is lost, the last batch is lost too
		}
		c.propose(op, batches[len(batches)-1], finish)
	case c.inFlight != nil: // the result is valid only if the draft it was planned on is committed
		c.inFlight.waiting = append(c.inFlight.waiting, finish)
	default:
		finish(nil)
	}
	if len(records) > 0 {
		c.carryOut("elect leaders", func(p *elect.Plan) []metadata.Record { return p.ReconcileAfter(records) })
		c.followStore(records)
		c.releaseBrokers(records)
	}
}

// tooLarge reports whether records must be rejected because of their size. Notes at the end do not count
// toward the limit of a request: they may follow in another batch.
func tooLarge(records []metadata.Record, atomic bool) bool {
	return atomic && !metadata.Fits(withoutLastNotes(records)) ||
		slices.ContainsFunc(records, func(r metadata.Record) bool { return metadata.RecordBytes(r) > maxRecordBytes })
}

// encode encodes groups of records as batches that follow the draft, and returns the resulting image.
// Each group starts a new batch. The image is built from the encoded bytes, as on every other node.
func (c *Controller) encode(groups ...[]metadata.Record) (batches []recordbatch.Batch, next *metadata.MetadataImage, err error) {
	d := metadata.NewDelta(c.draft)
	for _, records := range groups {
		data, err := metadata.EncodeBatches(records, d.Next.Version+1, c.epoch, c.cfg.Clock.Now().UnixMilli())
		if err != nil {
			return nil, nil, err
		}
		for len(data) > 0 {
			var b recordbatch.Batch
			if b, data, err = recordbatch.Next(data); err != nil {
				return nil, nil, err
			}
			decoded, err := metadata.DecodeBatch(b)
			if err == nil {
				err = d.ApplyAll(decoded.Records)
			}
			if err == nil {
				err = checkLevel(d.Next.MetadataVersion(), decoded.Records)
			}
			if err != nil {
				return nil, nil, err
			}
			batches = append(batches, b)
		}
	}
	if len(batches) == 0 {
		return nil, c.draft, nil
	}
	return batches, d.Image(), nil
}

// checkLevel rejects records that the cluster's metadata.version does not allow. Kafka's brokers would stop at them.
func checkLevel(level int16, records []metadata.Record) error {
	for _, r := range records {
		if required := metadata.RequiredLevel(r); required > level {
			return fmt.Errorf("%T needs metadata.version %d, but the cluster has %d", r, required, level)
		}
	}
	return nil
}

// propose passes one batch of op to the quorum. done gets the outcome, on the quorum's goroutine.
func (c *Controller) propose(op *operation, b recordbatch.Batch, done func(error)) {
	send := c.cfg.Propose
	if op.propose != nil {
		send = op.propose
	}
	p, t := &proposal{}, c.term
	c.inFlight = p
	c.metrics.Commits.Add(1)
	send(b, func(err error) {
		c.cfg.Executor.Post(func() { c.onProposalDone(p, t, err) })
		done(err)
	})
}

// onProposalDone handles the outcome of a proposal. If the proposal was lost, the draft of its term is
// invalid and the controller resigns.
func (c *Controller) onProposalDone(p *proposal, t *term, err error) {
	if t.inFlight == p {
		t.inFlight = nil
	}
	if err != nil && c.term == t {
		c.log.Warn("metadata change not committed: resigning as active controller; clients will retry with the next controller", "err", err)
		c.resign()
		c.cfg.Resign(t.epoch)
	}
	for _, done := range p.waiting {
		done(err)
	}
}
