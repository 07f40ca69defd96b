package jsonschema

import (
	"slices"

	"kserver/schema/format"
)

func (p *pair) checkConjuncts() {
	p.include(p.covers(p.r.ref, p.w, p.mode))
	for _, sub := range p.r.allOf {
		if p.done() {
			return
		}
		reasons := p.covers(sub, p.w, p.mode)
		if len(reasons) > 0 {
			p.refuse(p.allOfChange(), p.r.at(), "{reader} demands more in allOf at %s than {writer} guarantees", p.r.at())
			p.include(reasons)
		}
	}
}

func (p *pair) allOfChange() string {
	p.spend(len(p.w.parts))
	switch {
	case p.w.any(func(n *node) bool { return len(n.allOf) >= len(p.r.allOf) }):
		return "COMBINED_TYPE_SUBSCHEMAS_CHANGED"
	case p.w.any(func(n *node) bool { return len(n.allOf) == 0 && len(n.anyOf)+len(n.oneOf) > 0 }):
		return "COMBINED_TYPE_CHANGED"
	}
	return "PRODUCT_TYPE_EXTENDED"
}

func (p *pair) checkCombined() {
	p.checkBranches(choice{p.r, "anyOf"})
	p.checkBranches(choice{p.r, "oneOf"})
	p.checkNot()
}

// checkBranches looks for a branch of the reader for each type of the writer.
func (p *pair) checkBranches(ch choice) {
	branches := ch.branches()
	if len(branches) == 0 || p.w.any(func(n *node) bool { return p.sameLists(branches, choice{n, ch.keyword}.branches()) }) {
		return
	}
	for t := range p.w.types.kinds() {
		w := p.restrict(p.w, t)
		match, nearest := p.findBranch(branches, w)
		switch {
		case match < 0 && !p.coversValues(p.r, w) && !p.isEmpty(w, p.mode):
			path := p.r.at(ch.keyword)
			p.refuse(p.branchChange(ch), path, "no branch at %s in {reader} accepts every %s that {writer} allows", path, t)
			p.include(nearest)
		case match >= 0 && ch.keyword == "oneOf":
			p.checkOverlap(match, w)
		}
		if len(p.reasons) > 0 {
			return
		}
	}
}

// findBranch returns the index of a branch that covers w, or -1 and the reasons of the most likely branch.
func (p *pair) findBranch(branches []*node, w *writer) (match int, nearest []format.Reason) {
	if i := slices.IndexFunc(branches, func(branch *node) bool { return p.among(w.parts, branch) }); i >= 0 {
		return i, nil
	}
	for k := range branches {
		i := (w.branch + k) % len(branches)
		if branches[i].possible&w.types == 0 {
			continue
		}
		reasons := p.covers(branches[i], w, p.mode)
		if len(reasons) == 0 && (!p.waivedForAnother(branches[i], w) || p.coversExactly(branches[i], w, p.mode)) {
			return i, nil
		}
		if len(reasons) > 0 && (nearest == nil || len(reasons) < len(nearest)) {
			nearest = reasons
		}
	}
	return -1, nearest
}

// waivedForAnother reports whether a branch of the reader shares more properties with another branch of the
// writer than with w. With waivers, any object covers an unrelated one, which would hide a removed branch.
func (p *pair) waivedForAnother(branch *node, w *writer) bool {
	if p.mode != tolerant || len(p.waivers) == 0 || w.types != objectType {
		return false
	}
	names := p.namesOf(p.writerOf(branch))
	shared := func(w *writer) (count int) {
		for _, name := range names {
			if p.spend(1 + len(w.parts)*cost(name)); w.declares(name) {
				count++
			}
		}
		return count
	}
	own := shared(w)
	return w.any(func(n *node) bool {
		return slices.ContainsFunc(slices.Concat(n.anyOf, n.oneOf), func(other *node) bool {
			return !p.among(w.parts, other) && shared(p.writerOf(other)) > own
		})
	})
}

func (p *pair) branchChange(ch choice) string {
	count, sameKeyword := 0, false
	for _, n := range p.w.parts {
		count = max(count, len(n.anyOf), len(n.oneOf))
		sameKeyword = sameKeyword || len(choice{n, ch.keyword}.branches()) > 0
	}
	switch {
	case count == 0:
		return "TYPE_CHANGED"
	case !sameKeyword && ch.keyword == "oneOf":
		return "COMBINED_TYPE_CHANGED"
	case count > len(ch.branches()):
		return "SUM_TYPE_NARROWED"
	}
	return "COMBINED_TYPE_SUBSCHEMAS_CHANGED"
}

// checkOverlap checks that the values of w, which has one type, match no branch of oneOf but match.
func (p *pair) checkOverlap(match int, w *writer) {
	for i, other := range p.r.oneOf {
		if p.spend(1); i == match || other.possible&w.types == 0 || p.among(w.excluded, other) {
			continue
		}
		// Open objects overlap in theory, but their branches stand for different kinds of records.
		if p.mode == tolerant && w.types == objectType && !p.isAnyOfCase(w) && !p.coversExactly(other, w, p.mode) {
			continue
		}
		if !p.isEmpty(p.and(w, other), p.mode) && !p.coversValues(p.r, w) {
			errorType := "COMBINED_TYPE_SUBSCHEMAS_CHANGED"
			if p.isAnyOfCase(w) {
				errorType = "COMBINED_TYPE_CHANGED"
			}
			path := p.r.at("oneOf")
			p.refuse(errorType, path, "a value of {writer} may match both branches %d and %d at %s in {reader}, which oneOf forbids; "+
				"use anyOf, or make the branches exclude each other", min(i, match), max(i, match), path)
			return
		}
	}
}

// isAnyOfCase reports whether w has an anyOf, which allows overlaps on purpose, where the reader has a oneOf.
func (p *pair) isAnyOfCase(w *writer) bool {
	p.spend(len(w.parts) / 4)
	return w.any(func(n *node) bool { return len(n.anyOf) > 1 }) && !w.any(func(n *node) bool { return len(n.oneOf) > 0 })
}

func (p *pair) checkNot() {
	if not := p.r.not; not != nil && !p.among(p.w.excluded, not) && !p.isEmpty(p.and(p.w, not), p.mode) {
		p.refuse("NOT_TYPE_EXTENDED", not.path, "{reader} excludes values at %s that {writer} may allow", not.path)
	}
}

func (p *pair) checkCondition() {
	r := p.r
	unchanged := func(n *node) bool {
		return p.same(n.when, r.when) && p.same(n.then, r.then) && p.same(n.orElse, r.orElse)
	}
	if r.when == nil || p.done() || p.w.any(unchanged) {
		return
	}
	reasons := slices.Concat(p.covers(r.then, p.and(p.w, r.when), p.mode), p.covers(r.orElse, p.without(p.w, r.when), p.mode))
	if len(reasons) == 0 {
		return
	}
	errorType := "CONDITION_ADDED"
	if p.w.any(func(n *node) bool { return n.when != nil }) {
		errorType = "CONDITION_CHANGED"
	}
	p.refuse(errorType, r.when.path, "under the condition at %s, {reader} demands more than {writer} guarantees", r.when.path)
	p.include(reasons)
}
