package acl

import (
	"slices"
	"strings"
)

// tree is an immutable map whose keys are strings of bytes: a radix tree. The zero value is empty. A change returns a new
// tree, which shares all nodes with the old one but those on the way to the key.
type tree[T any] struct{ root *node[T] }

// node is one node of a tree. No two edges begin with the same byte, and a node without value has at least two of them,
// unless it is the root.
type node[T any] struct {
	label string // what the key has more than that of the node above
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

// along calls visit with the value of each key that key begins with, the shortest first, and with the length of that key.
// false from visit ends it.
func (t tree[T]) along(key []byte, visit func(length int, value *T) bool) {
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
	t.along(key, func(length int, v *T) bool {
		if length == len(key) {
			value, ok = *v, true
		}
		return true
	})
	return value, ok
}

// under calls visit with all keys that begin with prefix, in order, without the prefix, and their values. false from visit
// ends it.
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

// each is under, of a whole node whose key is given.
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

// with returns the tree with another value for the key. change gets the one before, the zero value if there was none;
// keep false takes the key out.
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
	if common := sameBytes(e.label, key); common < len(e.label) {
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

// sameBytes is how many bytes two strings have in common at their beginning.
func sameBytes(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}
