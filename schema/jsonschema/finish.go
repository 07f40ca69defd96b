package jsonschema

import (
	"crypto/sha256"
	"fmt"
	"hash/maphash"
	"slices"
)

// hashLevels is the number of levels of subschemas that node.hash covers.
const hashLevels = 5

var hashSeed = maphash.MakeSeed()

// finish derives the fields of the nodes that depend on other nodes.
func finish(nodes []*node) error {
	done := make(map[*node]bool, len(nodes))
	for _, n := range nodes {
		if err := deriveTypes(n, done); err != nil {
			return err
		}
	}
	trueShape, _ := describe(newNode(""))
	for _, n := range nodes {
		n.shape, n.edges = describe(n)
	}
	// A $ref without other keywords means the same as its target.
	plain := newNode("")
	plain.ref = plain
	refShape, _ := describe(plain)
	targets := map[*node]*node{}
	var target func(*node) *node
	target = func(n *node) *node {
		if n.shape != refShape {
			return n
		}
		if targets[n] == nil {
			targets[n] = target(n.ref)
		}
		return targets[n]
	}
	for _, n := range nodes {
		n.meaning = target(n)
		n.acceptsAll = n.meaning.shape == trueShape
		n.hash = maphash.Comparable(hashSeed, n.meaning.shape)
	}
	next := make([]uint64, len(nodes))
	for range hashLevels {
		for i, n := range nodes {
			next[i] = n.hash
			for _, e := range n.meaning.edges {
				next[i] = maphash.Comparable(hashSeed, [2]uint64{next[i], e.hash})
			}
		}
		for i, n := range nodes {
			n.hash = next[i]
		}
	}
	return nil
}

// deriveTypes sets n.conjuncts and n.possible, and refuses a cycle that a validator would never leave.
func deriveTypes(n *node, done map[*node]bool) error {
	if finished, seen := done[n]; finished {
		return nil
	} else if seen {
		return fmt.Errorf("the schema at %s refers to itself without a property or an item in between", n.at())
	}
	done[n] = false
	if n.conjuncts = n.allOf; n.ref != nil {
		n.conjuncts = append([]*node{n.ref}, n.allOf...)
	}
	for _, sub := range n.inPlace() {
		if err := deriveTypes(sub, done); err != nil {
			return err
		}
	}
	done[n] = true

	n.possible = n.types
	if n.enum != nil {
		var types typeSet
		for _, v := range n.enum.values {
			types |= typeOf(v)
		}
		n.possible &= types
	}
	if n.multipleOf != nil && n.multipleOf.IsInt() {
		n.possible &^= fractionType
	}
	for _, sub := range n.conjuncts {
		n.possible &= sub.possible
	}
	for _, branches := range [][]*node{n.anyOf, n.oneOf} {
		if len(branches) > 0 {
			var types typeSet
			for _, branch := range branches {
				types |= branch.possible
			}
			n.possible &= types
		}
	}
	return nil
}

// describe returns the shape and the edges of n.
func describe(n *node) (shape [16]byte, edges []*node) {
	b := fmt.Appendf(nil, "%d %v %t %v %t %v %v %q %q %t %t", n.types, n.minimum.value, n.minimum.exclusive, n.maximum.value,
		n.maximum.exclusive, n.multipleOf, [...]span{n.length, n.items, n.size, n.matches}, n.pattern, n.required, n.unique,
		n.containsEvaluate)
	if n.format != "" {
		b = fmt.Appendf(b, " format %q %t", n.format, n.checkFormat != nil)
	}
	if n.enum != nil {
		b = fmt.Appendf(b, " enum %q", sortedKeys(n.enum.has))
	}
	add := func(kind byte, key string, sub *node) {
		if sub != nil {
			b, edges = appendString(append(b, kind), key), append(edges, sub)
		}
	}
	for i, sub := range []*node{
		n.ref, n.not, n.when, n.then, n.orElse, n.additional, n.unevaluatedProperties, n.propertyNames,
		n.rest, n.unevaluatedItems, n.contains, n.idleItems,
	} {
		add('a'+byte(i), "", sub)
	}
	for i, list := range [][]*node{n.allOf, n.anyOf, n.oneOf, n.prefix} {
		for _, sub := range list {
			add('A'+byte(i), "", sub)
		}
	}
	for _, name := range n.names {
		add('P', name, n.properties[name])
	}
	for i, list := range [][]entry{n.patterns, n.dependents} {
		for _, e := range list {
			add('Q'+byte(i), e.key, e.schema)
		}
	}
	digest := sha256.Sum256(b)
	return [16]byte(digest[:]), slices.Clip(edges)
}
