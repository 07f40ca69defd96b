package pagecache

import (
	"math/rand/v2"
	"slices"
	"time"
)

const ms = time.Millisecond

// deviceModel is a device with budgets of bytes and operations. It queues what exceeds them.
type deviceModel struct {
	latency     time.Duration
	mb, iops    float64       // per second
	burst       time.Duration // for how long unused budget is saved
	stall, each time.Duration // commits stall so long, at random times about so far apart, whatever is read
	later       time.Duration // is added to the latency of commits from 10 s after the first read

	bytesPaid, operationsPaid time.Duration
}

// transfer returns when an operation ends.
func (d *deviceModel) transfer(now time.Duration, bytes int64) time.Duration {
	d.bytesPaid = max(d.bytesPaid, now-d.burst) + time.Duration(float64(bytes)*1e3/d.mb)
	d.operationsPaid = max(d.operationsPaid, now-d.burst) + time.Duration(float64(1+(bytes-1)/pieceBytes)*1e9/d.iops)
	return max(now, d.bytesPaid, d.operationsPaid) + d.latency
}

// loadModel is producers, and readers that take all they can get.
type loadModel struct {
	mb      float64 // that the producers offer per second
	window  int64   // the most bytes in a commit; default 4 MiB
	twice   bool    // records are also written to the journal
	rounds  int     // commits that may overlap; default 1
	reads   int     // in flight; default 1
	why     purpose
	growth  float64 // MB/s of the logs that are read
	ahead   int64   // the kernel fetches for so many reads at once, in 16 files that are read in turn
	restart bool    // the reads begin with the first commit
}

// outcome has the rates in MB/s, and the p99 of the commit latency that a record meets.
type outcome struct {
	produced, read float64
	p99            time.Duration
}

// simulate runs a pacer in virtual time: 5 s of commits, and then two minutes with reads, which it measures.
func simulate(d deviceModel, l loadModel, seed uint64) (o outcome) {
	const length, readBytes = 2 * time.Minute, jobPieces * pieceBytes
	type actor struct {
		due    time.Duration
		commit bool
		busy   bool // the commit runs, or the read has its turn
		began  time.Time
		bytes  int64
	}
	var now, start, captured, stall time.Duration
	if !l.restart {
		start = 5 * time.Second
	}
	if l.window == 0 {
		l.window = 4 * mib
	}
	var reads int64
	var arrives [16]time.Duration // when the read-ahead of each file ends
	var actors []*actor
	for range max(l.rounds, 1) {
		actors = append(actors, &actor{commit: true})
	}
	for range max(l.reads, 1) {
		actors = append(actors, &actor{due: start})
	}
	chance := rand.New(rand.NewPCG(seed, 1))
	c := Commits{now: func() time.Time { return time.Unix(1_700_000_000, int64(now)) }}
	var latencies [10_000]float64 // the part of the time that commits took, by their tenths of a millisecond
	for now < start+length {
		a := slices.MinFunc(actors, func(a, b *actor) int { return int(a.due - b.due) })
		c.grown(int64(float64(a.due-now) * l.growth / 1e3))
		now, a.busy = a.due, !a.busy
		switch {
		case !a.commit && a.busy:
			a.due += c.reserve(c.now(), readBytes, l.why)
		case !a.commit:
			if reads++; l.ahead == 0 {
				a.due = d.transfer(now, readBytes)
			} else if reads/16%l.ahead == 0 {
				a.due = max(now, arrives[reads%16])
				arrives[reads%16] = d.transfer(now, l.ahead*readBytes)
				c.settle(readBytes, l.ahead*readBytes, l.why)
			} else {
				c.settle(readBytes, 0, l.why)
			}
			o.read += readBytes / 1e6 / length.Seconds()
		case a.busy:
			a.began, a.bytes = c.Begin(0), min(int64(float64(now-captured)*l.mb/1e3), l.window)
			captured += time.Duration(float64(a.bytes) * 1e3 / l.mb)
			written := a.bytes
			if l.twice {
				written *= 2
			}
			a.due = d.transfer(now, written) + time.Duration(chance.Int64N(int64(d.latency/4)))
			if now > start+10*time.Second {
				a.due += d.later
			}
			if d.stall > 0 && now >= stall {
				a.due += d.stall
				stall = a.due + time.Duration(chance.ExpFloat64()*float64(d.each))
			}
		default:
			if c.End(a.began, a.bytes); now > start {
				took := c.now().Sub(a.began)
				o.produced += float64(a.bytes) / 1e6 / length.Seconds()
				latencies[min(int(took*10/ms), len(latencies)-1)] += took.Seconds() / length.Seconds() / float64(max(l.rounds, 1))
			}
		}
	}
	for i, slower := len(latencies)-1, 0.0; slower < 0.01; i-- {
		slower, o.p99 = slower+latencies[i], time.Duration(i+1)*ms/10
	}
	return o
}
