package jsonschema

import "slices"

// unevaluatedProperties and unevaluatedItems apply to what neither their own node nor its valid in-place
// subschemas have evaluated. Which subschemas are valid depends on the value. So a reader counts only those
// that are valid for every value of the writer, and a writer all those that may be valid.

// evaluators is a node with the in-place subschemas that count. The node comes first.
type evaluators []*node

// collect returns n and the subschemas that next leads to, directly or not.
func (c *comparer) collect(n *node, next func(*node) []*node) evaluators {
	nodes, seen := evaluators{n}, map[*node]bool{n: true}
	for i := 0; i < len(nodes); i++ {
		for _, sub := range next(nodes[i]) {
			if c.spend(4); sub != nil && !seen[sub] {
				seen[sub], nodes = true, append(nodes, sub)
			}
		}
	}
	return nodes
}

// certainEvaluators returns the evaluators of the reader.
func (p *pair) certainEvaluators() evaluators {
	return p.collect(p.r, func(n *node) []*node {
		valid := slices.Clone(n.conjuncts)
		for _, branch := range slices.Concat(n.anyOf, n.oneOf) {
			if p.among(p.w.parts, branch) || len(p.covers(branch, p.w, p.mode)) == 0 && !p.among(p.w.excluded, branch) {
				valid = append(valid, branch)
			}
		}
		for _, d := range n.dependents {
			if p.spend(len(p.w.parts) * cost(d.key)); p.w.types == objectType && p.w.requires(d.key) {
				valid = append(valid, d.schema)
			}
		}
		switch {
		case n.when == nil:
		case p.coversExactly(n.when, p.w, p.mode):
			valid = append(valid, n.when, n.then)
		case p.isEmpty(p.and(p.w, n.when), p.mode):
			valid = append(valid, n.orElse)
		}
		return valid
	})
}

// possibleEvaluators returns the evaluators of a part of w. For twin, see pair.twin.
func (c *comparer) possibleEvaluators(w *writer, part, twin *node) evaluators {
	if part == twin {
		return evaluators{part}
	}
	return c.collect(part, func(n *node) []*node {
		c.spend(len(w.parts) / 4)
		return slices.DeleteFunc(n.inPlace(), func(sub *node) bool {
			return c.among(w.excluded, sub) || sub == n.then && c.among(w.excluded, n.when) || sub == n.orElse && c.among(w.parts, n.when)
		})
	})
}

// twin returns a part of the writer with the same in-place subschemas as the reader, or nil. What the
// reader's subschemas have not evaluated, those of the twin have not evaluated either.
func (p *pair) twin() *node {
	r := p.r
	for _, n := range p.w.parts {
		if (n.unevaluatedProperties != nil || n.unevaluatedItems != nil) &&
			p.sameLists([]*node{n.ref, n.when, n.then, n.orElse}, []*node{r.ref, r.when, r.then, r.orElse}) &&
			p.sameLists(n.allOf, r.allOf) && p.sameLists(n.anyOf, r.anyOf) && p.sameLists(n.oneOf, r.oneOf) &&
			slices.EqualFunc(n.dependents, r.dependents, func(a, b entry) bool { return a.key == b.key && p.same(a.schema, b.schema) }) {
			return n
		}
	}
	return nil
}

// takeAllProperties reports whether nothing is left for the unevaluatedProperties of the first node.
func (e evaluators) takeAllProperties() bool {
	return slices.ContainsFunc(e[1:], func(n *node) bool { return n.additional != nil || n.unevaluatedProperties != nil })
}

// evaluate reports whether properties or patternProperties of e apply to a name.
func (c *comparer) evaluate(e evaluators, name string) answer {
	result := no
	for _, n := range e {
		if c.spend(cost(name)); n.properties[name] != nil {
			return yes
		}
		for _, pattern := range n.patterns {
			result = max(result, c.match(pattern.key, name))
		}
	}
	return result
}

// items returns the number of leading items that e evaluates.
func (e evaluators) items() int {
	count := len(e[0].prefix)
	for _, n := range e[1:] {
		if n.rest != nil || n.unevaluatedItems != nil {
			return unlimited
		}
		count = max(count, len(n.prefix))
	}
	return count
}
