package handlers

import (
	"errors"
	"math"

	"kserver/cluster/replica"
	"kserver/engine"
	"kserver/protocol"
	"kserver/protocol/recordbatch"
)

// The appends of a Produce request begin on its loop. If one would block, exceeds the loop's budget, or needs an answer from elsewhere,
// the request is detached, and the connection's next request waits for it:
//
//	append, on the loop ---- all done ------------------------------------------------------> finish
//	   '--> continuation --> resume --> append, on a worker ---- all done --> attach, on the loop --^
//	             ^-----------------------------'
//
// A batch that the loop has validated is not validated again.

const (
	// A loop takes requests up to this size, and with this many topics and partitions. It decompresses a batch up to this ratio.
	produceLoopBytes, produceLoopElements, produceLoopRatio = 4 << 20, 500, 8
	// produceLightBytes is the largest request that gets lightBudget.
	produceLightBytes = 256 << 10
)

// produceBudget limits the decompression that the appends of one request cause in one place.
type produceBudget struct {
	left   int64 // how many bytes its batches may still decompress to
	memory int64 // the estimate by which the workers tell light tasks from heavy ones
}

// A request goes through these budgets in order, and skips one that is too small. So records that merely compress well do not queue
// behind expensive ones. The last has no limit, and its memory is for a decompressor and its window.
var (
	loopBudget  = produceBudget{left: 512 << 10}
	lightBudget = produceBudget{left: 1 << 20, memory: 1 << 20}
	heavyBudget = produceBudget{memory: 16 << 20}
)

// A continuation receives a detached request whose appends have stopped. It gets what they need, and then calls resume, or attach if
// no append is left.
type continuation func()

// awaitCoordinator lets the coordinator confirm the transactions that the remaining batches start.
func (d *delayedProduce) awaitCoordinator() { d.onWorker(d.addPartitionsToTxn) }

// awaitSchemas looks up the schema ids that this broker does not know.
func (d *delayedProduce) awaitSchemas() { d.schemas.Resolve(d.resume) }

// awaitLeadership waits for metadata that may make this broker the leader of p, because the client's may be newer.
func (d *delayedProduce) awaitLeadership(p *replica.Partition) {
	if !p.AwaitLead(d.resume) {
		d.resume()
	}
}

// attempt repeats an append to an isolated directory on the loop, where that saves the hand-off to a worker.
func (d *delayedProduce) attempt() {
	next := continuation(d.resume) // the loop may skip the attempt
	d.r.w.Attempt(func() {
		d.place = engine.InAttempt
		if d.decodeAgain() == nil {
			next = d.append()
		}
	}, func() {
		if next == nil {
			next = d.attach
		}
		next()
	})
}

// toWorker returns the continuation of a batch that has got ErrWouldBlock.
func (d *delayedProduce) toWorker(err error, records []byte) continuation {
	if errors.Is(err, engine.ErrCostly) && (d.place == engine.OnWorker || worstCaseSize(records) >= lightBudget.left) {
		return d.resumeHeavy
	}
	return d.resume
}

// resume continues the appends on a worker. Any goroutine may call it.
func (d *delayedProduce) resume() {
	d.onWorker(func() {
		if next := d.append(); next != nil {
			next()
		} else {
			d.r.Post(d.attach)
		}
	})
}

// resumeHeavy is resume for appends that lightBudget cannot cover.
func (d *delayedProduce) resumeHeavy() {
	d.place, d.budget = engine.OnWorker, heavyBudget
	d.resume()
}

// onWorker runs work on a worker. A request that comes from its loop gets the budget for its size.
func (d *delayedProduce) onWorker(work func()) {
	if d.place != engine.OnWorker {
		d.place, d.budget = engine.OnWorker, lightBudget
		if len(d.r.Body) > produceLightBytes {
			d.budget = heavyBudget
		}
	}
	d.b.Workers(d.budget.memory, func() {
		if err := d.decodeAgain(); err != nil {
			d.r.Close(err)
			return
		}
		work()
	})
}

// decodeAgain is needed after Detach, which has moved the body.
func (d *delayedProduce) decodeAgain() error {
	return d.req.Decode(d.r.Version, d.r.Body, protocol.MaxElements)
}

// attach finishes a detached request whose appends are done. Loop only.
func (d *delayedProduce) attach() {
	d.charge()
	d.r.Attach()
	d.finish()
}

// spend takes a batch's share from the budget, and returns it as engine.AppendOptions.MaxDecompressed. Errors: engine.ErrCostly.
//
// A batch's compression ratio is known only after decompression, and the loop discards its work on one that exceeds the limit. A
// producer's batches are alike, so the loop does not try if the connection's previous request had such a batch.
func (d *delayedProduce) spend(p *replica.Partition, records []byte) (limit int64, _ error) {
	batch, _, err := recordbatch.Next(records)
	switch {
	case d.budget == heavyBudget:
		return 0, nil
	case d.validation.Done(), err != nil, batch.Codec() == recordbatch.CodecNone, p.Log().ChecksHeaderOnly(records):
		return d.budget.left, nil // nothing is decompressed, unless the topic's settings have just changed
	case d.place == engine.OnWorker:
		limit = worstCaseSize(records)
	case d.r.Client.highRatio:
		return 0, engine.ErrCostly
	default:
		limit = produceLoopRatio * int64(len(records))
	}
	if limit >= d.budget.left {
		return 0, engine.ErrCostly
	}
	d.budget.left -= limit
	return limit, nil
}

// worstCaseSize returns about the most bytes that decompressing a batch can take, or math.MaxInt64 if that is not known.
func worstCaseSize(records []byte) int64 {
	batch, _, err := recordbatch.Next(records)
	switch size := int64(len(records)); {
	case err != nil:
	case batch.Codec() == recordbatch.CodecGzip:
		return 1032 * size // deflate: 258 bytes from 2 bits
	case batch.Codec() == recordbatch.CodecSnappy:
		return 22 * size // 64 bytes from 3
	case batch.Codec() == recordbatch.CodecLZ4:
		return 255 * size
	}
	return math.MaxInt64 // zstd may need a window of megabytes for a few bytes, and so may recompression
}
