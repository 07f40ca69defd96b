package jsonschema

import (
	"encoding/binary"
	"iter"
	"slices"
)

// writer is a set of values that a reader must accept: those of some types that satisfy all parts and
// none of excluded. Leaving out a fact only makes the set larger, so it never proves too much.
type writer struct {
	types typeSet
	// parts includes what $ref, allOf and dependent schemas add to its members.
	parts, excluded []*node
	// decided holds the choices of parts that are not to be divided into cases again. If partial is set,
	// some of them were ignored, so parts does not tell which case this is.
	decided []choice
	partial bool

	// branch is the index of the last branch that was chosen: a hint where to look in the reader.
	branch int
	// values caches the result of comparer.values.
	values         []any
	listed, finite bool
}

// choice is an anyOf, oneOf or if of a node.
type choice struct {
	node    *node
	keyword string
}

func (ch choice) branches() []*node {
	switch ch.keyword {
	case "anyOf":
		return ch.node.anyOf
	case "oneOf":
		return ch.node.oneOf
	}
	return nil
}

func (w *writer) any(test func(part *node) bool) bool { return slices.ContainsFunc(w.parts, test) }

func (w *writer) requires(name string) bool {
	return w.any(func(n *node) bool { return n.requires(name) })
}

func (w *writer) declares(name string) bool {
	return w.any(func(n *node) bool { return n.properties[name] != nil })
}

func (w *writer) isUnconstrained() bool { return w.types == anyType && len(w.parts) == 0 }

// span returns the intersection of a span of all parts.
func (w *writer) span(of func(*node) span) span {
	s := span{0, unlimited}
	for _, n := range w.parts {
		s = s.intersect(of(n))
	}
	return s
}

func (c *comparer) writerOf(nodes ...*node) *writer { return c.and(&writer{types: anyType}, nodes...) }

// restrict returns the values of w that have one of types.
func (c *comparer) restrict(w *writer, types typeSet) *writer {
	if w.types&types == w.types {
		return w
	}
	narrow := *w
	narrow.types &= types
	return c.and(&narrow)
}

// without returns the values of w that satisfy none of nodes.
func (c *comparer) without(w *writer, nodes ...*node) *writer {
	narrow := *w
	narrow.excluded = slices.Concat(w.excluded, nodes)
	return c.and(&narrow)
}

// and returns the values of w that satisfy nodes, too.
func (c *comparer) and(w *writer, nodes ...*node) *writer {
	next := &writer{types: w.types, parts: slices.Clone(w.parts), excluded: slices.Clone(w.excluded), decided: w.decided,
		partial: w.partial, branch: w.branch}
	has := map[*node]bool{}
	for _, n := range w.parts {
		has[n] = true
	}
	queue := slices.Clone(nodes)
	for {
		for i := 0; i < len(queue); i++ {
			if c.spend(2); queue[i].isTrue() || has[queue[i].meaning] {
				continue
			}
			n := queue[i].meaning
			has[n], next.parts, queue = true, append(next.parts, n), append(queue, n.conjuncts...)
			if next.types &= n.possible; n.not != nil {
				next.excluded = append(next.excluded, n.not)
			}
		}
		if queue = c.triggered(next, has); len(queue) == 0 {
			return c.intern(next)
		}
	}
}

// triggered returns the dependent schemas that apply to all values of w, and are not yet among its parts.
func (c *comparer) triggered(w *writer, has map[*node]bool) (nodes []*node) {
	if w.types != objectType {
		return nil
	}
	for _, n := range w.parts {
		for _, d := range n.dependents {
			if c.spend(len(w.parts) * cost(d.key)); !d.schema.isTrue() && !has[d.schema.meaning] && w.requires(d.key) {
				nodes = append(nodes, d.schema)
			}
		}
	}
	return nodes
}

// cost is the number of steps for comparing or hashing a name.
func cost(name string) int { return 1 + len(name)/(4*bytesPerStep) }

func (c *comparer) intern(w *writer) *writer {
	c.spend(20 + 4*len(w.parts) + 2*len(w.excluded) + 3*len(w.decided))
	key := []byte{byte(w.types), 0}
	if w.partial {
		key[1] = 1
	}
	key = c.appendSet(c.appendSet(key, w.parts), w.excluded)
	for _, ch := range w.decided {
		key = append(binary.AppendUvarint(key, uint64(c.serial(ch.node))), ch.keyword[0])
	}
	if known := c.writers[string(key)]; known != nil {
		return known
	}
	c.writers[string(key)] = w
	return w
}

func (c *comparer) appendSet(key []byte, nodes []*node) []byte {
	serials := make([]int, len(nodes))
	for i, n := range nodes {
		serials[i] = c.serial(n)
	}
	slices.Sort(serials)
	for _, serial := range slices.Compact(serials) {
		key = binary.AppendUvarint(key, uint64(serial))
	}
	return append(key, 0)
}

func (c *comparer) serial(n *node) int {
	if c.serials[n] == 0 {
		c.serials[n] = len(c.serials) + 1
	}
	return c.serials[n]
}

// either returns a node that accepts what any of nodes accepts.
func (c *comparer) either(nodes []*node) *node {
	c.spend(3 * len(nodes))
	if slices.ContainsFunc(nodes, (*node).isTrue) {
		return nil
	}
	if len(nodes) == 1 {
		return nodes[0]
	}
	return c.synthesize(string(c.appendSet([]byte("|"), nodes)), func(n *node) {
		n.anyOf, n.possible = nodes, 0
		for _, branch := range nodes {
			n.possible |= branch.possible
		}
	})
}

// having returns a node that accepts the objects with a property.
func (c *comparer) having(name string) *node {
	return c.synthesize("+"+name, func(n *node) { n.types, n.possible, n.required = objectType, objectType, []string{name} })
}

func (c *comparer) synthesize(key string, fill func(*node)) *node {
	if c.spend(cost(key)); c.synthetic[key] == nil {
		c.spend(100)
		n := newNode("")
		fill(n)
		n.shape, n.edges = describe(n)
		c.synthetic[key] = n
	}
	return c.synthetic[key]
}

// choices returns the choices of w that are not yet decided.
func (c *comparer) choices(w *writer) (open []choice) {
	for _, n := range w.parts {
		c.spend(1 + len(w.decided)/8)
		for _, ch := range [...]choice{{n, "oneOf"}, {n, "anyOf"}, {n, "if"}} {
			if (len(ch.branches()) > 0 || ch.keyword == "if" && n.when != nil) && !slices.Contains(w.decided, ch) {
				open = append(open, ch)
			}
		}
	}
	return open
}

// undivided returns w as a writer that will not be divided by the ignored choices.
func (c *comparer) undivided(w *writer, ignored []choice) *writer {
	if len(ignored) == 0 {
		return w
	}
	whole := *w
	whole.decided, whole.partial = slices.Concat(w.decided, ignored), true
	return c.and(&whole)
}

// cases divides w by a choice. The cases will not be divided by the ignored choices.
func (c *comparer) cases(w *writer, ch choice, ignored []choice) iter.Seq[*writer] {
	base := *w
	base.decided = slices.Concat(w.decided, ignored, []choice{ch})
	base.partial = w.partial || len(ignored) > 1
	return func(yield func(*writer) bool) {
		if n := ch.node; ch.keyword == "if" {
			_ = yield(c.and(&base, n.when, n.then)) && yield(c.and(c.without(&base, n.when), n.orElse))
			return
		}
		branches := ch.branches()
		for i, branch := range branches {
			one := base
			if one.branch = i; ch.keyword == "oneOf" {
				one.excluded = slices.Concat(w.excluded, branches[:i], branches[i+1:])
			}
			if !yield(c.and(&one, branch)) {
				return
			}
		}
	}
}

// values returns a list that includes all values of w, if its types or an enum make them finite.
func (c *comparer) values(w *writer) (_ []any, finite bool) {
	if w.listed {
		return w.values, w.finite
	}
	candidates := []any{nil, false, true}
	w.listed, w.finite = true, w.types&^(nullType|booleanType) == 0
	for _, n := range w.parts {
		if n.enum != nil && (!w.finite || len(n.enum.values) < len(candidates)) {
			candidates, w.finite = n.enum.values, true
		}
	}
	if !w.finite {
		return nil, false
	}
	for _, v := range candidates {
		if c.spend(2); typeOf(v)&w.types != 0 && !w.any(func(n *node) bool { return c.accepts(n, v) == no }) &&
			!slices.ContainsFunc(w.excluded, func(n *node) bool { return c.accepts(n, v) == yes }) {
			w.values = append(w.values, v)
		}
	}
	return w.values, true
}

// kinds yields the types in s one by one.
func (s typeSet) kinds() iter.Seq[typeSet] {
	return func(yield func(typeSet) bool) {
		for t := nullType; t <= objectType; t <<= 1 {
			if s&t != 0 && !yield(t) {
				return
			}
		}
	}
}

// isEmpty reports whether w provably has no values.
func (c *comparer) isEmpty(w *writer, m mode) bool {
	if w.types == 0 || w.isUnconstrained() && len(w.excluded) == 0 {
		return w.types == 0
	}
	return c.holds(claim{kind: writerIsEmpty, mode: m, writer: w}, func() bool {
		if values, finite := c.values(w); finite {
			return len(values) == 0
		}
		if w.types&(w.types-1) == 0 {
			return c.contradicts(w, m) || c.isExcluded(w, m) || c.hasNoCase(w, m)
		}
		for t := range w.types.kinds() {
			if !c.isEmpty(c.restrict(w, t), m) {
				return false
			}
		}
		return true
	})
}

// contradicts reports whether the keywords of w, which has one type, contradict each other.
func (c *comparer) contradicts(w *writer, m mode) bool {
	var counts span
	switch w.types {
	case integerType, fractionType:
		return c.hasNoNumber(w)
	case stringType:
		counts = w.span(func(n *node) span { return n.length })
	case arrayType:
		if counts = c.itemCount(w); counts.min > 0 && c.isEmpty(c.itemOf(w, 0, nil), m) {
			return true
		}
	case objectType:
		counts = c.propertyCount(w)
		for _, n := range w.parts {
			if slices.ContainsFunc(n.required, func(name string) bool { return c.isEmpty(c.propertyOf(w, name, nil), m) }) {
				return true
			}
		}
	}
	return counts.min > counts.max
}

// isExcluded reports whether all values of the parts of w satisfy a schema that w excludes.
func (c *comparer) isExcluded(w *writer, m mode) bool {
	if len(w.excluded) == 0 {
		return false
	}
	parts := c.intern(&writer{types: w.types, parts: w.parts, decided: w.decided, partial: w.partial})
	c.spend(len(w.excluded))
	return slices.ContainsFunc(w.excluded, func(n *node) bool { return n.possible&w.types != 0 && c.coversExactly(n, parts, m) })
}

// hasNoCase reports whether all cases of some choice of w are empty.
func (c *comparer) hasNoCase(w *writer, m mode) bool {
	choices := c.choices(w)
	return slices.ContainsFunc(choices, func(ch choice) bool {
		for one := range c.cases(w, ch, choices) {
			if !c.isEmpty(one, m) {
				return false
			}
		}
		return true
	})
}
