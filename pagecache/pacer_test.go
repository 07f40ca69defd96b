package pagecache

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// paceFor runs a pacer for a minute, with a reader that wants 2,600 MB/s and one commit of the given
// size per millisecond. The commits start quiet before the reads. commitTime returns the commit
// latency for the read rate (MB/s) of the last 100 ms. paceFor returns the reader's MB/s and the
// fraction of commits that took over 2 ms.
func paceFor(quiet time.Duration, bytes int64, commitTime func(rate int) time.Duration) (rate int, slow float64) {
	const read, readTime, seconds = jobPieces * pieceBytes, 200 * time.Microsecond, 60
	var p pacer
	start := time.Unix(1_700_000_000, 0)
	for now := start.Add(-quiet); now.Before(start); now = now.Add(time.Millisecond) {
		p.committed(now, now.Add(commitTime(0)), bytes)
	}
	var reads []time.Time
	next, recent := start, 0
	for ms := range seconds * 1000 {
		now := start.Add(time.Duration(ms) * time.Millisecond)
		for !next.After(now) {
			reads = append(reads, next)
			next = next.Add(p.reserve(next, read, forConsumer) + readTime)
		}
		for recent < len(reads) && now.Sub(reads[recent]) > 100*time.Millisecond {
			recent++
		}
		took := commitTime((len(reads) - recent) * read * 10 / 1e6)
		if took > 2*time.Millisecond {
			slow++
		}
		p.committed(now, now.Add(took), bytes)
	}
	return len(reads) * read / seconds / 1e6, slow / (seconds * 1000)
}

func TestPacer(t *testing.T) {
	always := func(d time.Duration) func(int) time.Duration { return func(int) time.Duration { return d } }
	quota := func(rate int) time.Duration {
		if rate > 600 {
			return 10 * time.Millisecond
		}
		return 200 * time.Microsecond
	}
	for _, quiet := range []time.Duration{0, 10 * time.Second} { // after a restart, reads start with the first commit
		t.Run(quiet.String(), func(t *testing.T) {
			if rate, _ := paceFor(quiet, 1000, always(200*time.Microsecond)); rate < 2300 {
				t.Errorf("reads that hurt no commit get %d MB/s", rate)
			}
			if rate, slow := paceFor(quiet, 1000, quota); rate < 300 || slow > 0.01 {
				t.Errorf("on a device with a quota of 600 MB/s reads get %d MB/s, and %.1f %% of the commits are slow", rate, 100*slow)
			}
			if rate, _ := paceFor(quiet, 1000, always(10*time.Millisecond)); rate < 1800 {
				t.Errorf("beside commits that are slow in any case reads get %d MB/s", rate)
			}
		})
	}
}

// A virtual disk has occasional slow commits, with or without reads.
func TestPacerDoesNotBlameReadsForNoise(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 1))
	noisy := func(int) time.Duration {
		if chance.IntN(50) == 0 {
			return time.Millisecond + time.Duration(chance.Int64N(int64(4*time.Millisecond)))
		}
		return 200 * time.Microsecond
	}
	if rate, _ := paceFor(10*time.Second, 1000, noisy); rate < 2000 {
		t.Errorf("reads get %d MB/s", rate)
	}
}

// Even at the lowest rate of reads, consumers catch up with the producers, and replicas do so beside them.
func TestPacerLetsReadersCatchUp(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	c := Commits{now: func() time.Time { return now }, pace: pacer{rate: minRate, turn: now.Add(time.Second)}}
	c.pace.committed(now, now, 5*mib)
	c.grown(5 * mib)
	for _, why := range []purpose{forConsumer, forReplica} {
		before, free := c.outrun(why), 0
		for ; free < 10*mib && c.reserve(now, pieceBytes, why) == 0; free += pieceBytes {
		}
		if free != 5*mib*catchUpPercent/100 || !before || c.outrun(why) {
			t.Errorf("purpose %d: %d bytes had no gap after a commit of 5 MiB; outrun was %v, and is %v", why, free, before, c.outrun(why))
		}
	}
}

// volume models a cloud volume: it saves its unused bandwidth for 100 ms, and queues what exceeds it.
type volume struct {
	latency   time.Duration
	bandwidth float64   // bytes per second
	free      time.Time // when all bytes so far are paid for
}

// transfer returns when an operation ends.
func (v *volume) transfer(now time.Time, bytes int64) time.Time {
	if saved := now.Add(-100 * time.Millisecond); v.free.Before(saved) {
		v.free = saved
	}
	v.free = v.free.Add(time.Duration(float64(bytes) / v.bandwidth * float64(time.Second)))
	return now.Add(max(0, v.free.Sub(now)) + v.latency)
}

// Producers use 60% of a volume, because their records are written twice. A reader must live on the rest.
func TestPacerOnNarrowVolumes(t *testing.T) {
	for _, v := range []volume{
		{latency: time.Millisecond, bandwidth: 131e6}, {latency: 3 * time.Millisecond, bandwidth: 50e6}, {latency: time.Millisecond, bandwidth: 250e6},
	} {
		const seconds = 300
		var p pacer
		var latencies []time.Duration
		start := time.Unix(1_700_000_000, 0)
		produced, read := 0.3*v.bandwidth, 0.0
		commit, captured := start.Add(-10*time.Second), start.Add(-10*time.Second)
		next, reserved := start, false
		for commit.Before(start.Add(seconds * time.Second)) {
			switch {
			case commit.Before(next):
				bytes := int64(commit.Sub(captured).Seconds() * produced)
				end := v.transfer(commit, 2*bytes)
				p.committed(commit, end, bytes)
				if captured, commit = commit, end; end.After(start) {
					latencies = append(latencies, end.Sub(captured))
				}
			case reserved:
				next, reserved, read = v.transfer(next, jobPieces*pieceBytes), false, read+jobPieces*pieceBytes
			default:
				next, reserved = next.Add(p.reserve(next, jobPieces*pieceBytes, forConsumer)), true
			}
		}
		slices.Sort(latencies)
		p99, rate := latencies[len(latencies)*99/100], read/seconds
		t.Logf("%v, %.0f MB/s: p99 %v, reads %.0f MB/s", v.latency, v.bandwidth/1e6, p99, rate/1e6)
		if p99 > 7*v.latency || rate <= produced {
			t.Errorf("the producers wait too long, or the reader never catches up with their %.0f MB/s", produced/1e6)
		}
	}
}

// No read starts while the previous one hangs in the device's queue. Such a period does not show the latency without reads.
func TestPacerDoesNotLearnFromItsOwnStall(t *testing.T) {
	now, p := time.Unix(1_700_000_000, 0), fastPacer
	p.reserve(now, pieceBytes, forConsumer)
	p.began = now
	p.committed(now.Add(period), now.Add(period), 0)
	if p.committed(now.Add(period), now.Add(3*period), 0); p.alone != fastPacer.alone {
		t.Errorf("the latency without reads has become %v", seconds(p.alone.latency))
	}
}

// commitFor adds a commit with the given latency at each interval, and returns the time afterwards.
func commitFor(p *pacer, now time.Time, length, interval, latency time.Duration) time.Time {
	for end := now.Add(length); now.Before(end); now = now.Add(interval) {
		p.committed(now, now.Add(latency), 1000)
	}
	return now
}

// Readers would otherwise be allowed to keep the device as slow as it was.
func TestPacerForgetsAHiccup(t *testing.T) {
	for _, c := range []struct{ hiccup, since time.Duration }{{800 * ms, 0}, {time.Minute, 2 * period}} {
		var p pacer
		now := commitFor(&p, time.Unix(1, 0), time.Second, 2*ms, 2*ms)
		now = commitFor(&p, now, c.hiccup, 800*ms, 800*ms)
		if commitFor(&p, now, c.since, 2*ms, 2*ms); seconds(p.limit()) > slowCommit+ms {
			t.Errorf("%v: the limit is %v", c, seconds(p.limit()))
		}
	}
}

// Whatever the rate of earlier readers was, new ones begin slowly only beside busy producers.
func TestFirstRate(t *testing.T) {
	for interval, want := range map[time.Duration]float64{ms: 64e6, 50 * ms: 1024e6} {
		p := pacer{rate: minRate}
		now := commitFor(&p, time.Unix(1, 0), time.Second, interval, ms)
		if p.reserve(now, pieceBytes, forConsumer); p.rate < 0.99*want || p.rate > 1.01*want {
			t.Errorf("a commit every %v: reads begin at %.0f MB/s", interval, p.rate/1e6)
		}
	}
}
