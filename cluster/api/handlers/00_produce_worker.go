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
//	loop: append --all done-------------------------------------------> finish
//	        \\--> continuation --> resume --> worker: append --all done--> attach, on the loop
//	                   ^--------------------------------/
//
// A small request gets a small budget on the worker, which makes it a light task there. So records that merely compress well do not queue
// behind expensive ones. A batch that the loop has validated is not validated again.

// The most that an event loop does for one request.
const (
	produceLoopBytes        = 4 << 20   // of the request's body
	produceLoopElements     = 500       // topics and partitions
	produceLoopDecompressed = 512 << 10 // its budget
	produceLoopRatio        = 8         // the compression ratio of each batch
)

const (
	// A request of up to produceLightBytes first gets the budget produceLightDecompressed on a worker.
	produceLightBytes        = 256 << 10
	produceLightDecompressed = 1 << 20
	// Any other budget there is unlimited. produceWorkerBytes estimates what that needs: a decompressor and its window.
	unlimited          = 0
	produceWorkerBytes = 16 << 20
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
	if errors.Is(err, engine.ErrCostly) && (d.place == engine.OnWorker || maxDecompressed(records) >= produceLightDecompressed) {
		return d.resumeUnlimited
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

// resumeUnlimited is resume for appends that the light budget cannot cover.
func (d *delayedProduce) resumeUnlimited() {
	d.place, d.budget = engine.OnWorker, unlimited
	d.resume()
}

// onWorker runs work on a worker. A request that comes from its loop gets the budget for its size.
func (d *delayedProduce) onWorker(work func()) {
	if d.place != engine.OnWorker {
		d.place, d.budget = engine.OnWorker, produceLightDecompressed
	}
	if len(d.r.Body) > produceLightBytes {
		d.budget = unlimited
	}
	memory := int64(produceLightDecompressed)
	if d.budget == unlimited {
		memory = produceWorkerBytes
	}
	d.b.Workers(memory, func() {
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

// spend takes a batch's share from the budget, and returns it as the limit on the decompressed size. Errors: engine.ErrCostly.
//
// A batch's compression ratio is known only after decompression, and the loop discards its work on one that exceeds the limit. A
// producer's batches are alike, so the loop does not try if the connection's previous request had such a batch.
func (d *delayedProduce) spend(p *replica.Partition, records []byte) (limit int64, _ error) {
	batch, _, err := recordbatch.Next(records)
	switch {
	case d.budget == unlimited:
		return unlimited, nil
	case d.validation.Done(), err != nil, batch.Codec() == recordbatch.CodecNone, p.Log().ChecksHeaderOnly(records):
		return d.budget, nil // nothing is decompressed, unless the topic's settings have just changed
	case d.place == engine.OnWorker:
		limit = maxDecompressed(records)
	case d.r.Client.highRatio:
		return 0, engine.ErrCostly
	default:
		limit = produceLoopRatio * int64(len(records))
	}
	if limit >= d.budget {
		return 0, engine.ErrCostly
	}
	d.budget -= limit
	return limit, nil
}

// maxDecompressed returns about the most bytes that decompressing a batch can take, or math.MaxInt64 if that is not known.
func maxDecompressed(records []byte) int64 {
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
