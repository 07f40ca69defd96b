package catalog

import (
	"iter"
	"slices"
	"sort"
	"strings"
)

const maxNodeItems = 32

// owner identifies the catalog that may change a node in place. Any other copies the node first.
type owner struct{ _ byte }

// tree is a sorted set: a copy-on-write B+ tree. The zero value is empty. The order is the caller's: each method
// takes a function that says whether an item is before (<0), among (0) or after (>0) the items that are meant.
type tree[T any] struct {
	root *node[T]
	len  int
}

// node is never empty. Nodes are not merged: deletes are rare.
type node[T any] struct {
	owner    *owner
	items    []T        // in an inner node, the last item below each child
	children []*node[T] // nil in a leaf
}

// first returns the first item that is meant, or the zero value.
func (t *tree[T]) first(where func(T) int) (item T) {
	for n := t.root; n != nil; {
		i := n.search(where)
		switch {
		case i == len(n.items):
			return item
		case n.children != nil:
			n = n.children[i]
		case where(n.items[i]) == 0:
			return n.items[i]
		default:
			return item
		}
	}
	return item
}

func (t *tree[T]) all(where func(T) int) iter.Seq[T] {
	return func(yield func(T) bool) { _ = t.root == nil || t.root.ascend(where, yield) }
}

func (t *tree[T]) backward(where func(T) int) iter.Seq[T] {
	return func(yield func(T) bool) { _ = t.root == nil || t.root.descend(where, yield) }
}

// put adds an item, or replaces the one that is meant.
func (t *tree[T]) put(o *owner, item T, where func(T) int) {
	if t.root == nil {
		t.root = &node[T]{owner: o}
	}
	t.root = t.root.ownedBy(o)
	if t.root.put(item, where) {
		t.len++
	}
	if len(t.root.items) > maxNodeItems {
		t.root = &node[T]{owner: o, items: []T{t.root.last()}, children: []*node[T]{t.root}}
		t.root.split(0)
	}
}

// delete removes the first item that is meant, if there is one.
func (t *tree[T]) delete(o *owner, where func(T) int) {
	if t.root == nil {
		return
	}
	t.root = t.root.ownedBy(o)
	if t.root.delete(where) {
		t.len--
	}
	if t.len == 0 {
		t.root = nil
	}
}

func (n *node[T]) last() T { return n.items[len(n.items)-1] }

func (n *node[T]) search(where func(T) int) int {
	return sort.Search(len(n.items), func(i int) bool { return where(n.items[i]) >= 0 })
}

func (n *node[T]) ownedBy(o *owner) *node[T] {
	if n.owner == o {
		return n
	}
	return &node[T]{o, slices.Clone(n.items), slices.Clone(n.children)}
}

func (n *node[T]) ascend(where func(T) int, yield func(T) bool) (more bool) {
	for i := n.search(where); i < len(n.items); i++ {
		if n.children != nil {
			more = n.children[i].ascend(where, yield)
		} else {
			more = where(n.items[i]) == 0 && yield(n.items[i])
		}
		if !more {
			return false
		}
	}
	return true
}

func (n *node[T]) descend(where func(T) int, yield func(T) bool) (more bool) {
	after := sort.Search(len(n.items), func(i int) bool { return where(n.items[i]) > 0 })
	if n.children != nil && after < len(n.items) {
		after++ // the child ends after the items that are meant, but may start with some
	}
	for i := after - 1; i >= 0; i-- {
		if n.children != nil {
			more = n.children[i].descend(where, yield)
		} else {
			more = where(n.items[i]) == 0 && yield(n.items[i])
		}
		if !more {
			return false
		}
	}
	return true
}

func (n *node[T]) put(item T, where func(T) int) (added bool) {
	i := n.search(where)
	if n.children == nil {
		if i < len(n.items) && where(n.items[i]) == 0 {
			n.items[i] = item
			return false
		}
		n.items = slices.Insert(n.items, i, item)
		return true
	}
	i = min(i, len(n.items)-1)
	child := n.children[i].ownedBy(n.owner)
	added = child.put(item, where)
	n.children[i], n.items[i] = child, child.last()
	if len(child.items) > maxNodeItems {
		n.split(i)
	}
	return added
}

// split replaces a child with its two halves.
func (n *node[T]) split(i int) {
	child, half := n.children[i], len(n.children[i].items)/2
	left := &node[T]{owner: n.owner, items: slices.Clone(child.items[:half])}
	right := &node[T]{owner: n.owner, items: slices.Clone(child.items[half:])}
	if child.children != nil {
		left.children, right.children = slices.Clone(child.children[:half]), slices.Clone(child.children[half:])
	}
	n.children = slices.Replace(n.children, i, i+1, left, right)
	n.items = slices.Insert(n.items, i, left.last())
}

func (n *node[T]) delete(where func(T) int) (deleted bool) {
	i := n.search(where)
	switch {
	case i == len(n.items) || n.children == nil && where(n.items[i]) != 0:
		return false
	case n.children != nil:
		child := n.children[i].ownedBy(n.owner)
		deleted = child.delete(where)
		if len(child.items) > 0 {
			n.children[i], n.items[i] = child, child.last()
			return deleted
		}
		n.children = slices.Delete(n.children, i, i+1)
	}
	n.items = slices.Delete(n.items, i, i+1)
	return true
}

// table is a copy-on-write map, sorted by key.
type table[V any] struct {
	rows  tree[*row[V]]
	bytes int64 // of the rows and their keys, without what the values refer to
}

type row[V any] struct {
	key   string
	value V
}

func rowOf[V any](key string) func(*row[V]) int {
	return func(r *row[V]) int { return strings.Compare(r.key, key) }
}

func rowsWithPrefix[V any](prefix string) func(*row[V]) int {
	return func(r *row[V]) int { return comparePrefix(r.key, prefix) }
}

func comparePrefix(s, prefix string) int {
	return strings.Compare(s[:min(len(s), len(prefix))], prefix)
}

func (t *table[V]) get(key string) (value V, ok bool) {
	if r := t.rows.first(rowOf[V](key)); r != nil {
		return r.value, true
	}
	return value, false
}

func (t *table[V]) has(key string) bool { return t.rows.first(rowOf[V](key)) != nil }

func (t *table[V]) set(o *owner, key string, value V) {
	if old := t.rows.first(rowOf[V](key)); old != nil {
		key = old.key
	} else {
		key = strings.Clone(key) // it may be a part of a longer string
		t.bytes += int64(itemBytes + len(key))
	}
	t.rows.put(o, &row[V]{key, value}, rowOf[V](key))
}

func (t *table[V]) delete(o *owner, key string) {
	if t.has(key) {
		t.bytes -= int64(itemBytes + len(key))
		t.rows.delete(o, rowOf[V](key))
	}
}

func (t *table[V]) all() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		for r := range t.rows.all(func(*row[V]) int { return 0 }) {
			if !yield(r.key, r.value) {
				return
			}
		}
	}
}
