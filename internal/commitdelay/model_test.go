package commitdelay

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

const us, ms = time.Microsecond, time.Millisecond

// producer models one connection. With an interval it is an open loop: requests become due on a schedule. Otherwise it is a
// closed loop: each of its users makes a request, waits for the response, thinks, and begins again.
type producer struct {
	interval time.Duration
	poisson  bool // the intervals are random

	users  int
	think  time.Duration // at least
	jitter time.Duration // the mean of a random time that is added to think
	// flush makes the users begin together, a random number of them, when the last one has its response.
	flush bool

	window    int // the most requests in flight; 0 is Kafka's default of 5
	roundTrip time.Duration

	client             Client
	due                []time.Duration // of the requests that wait for the window
	waiting            int             // requests that were offered, and have no response
	inFlight, atBroker int
	latencies          []time.Duration
}

func (p *producer) median() time.Duration {
	slices.Sort(p.latencies)
	return p.latencies[len(p.latencies)/2]
}

type request struct {
	from *producer
	due  time.Duration
}

type event struct {
	at time.Duration
	do func()
}

// model is a log directory with its producers, in virtual time.
type model struct {
	sync      time.Duration // how long a round takes, about
	delays    bool          // false: every round begins at once
	random    *rand.Rand
	now       time.Duration
	events    []event // earliest first
	timing    Rounds
	notBefore time.Time
	rounds    int
	queue     []request
	running   bool

	urgent, delayable bool // the queue has such a request
}

// run models three seconds. It returns the number of rounds, and copies of the producers with their results.
func run(seed uint64, sync time.Duration, delays bool, producers ...producer) (rounds int, results []producer) {
	m := &model{sync: sync, delays: delays, random: rand.New(rand.NewPCG(seed, 0))}
	results = slices.Clone(producers)
	for i := range results {
		p := &results[i]
		p.client.RoundTrip = p.roundTrip
		for range 5 { // a client begins with a burst, of what has piled up while it connected
			m.offer(p, 0)
		}
		if p.interval > 0 {
			m.schedule(p, p.interval*time.Duration(i+1)/time.Duration(len(results)))
		}
	}
	for len(m.events) > 0 && m.events[0].at < 3*time.Second {
		e := m.events[0]
		m.events, m.now = m.events[1:], e.at
		e.do()
	}
	return m.rounds, results
}

func (m *model) after(d time.Duration, do func()) {
	i, _ := slices.BinarySearchFunc(m.events, m.now+d+1, func(e event, at time.Duration) int { return cmp.Compare(e.at, at) })
	m.events = slices.Insert(m.events, i, event{m.now + d, do})
}

func (m *model) time() time.Time { return time.Unix(1, 0).Add(m.now) }

func (m *model) exponential(mean time.Duration) time.Duration {
	return time.Duration(m.random.ExpFloat64() * float64(mean))
}

func (m *model) schedule(p *producer, in time.Duration) {
	m.after(in, func() {
		m.offer(p, m.exponential(20*us))
		if p.poisson {
			m.schedule(p, m.exponential(p.interval))
		} else {
			m.schedule(p, p.interval)
		}
	})
}

// offer makes a request due.
func (m *model) offer(p *producer, in time.Duration) {
	p.waiting++
	m.after(in, func() {
		p.due = append(p.due, m.now)
		m.send(p)
	})
}

func (m *model) send(p *producer) {
	for i := 0; len(p.due) > 0 && p.inFlight < cmp.Or(p.window, 5); i++ {
		r := request{p, p.due[0]}
		p.due = p.due[1:]
		p.inFlight++
		m.after(p.roundTrip/2+time.Duration(i)*30*us, func() { m.arrive(r) })
	}
}

func (m *model) arrive(r request) {
	r.from.atBroker++
	delayable := r.from.client.Request(m.time(), r.from.atBroker) && m.delays
	m.queue, m.delayable, m.urgent = append(m.queue, r), m.delayable || delayable, m.urgent || !delayable
	m.commit()
}

// commit begins a round, if it is time for one.
func (m *model) commit() {
	if m.running || len(m.queue) == 0 {
		return
	}
	if delay := m.notBefore.Sub(m.time()); delay > 0 && !m.urgent {
		m.after(delay, m.commit)
		return
	}
	round := m.queue
	m.notBefore = m.timing.Began(m.time(), len(round), m.delayable)
	m.queue, m.urgent, m.delayable, m.running = nil, false, false, true
	m.rounds++
	took := m.sync + m.exponential(m.sync/8)
	if m.random.IntN(500) == 0 { // writeback is in the way
		took += m.exponential(2 * ms)
	}
	m.after(took, func() {
		for _, r := range round {
			r.from.atBroker--
			r.from.client.Responded(m.time())
			m.after(r.from.roundTrip/2, func() { m.answered(r) })
		}
		m.running = false
		m.commit()
	})
}

func (m *model) answered(r request) {
	p := r.from
	p.inFlight--
	p.latencies = append(p.latencies, m.now-r.due)
	m.send(p)
	p.waiting--
	switch {
	case p.interval > 0:
	case p.flush && p.waiting == 0:
		m.resume(p, 1+m.random.IntN(p.users))
	case !p.flush:
		m.resume(p, p.users-p.waiting)
	}
}

// resume lets so many users of a closed loop think, and then make a request.
func (m *model) resume(p *producer, users int) {
	think := p.think + m.exponential(p.jitter)
	for i := range users {
		m.offer(p, think+time.Duration(i)*30*us)
	}
}
