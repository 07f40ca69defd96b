package jsonschema

import "slices"

// propertyOf returns the values that the objects of w have for a name. For twin, see pair.twin.
func (c *comparer) propertyOf(w *writer, name string, twin *node) *writer {
	var schemas []*node
	for _, n := range w.parts {
		if c.accepts(n.propertyNames, name) == no || n.size.max == 0 {
			return c.restrict(c.writerOf(), 0)
		}
		schemas = append(schemas, n.properties[name])
		for _, pattern := range n.patterns {
			if c.match(pattern.key, name) == yes {
				schemas = append(schemas, pattern.schema)
			}
		}
		if schema, e := c.fallbackOf(w, n, twin); c.evaluate(e, name) == no {
			schemas = append(schemas, schema)
		}
	}
	return c.writerOf(schemas...)
}

// fallbackOf returns the schema that a part of w has for the properties that e does not apply to.
func (c *comparer) fallbackOf(w *writer, part, twin *node) (schema *node, e evaluators) {
	if part.unevaluatedProperties == nil {
		return part.additional, evaluators{part}
	}
	if e = c.possibleEvaluators(w, part, twin); e.takeAllProperties() {
		return nil, e
	}
	return part.unevaluatedProperties, e
}

// namesOf returns the names that w declares, in order.
func (c *comparer) namesOf(w *writer) (names []string) {
	for _, part := range w.parts {
		_, e := c.fallbackOf(w, part, nil)
		for _, n := range e {
			for _, name := range n.names {
				c.spend(4 * cost(name))
			}
			names = append(names, n.names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// undeclaredOf returns the values that the objects of w have for names outside namesOf. These names all
// match the pattern matched, unless it is empty, and none of the patterns for which missed is true.
func (c *comparer) undeclaredOf(w *writer, twin *node, matched string, missed func(pattern string) bool) *writer {
	var schemas []*node
	if matched != "" {
		schemas = c.samePattern(w, matched)
	}
	for _, part := range w.parts {
		if part.size.max == 0 || part.propertyNames.isFalse() {
			return c.restrict(c.writerOf(), 0)
		}
		fallback, e := c.fallbackOf(w, part, twin)
		alternatives := []*node{fallback}
		for _, n := range e {
			for _, pattern := range n.patterns {
				if c.spend(2 + (len(pattern.key)+len(matched))/4); missed(pattern.key) {
					continue
				}
				// A subschema evaluates a name only if it is valid, so its schema for the name holds.
				alternatives = append(alternatives, pattern.schema)
			}
		}
		schemas = append(schemas, c.either(alternatives))
	}
	return c.writerOf(schemas...)
}

// samePattern returns the schemas that the parts of w have for a pattern.
func (c *comparer) samePattern(w *writer, source string) (schemas []*node) {
	for _, n := range w.parts {
		c.spend((1 + len(n.patterns)/4) * cost(source))
		for _, pattern := range n.patterns {
			if pattern.key == source {
				schemas = append(schemas, pattern.schema)
			}
		}
	}
	return schemas
}

// closedNames returns all names that the objects of w can have, if they have only declared ones.
func (c *comparer) closedNames(w *writer) (names []string, closed bool) {
	if c.undeclaredOf(w, nil, "", func(string) bool { return false }).types != 0 {
		return nil, false
	}
	return slices.DeleteFunc(c.namesOf(w), func(name string) bool { return c.propertyOf(w, name, nil).types == 0 }), true
}

// propertyCount returns the possible sizes of the objects of w.
func (c *comparer) propertyCount(w *writer) span {
	count := w.span(func(n *node) span { return span{max(n.size.min, len(n.required)), n.size.max} })
	if names, closed := c.closedNames(w); closed {
		count.max = min(count.max, len(names))
	}
	return count
}
