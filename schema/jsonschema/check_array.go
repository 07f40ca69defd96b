package jsonschema

import (
	"slices"
	"strconv"
)

// itemOf returns the values that the arrays of w have at an index.
func (c *comparer) itemOf(w *writer, i int, twin *node) *writer {
	var schemas []*node
	for _, n := range w.parts {
		schemas = append(schemas, n.item(i))
		if n.unevaluatedItems != nil {
			e := c.possibleEvaluators(w, n, twin)
			if i >= e.items() && !slices.ContainsFunc(e, func(n *node) bool { return n.containsEvaluate }) {
				schemas = append(schemas, n.unevaluatedItems)
			}
		}
	}
	return c.writerOf(schemas...)
}

// tupleLength returns the index from which on w has the same values at each index.
func (c *comparer) tupleLength(w *writer) (length int) {
	for _, n := range w.parts {
		length = max(length, len(n.prefix))
		if n.unevaluatedItems != nil {
			for _, e := range c.possibleEvaluators(w, n, nil) {
				length = max(length, len(e.prefix))
			}
		}
	}
	return length
}

// itemCount returns the possible lengths of the arrays of w.
func (c *comparer) itemCount(w *writer) span {
	count := w.span(func(n *node) span { return span{max(n.items.min, n.matches.min), n.items.max} })
	for i := range c.tupleLength(w) + 1 {
		if i < count.max && c.itemOf(w, i, nil).types == 0 {
			count.max = i
		}
	}
	return count
}

func (p *pair) checkArray() {
	count := p.itemCount(p.w)
	p.checkSpan("Items", p.r.items, p.w.span(func(n *node) span { return n.items }), count)
	if p.r.unique && count.max > 1 && !p.w.any(func(n *node) bool { return n.unique }) {
		path := p.r.at("uniqueItems")
		p.refuse("UNIQUE_ITEMS_ADDED", path, "{reader} demands unique items at %s, but {writer} does not", path)
	}
	p.checkItems(count)
	p.checkContains(count)
	if p.r.idleItems != nil && p.mode == tolerant {
		items := p.itemOf(p.w, p.tupleLength(p.w), nil)
		for _, n := range p.w.parts {
			items = p.and(items, n.idleItems)
		}
		p.checkRest(p.r.idleItems, 0, false, items)
	}
}

func (p *pair) checkItems(count span) {
	r, tuple := p.r, p.tupleLength(p.w)
	for i := 0; i < min(len(r.prefix), count.max) && !p.done(); i++ {
		item := p.itemOf(p.w, i, nil)
		reasons := p.covers(r.prefix[i], item, p.mode)
		switch path := r.prefix[i].path; {
		case len(reasons) == 0 || i < tuple:
		case item.isUnconstrained():
			p.refuse("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", path, "{reader} constrains the item at %s, for which {writer} allows any value", path)
			continue
		default:
			p.refuse("ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path,
				"the item at %s in {reader} does not accept all additional items of {writer}", path)
		}
		p.include(reasons)
	}

	rest, from, twin := r.rest, len(r.prefix), (*node)(nil)
	if r.unevaluatedItems != nil {
		rest, from, twin = r.unevaluatedItems, p.certainEvaluators().items(), p.twin()
	}
	for i := from; rest != nil && i < count.max && i <= max(from, tuple) && !p.done(); i++ {
		p.checkRest(rest, i, i < tuple, p.itemOf(p.w, i, twin))
	}
}

// checkRest checks the writer's item at index i against the schema for the items after the reader's tuple.
func (p *pair) checkRest(rest *node, i int, inTuple bool, item *writer) {
	reasons := p.covers(rest, item, p.mode)
	if len(reasons) == 0 {
		return
	}
	name := "ADDITIONAL_ITEMS"
	if rest == p.r.unevaluatedItems {
		name = "UNEVALUATED_ITEMS"
	} else if rest == p.r.rest && len(p.r.prefix) == 0 { // a list, not a tuple
		name = ""
	}
	switch path := p.r.at(p.r.prefixKeyword, strconv.Itoa(i)); {
	case inTuple && rest.isFalse():
		p.refuse("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", path, "{reader} allows no item at %s, but {writer} has one", path)
	case inTuple:
		p.refuse("ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path,
			"{writer} has an item at %s that {reader} does not accept as an additional item", path)
		p.include(reasons)
	case name != "" && rest.isFalse():
		p.refuse(name+"_REMOVED", rest.path, "{reader} forbids more items at %s, but {writer} allows them", rest.path)
	case item.isUnconstrained():
		errorType := name + "_NARROWED"
		if name == "" {
			errorType = "SCHEMA_ADDED"
		}
		p.refuse(errorType, rest.path, "{reader} constrains the items at %s, for which {writer} allows any value", rest.path)
	default:
		p.include(reasons)
	}
}

func (p *pair) checkContains(count span) {
	r := p.r
	if r.contains == nil {
		return
	}
	// The writer's matches count toward the minimum if they match in the reader too, and limit the
	// reader's matches if it is the other way around.
	declared, effective, comparable := span{0, unlimited}, span{0, count.max}, false
	if count.min > 0 && len(p.covers(r.contains, p.itemOf(p.w, 0, nil), p.mode)) == 0 {
		effective.min = 1
	}
	for _, n := range p.w.parts {
		if n.contains == nil {
			continue
		}
		declared = declared.intersect(n.matches)
		wider := len(p.covers(r.contains, p.writerOf(n.contains), p.mode)) == 0
		narrower := p.coversExactly(n.contains, p.writerOf(r.contains), p.mode)
		if wider {
			effective.min = max(effective.min, n.matches.min)
		}
		if narrower {
			effective.max = min(effective.max, n.matches.max)
		}
		comparable = comparable || (wider || r.matches.min == 0) && (narrower || r.matches.max == unlimited)
	}
	switch path := r.contains.path; {
	case effective.intersect(r.matches) == effective:
	case comparable:
		p.checkSpan("Contains", r.matches, declared, effective)
	case p.w.any(func(n *node) bool { return n.contains != nil }):
		p.refuse("CONTAINS_CHANGED", path, "{reader} counts other items at %s than {writer} does", path)
	default:
		p.refuse("CONTAINS_ADDED", path, "{reader} counts the items that match the schema at %s, but {writer} does not", path)
	}
}
