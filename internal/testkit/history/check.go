package history

import (
	"fmt"
	"sort"
)

// maxFindings limits the findings of one kind that Check reports.
const maxFindings = 10

// checker holds the state of one call of Check.
type checker struct {
	h *History
	// writer maps a value to the transaction that wrote it, as an index into h.Txns.
	writer map[string]int
	// final maps a value to its position in the final log.
	final    map[string]Record
	visible  []bool // by transaction: whether its writes are in the final log
	findings []Finding
	kinds    map[string]int
}

// Check verifies a history. It returns the violations of the transactional guarantees, at most ten
// of each kind.
func (h *History) Check() []Finding {
	c := &checker{h: h, writer: map[string]int{}, final: map[string]Record{}, visible: make([]bool, len(h.Txns)), kinds: map[string]int{}}
	c.index()
	for i := range h.Txns {
		c.writes(i)
	}
	c.order()
	c.polls()
	c.consumed()
	c.cycles()
	return c.findings
}

func (c *checker) find(kind, format string, args ...any) {
	if c.kinds[kind]++; c.kinds[kind] <= maxFindings {
		c.findings = append(c.findings, Finding{kind, fmt.Sprintf(format, args...)})
	}
}

func (r Record) String() string {
	return fmt.Sprintf("%q at %s-%d, offset %d", r.Value, r.Partition.Topic, r.Partition.Index, r.Offset)
}

func (c *checker) index() {
	for i := range c.h.Txns {
		for _, w := range c.h.Txns[i].Writes {
			if _, twice := c.writer[w.Value]; twice {
				panic("history: value " + w.Value + " was written twice")
			}
			c.writer[w.Value] = i
		}
	}
	for _, records := range c.h.Final {
		for _, r := range records {
			if first, twice := c.final[r.Value]; twice {
				c.find("duplicate", "%v appears again at offset %d", first, r.Offset)
				continue
			}
			c.final[r.Value] = r
			if _, known := c.writer[r.Value]; !known {
				c.find("changed record", "%v was not written by any producer", r)
			}
		}
	}
}

// writes compares a transaction's writes with the final log.
func (c *checker) writes(i int) {
	t := &c.h.Txns[i]
	there := 0
	var missing Record
	for _, w := range t.Writes {
		r, ok := c.final[w.Value]
		switch {
		case !ok:
			missing = w
			continue
		case r.Partition != w.Partition || w.Offset >= 0 && r.Offset != w.Offset:
			c.find("changed record", "the log has %v, but the write was acknowledged as %v", r, w)
		}
		there++
	}
	c.visible[i] = there > 0 || len(t.Writes) == 0 && t.Outcome == Committed
	switch {
	case t.Outcome == Aborted && there > 0:
		c.find("aborted read", "%d records of a transaction that %s aborted are visible in the log", there, t.Producer)
	case t.Outcome == Committed && there < len(t.Writes):
		c.find("lost write", "%v, committed by %s", missing, t.Producer)
	case there > 0 && there < len(t.Writes):
		c.find("torn transaction", "only %d of %d records of %s are in the log; missing: %v", there, len(t.Writes), t.Producer, missing)
	}
}

// order checks that each producer's records are in the log in the order in which they were written.
func (c *checker) order() {
	type stream struct {
		producer string
		at       Partition
	}
	last := map[stream]Record{}
	for i := range c.h.Txns {
		for _, w := range c.h.Txns[i].Writes {
			r, ok := c.final[w.Value]
			if !ok {
				continue
			}
			s := stream{c.h.Txns[i].Producer, r.Partition}
			if before, any := last[s]; any && before.Offset > r.Offset {
				c.find("disorder", "%v was written by %s after %v", r, s.producer, before)
			}
			last[s] = r
		}
	}
}

// polls compares the records that consumers received with the final log.
func (c *checker) polls() {
	type position struct {
		reader string
		at     Partition
	}
	last := map[position]int64{}
	for i := range c.h.Polls {
		p := &c.h.Polls[i]
		for _, r := range p.Records {
			c.polled(p, r)
			at := position{p.Reader, r.Partition}
			if before, any := last[at]; any {
				c.step(p.Reader, before, r)
			}
			last[at] = r.Offset
		}
	}
}

// polled checks one record that a consumer received.
func (c *checker) polled(p *Poll, r Record) {
	if now, ok := c.final[r.Value]; !ok {
		if i, known := c.writer[r.Value]; !known {
			c.find("changed record", "%s got %v, which no producer wrote", p.Reader, r)
		} else if c.h.Txns[i].Outcome == Committed {
			c.find("lost write", "%s got %v, which is not in the final log", p.Reader, r)
		} else {
			c.find("aborted read", "%s got %v", p.Reader, r)
		}
	} else if now.Offset != r.Offset || now.Partition != r.Partition {
		c.find("changed record", "%s got %v, but the final log has %v", p.Reader, r, now)
	}
	if i, known := c.writer[r.Value]; known && c.h.Txns[i].CommitAsked > p.At {
		c.find("early read", "%s got %v before %s asked to commit it", p.Reader, r, c.h.Txns[i].Producer)
	}
}

// step checks that a reader neither skipped nor repeated records between two offsets.
func (c *checker) step(reader string, before int64, r Record) {
	if r.Offset <= before {
		c.find("repeated", "%s got %v after offset %d", reader, r, before)
		return
	}
	records := c.h.Final[r.Partition]
	next := sort.Search(len(records), func(i int) bool { return records[i].Offset > before })
	if next < len(records) && records[next].Offset < r.Offset {
		c.find("skipped", "%s went from offset %d to %v, past %v", reader, before, r, records[next])
	}
}

// consumed looks for records that were read by two committed transactions of a group, or by none.
func (c *checker) consumed() {
	type read struct{ group, value string }
	by := map[read]int{}
	for i := range c.h.Txns {
		t := &c.h.Txns[i]
		if t.Group == "" || !c.visible[i] {
			continue
		}
		for _, r := range t.Reads {
			key := read{t.Group, r.Value}
			if other, twice := by[key]; twice {
				c.find("read twice", "%v, by %s and %s of group %s", r, c.h.Txns[other].Producer, t.Producer, t.Group)
			}
			by[key] = i
		}
	}
	for group, topic := range c.h.Finished {
		for p, records := range c.h.Final {
			for _, r := range records {
				if _, ok := by[read{group, r.Value}]; !ok && p.Topic == topic {
					c.find("passed over", "%v, by group %s", r, group)
				}
			}
		}
	}
}

// cycles looks for transactions that depend on each other's writes (Tarjan's strongly connected components,
// without recursion: chains of transactions are long).
func (c *checker) cycles() {
	n := len(c.h.Txns)
	order, low := make([]int, n), make([]int, n) // order 0: not visited
	onStack := make([]bool, n)
	var stack, path []int
	next := make([]int, n) // the read to follow next
	count := 0
	for root := range n {
		if order[root] != 0 {
			continue
		}
		path = append(path[:0], root)
		for len(path) > 0 {
			i := path[len(path)-1]
			if order[i] == 0 {
				count++
				order[i], low[i] = count, count
				stack, onStack[i] = append(stack, i), true
			}
			if next[i] < len(c.h.Txns[i].Reads) {
				from, known := c.writer[c.h.Txns[i].Reads[next[i]].Value]
				next[i]++
				switch {
				case !known:
				case from == i:
					c.find("cycle", "a transaction of %s has read its own write", c.h.Txns[i].Producer)
				case order[from] == 0:
					path = append(path, from)
				case onStack[from]:
					low[i] = min(low[i], order[from])
				}
				continue
			}
			path = path[:len(path)-1]
			if len(path) > 0 {
				up := path[len(path)-1]
				low[up] = min(low[up], low[i])
			}
			if low[i] == order[i] {
				size := 0
				for member := -1; member != i; size++ {
					member = stack[len(stack)-1]
					stack, onStack[member] = stack[:len(stack)-1], false
				}
				if size > 1 {
					c.find("cycle", "%d transactions have read each other's writes in a cycle, including a transaction of %s", size, c.h.Txns[i].Producer)
				}
			}
		}
	}
}
