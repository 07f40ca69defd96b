package diskpolicy

import (
	"cmp"
	"container/heap"
	"math/rand/v2"
	"slices"
	"time"

	"kserver/internal/machine"
)

const (
	ms       = time.Millisecond
	kib, mib = 1 << 10, 1 << 20
	readJob  = 512 * kib
)

// volume is a device with budgets of bytes and operations. It queues what exceeds them.
type volume struct {
	latency     time.Duration
	mb, iops    float64       // per second
	burst       time.Duration // for how long unused budget is saved
	stall, each time.Duration // the device stalls so long, at random times about so far apart
}

// workload is producers that send batches to random partitions, and readers that take all they can get.
type workload struct {
	mb         float64 // that the producers offer per second
	batch      int64   // bytes; default 16 KiB
	inFlight   int     // the most batches without a response; default 160
	partitions int     // default 48
	reads      int     // in flight
	why        Purpose
	growth     float64 // MB/s of the logs that are read
	ahead      int     // the kernel fetches for so many reads at once
}

// outcome has the rates in MB/s, and the latencies of the batches.
type outcome struct {
	produced, read float64
	p50, p99       time.Duration
	spent          int // spare syncs
}

// model runs the users of a Sampler in virtual time, as the packages commit and pagecache do.
type model struct {
	volume
	workload
	// without changes the sampler before each event, to switch a rule off.
	without func(*Sampler)

	sampler *Sampler
	random  *rand.Rand
	now     time.Duration
	events  events

	bytesPaid, operationsPaid, nextStall time.Duration
	traffic                              machine.Traffic

	offeredAt  time.Duration   // when the next batch is due
	queue      []time.Duration // when the batches for the next round were sent
	unanswered int
	running    int           // rounds
	exclusive  bool          // the running round syncs segments
	roundsEnd  time.Duration // because rounds finish in order
	unwritten  []int64       // journaled bytes of each partition that await writeback
	due        []int         // partitions that are queued for writeback
	stepping   bool

	outcome   outcome
	latencies []time.Duration
}

type event struct {
	at time.Duration
	do func()
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() (last any) {
	last, *e = (*e)[len(*e)-1], (*e)[:len(*e)-1]
	return last
}

// newModel returns a model whose sampler has seen a second of light load, as when a broker starts.
func newModel(v volume, w workload, seed uint64) *model {
	w.batch, w.inFlight, w.partitions = cmp.Or(w.batch, 16*kib), cmp.Or(w.inFlight, 160), cmp.Or(w.partitions, 48)
	m := &model{volume: v, workload: w, random: rand.New(rand.NewPCG(seed, 0)), unwritten: make([]int64, w.partitions)}
	m.sampler = NewSampler(func() time.Time { return time.Unix(1_700_000_000, int64(m.now)) })
	m.sampler.CountWith(func() (machine.Traffic, error) { return m.traffic, nil })
	m.workload.mb = min(w.mb, float64(w.batch)/10e3)
	m.offer()
	m.run(time.Second)
	m.workload.mb = w.mb
	for range w.reads {
		m.read(0)
	}
	return m
}

func (m *model) at(t time.Duration, do func()) { heap.Push(&m.events, event{t, do}) }

// run continues for so long, and measures the last three quarters of that.
func (m *model) run(length time.Duration) outcome {
	for _, part := range []time.Duration{length / 4, length * 3 / 4} {
		m.outcome, m.latencies = outcome{}, m.latencies[:0]
		for end := m.now + part; m.now < end; {
			e := heap.Pop(&m.events).(event)
			if m.now = e.at; m.without != nil {
				m.without(m.sampler)
			}
			e.do()
		}
		m.outcome.produced /= part.Seconds() * 1e6
		m.outcome.read /= part.Seconds() * 1e6
	}
	slices.Sort(m.latencies)
	m.outcome.p50, m.outcome.p99 = m.latencies[len(m.latencies)/2], m.latencies[len(m.latencies)*99/100]
	return m.outcome
}

// transfer begins some reads or writes of so many bytes in all, and returns when the last one ends.
func (m *model) transfer(requests int, bytes int64) (end time.Duration) {
	operations := max(int64(requests), (bytes+deviceWriteBytes-1)/deviceWriteBytes)
	if m.stall > 0 && m.now >= m.nextStall {
		m.bytesPaid = max(m.bytesPaid, m.now) + m.stall
		m.nextStall = m.bytesPaid + time.Duration(m.random.ExpFloat64()*float64(m.each))
	}
	end = m.now
	for range operations {
		m.bytesPaid = max(m.bytesPaid, m.now-m.burst) + time.Duration(float64(bytes/operations)*1e3/m.volume.mb)
		m.operationsPaid = max(m.operationsPaid, m.now-m.burst) + time.Duration(1e9/m.iops)
		took := max(m.now, m.bytesPaid, m.operationsPaid) - m.now + m.latency + time.Duration(m.random.Int64N(int64(m.latency/8)))
		end = max(end, m.now+took)
		m.at(m.now+took, func() {
			m.traffic.Operations++
			m.traffic.Written += bytes / operations
			m.traffic.Took += took
		})
	}
	return end
}

// offer sends the batches that are due, as far as the producers have room for them. No round begins while the journal is full.
func (m *model) offer() {
	for ; m.offeredAt <= m.now && m.unanswered < m.inFlight; m.unanswered++ {
		gap := time.Duration(2 * m.random.Float64() * float64(m.batch) * 1e3 / m.workload.mb)
		m.queue, m.offeredAt = append(m.queue, m.now), max(m.offeredAt+gap, m.now-time.Second)
		if m.offeredAt > m.now {
			m.at(m.offeredAt, m.offer)
		}
	}
	var backlog int64
	for _, i := range m.due {
		backlog += m.unwritten[i]
	}
	if len(m.queue) > 0 && backlog < 64*mib && !m.exclusive && m.running < m.sampler.Policy().FramesInFlight(1) {
		m.commit()
	}
}

// commit runs a round.
func (m *model) commit() {
	s, p, sent := m.sampler, m.sampler.Policy(), m.queue
	commits := map[int]int64{}
	var order []int
	for range sent {
		i := m.random.IntN(m.partitions)
		if commits[i] += m.batch; commits[i] == m.batch {
			order = append(order, i)
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(commits[b], commits[a]) })
	var sizes []int64
	for _, i := range order {
		sizes = append(sizes, commits[i])
	}
	syncs := 0
	for syncs < len(sizes) && !p.WorthJournaling(1, sizes[syncs], syncs > 0) {
		syncs++
	}
	if spent := WorthSyncing(sizes[syncs:min(len(sizes), syncs+s.SpareSyncs(s.now()))]); spent > 0 {
		s.SpentSyncs(s.now())
		syncs, m.outcome.spent = syncs+spent, m.outcome.spent+spent
	}
	var frame, direct int64
	for _, size := range sizes[syncs:] {
		frame += size
	}
	if !p.WorthAFrame(len(sizes)-syncs, frame) {
		syncs, frame = len(sizes), 0
	}
	for _, i := range order[:syncs] {
		direct, m.unwritten[i] = direct+m.unwritten[i]+commits[i]+pageBytes, 0
	}
	m.queue, m.running, m.exclusive = nil, m.running+1, syncs > 0
	s.Begin()
	m.writeFrame(frame, func() {
		m.sync(syncs, direct, int64(len(sent))*m.batch-frame, func() {
			for _, i := range order[syncs:] {
				if m.unwritten[i] += commits[i]; m.unwritten[i] >= p.WritebackBytes(commits[i]) && !slices.Contains(m.due, i) {
					m.due = append(m.due, i)
				}
			}
			m.finish(sent, syncs > 0)
		})
	})
}

func (m *model) writeFrame(bytes int64, then func()) {
	began, end := m.now, m.now
	if bytes > 0 {
		end = m.transfer(1, bytes+pageBytes)
		m.at(end, func() { m.sampler.Wrote(m.now-began, bytes) })
	}
	m.roundsEnd = max(m.roundsEnd, end) + time.Duration(m.random.Int64N(int64(ms/20))) // with the work between rounds
	m.at(m.roundsEnd, then)
}

// sync writes the dirty pages of some segments, and then their new sizes.
func (m *model) sync(segments int, dirty, committed int64, then func()) {
	if segments == 0 {
		then()
		return
	}
	began := m.now
	m.at(m.transfer(segments, dirty), func() {
		m.at(m.transfer(segments, int64(segments)*kib), func() {
			m.sampler.Synced(m.now-began, committed)
			then()
		})
	})
}

func (m *model) finish(sent []time.Duration, exclusive bool) {
	bytes := int64(len(sent)) * m.batch
	m.sampler.End(bytes)
	m.sampler.Grown(int64(float64(bytes) * m.growth / m.workload.mb))
	for _, at := range sent {
		m.latencies = append(m.latencies, m.now-at)
	}
	m.outcome.produced += float64(bytes)
	m.running, m.exclusive, m.unanswered = m.running-1, m.exclusive && !exclusive, m.unanswered-len(sent)
	m.offer()
	m.writeBack()
}

// writeBack does a step of the keeper.
func (m *model) writeBack() {
	if m.stepping || len(m.due) == 0 {
		return
	}
	syncs, limit := m.sampler.Policy().Step()
	n, bytes := 0, int64(0)
	for ; n < min(syncs, len(m.due)) && (n == 0 || bytes+m.unwritten[m.due[n]] <= limit); n++ {
		bytes, m.unwritten[m.due[n]] = bytes+m.unwritten[m.due[n]], 0
	}
	m.due, m.stepping = m.due[n:], true
	m.at(m.transfer(n, bytes), func() {
		m.stepping = false
		m.offer()
		m.writeBack()
	})
}

// read runs one reader, which has done so many reads.
func (m *model) read(done int) {
	m.at(m.now+m.sampler.reserve(readJob, m.why), func() {
		end := m.now + ms/10
		if ahead := max(m.ahead, 1); done%ahead == 0 {
			end = m.transfer(1, int64(ahead)*readJob)
		}
		m.at(end, func() {
			m.outcome.read += readJob
			m.read(done + 1)
		})
	})
}
