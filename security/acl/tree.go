package acl

import (
	"slices"
	"strings"
)

// tree is an immutable radix tree with byte-string keys. The zero value is empty. A change returns a
// new tree that shares all nodes with the old tree, except those on the path to the key.
type tree[T any] struct{ root *node[T] }

// node is one node of a tree. No two of its edges begin with the same byte. A node without a value
// has at least two edges, unless it is the root.
type node[T any] struct {
	label string // the part of the key that follows the parent's key
	edges []*node[T]
	full  bool // value is set
	value T
}

// edge returns the position of the edge that begins with b, or where it would be.
func (n *node[T]) edge(b byte) (at int, ok bool) {
	low, high := 0, len(n.edges)
	for low < high {
		middle := int(uint(low+high) >> 1)
		switch first := n.edges[middle].label[0]; {
		case first == b:
			return middle, true
		case first < b:
			low = middle + 1
		default:
			high = middle
		}
	}
	return low, false
}

// visitPrefixes calls visit with the length and value of each stored key that is a prefix of key, shortest
// first. It stops when visit returns false.
func (t tree[T]) visitPrefixes(key []byte, visit func(length int, value *T) bool) {
	done := 0
	for n := t.root; n != nil; {
		if n.full && !visit(done, &n.value) || done == len(key) {
			return
		}
		at, ok := n.edge(key[done])
		if !ok {
			return
		}
		n = n.edges[at]
		if len(key)-done < len(n.label) || string(key[done:done+len(n.label)]) != n.label {
			return
		}
		done += len(n.label)
	}
}

// get returns the value of a key, the zero value if there is none.
func (t tree[T]) get(key []byte) (value T, ok bool) {
	t.visitPrefixes(key, func(length int, v *T) bool {
		if length == len(key) {
			value, ok = *v, true
		}
		return true
	})
	return value, ok
}

// under calls visit, in key order, with the suffix and value of each key that starts with prefix. It
// stops when visit returns false.
func (t tree[T]) under(prefix string, visit func(rest string, value *T) bool) {
	n := t.root
	for n != nil && prefix != "" {
		at, ok := n.edge(prefix[0])
		if !ok {
			return
		}
		n = n.edges[at]
		rest, ok := strings.CutPrefix(prefix, n.label)
		if !ok {
			if !strings.HasPrefix(n.label, prefix) {
				return
			}
			n.each(n.label[len(prefix):], visit)
			return
		}
		prefix = rest
	}
	if n != nil {
		n.each("", visit)
	}
}

// each calls visit for every key in the subtree of n; key is the key of n.
func (n *node[T]) each(key string, visit func(string, *T) bool) bool {
	if n.full && !visit(key, &n.value) {
		return false
	}
	for _, e := range n.edges {
		if !e.each(key+e.label, visit) {
			return false
		}
	}
	return true
}

// values iterates over all values, without building their keys.
func (t tree[T]) values(yield func(*T) bool) {
	if t.root != nil {
		t.root.values(yield)
	}
}

func (n *node[T]) values(yield func(*T) bool) bool {
	if n.full && !yield(&n.value) {
		return false
	}
	for _, e := range n.edges {
		if !e.values(yield) {
			return false
		}
	}
	return true
}

// empty reports whether the tree has no key.
func (t tree[T]) empty() bool { return t.root == nil || !t.root.full && len(t.root.edges) == 0 }

// with returns a tree with a new value for key. change receives the old value, or the zero value if
// there is none. If it returns keep false, the key is removed.
func (t tree[T]) with(key string, change func(T) (value T, keep bool)) tree[T] {
	root := t.root
	if root == nil {
		root = &node[T]{}
	}
	return tree[T]{root.with(key, change)}
}

func (n *node[T]) with(key string, change func(T) (T, bool)) *node[T] {
	c := *n
	if key == "" {
		var none T
		if c.value, c.full = change(c.value); !c.full {
			c.value = none
		}
		return &c
	}
	at, ok := c.edge(key[0])
	if !ok {
		leaf := (&node[T]{label: key}).with("", change)
		if leaf.full {
			c.edges = slices.Insert(slices.Clone(c.edges), at, leaf)
		}
		return &c
	}
	e := c.edges[at]
	if common := commonPrefixLen(e.label, key); common < len(e.label) {
		lower := *e
		lower.label = e.label[common:]
		e = &node[T]{label: e.label[:common], edges: []*node[T]{&lower}}
	}
	e = e.with(key[len(e.label):], change)
	c.edges = slices.Clone(c.edges)
	switch {
	case e.full || len(e.edges) > 1:
		c.edges[at] = e
	case len(e.edges) == 1:
		only := *e.edges[0]
		only.label = e.label + only.label
		c.edges[at] = &only
	default:
		c.edges = slices.Delete(c.edges, at, at+1)
	}
	return &c
}

// commonPrefixLen returns the length of the common prefix of a and b.
func commonPrefixLen(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}
