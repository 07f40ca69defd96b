package avro

import (
	"fmt"
	"slices"

	"kserver/schema/format"
)

const (
	// maxCheckSteps limits the work of a comparison. Looking at a type, field, symbol or alias is one
	// step. Remembering a pair costs more, which also limits the memory.
	maxCheckSteps = 20 << 20
	pairSteps     = 40
	// maxWalkDepth limits the recursion through named types, which can lead deeper than any one text.
	maxWalkDepth = 10 * format.MaxDependencies
)

// Check returns the reasons why s cannot read data that was written with writer, by the rules of
// "Schema Resolution" in Avro's specification. Unlike in Java, a value must also keep its meaning; see keepsMeaning.
func (s *Schema) Check(writer format.Schema, _ format.Policy) ([]format.Reason, error) {
	w, ok := writer.(*Schema)
	if !ok {
		return nil, fmt.Errorf("an Avro schema cannot be compared with a %T", writer)
	}
	e := explainer{resolver: resolver{verdicts: make(map[pair]bool), steps: maxCheckSteps}, explained: make(map[pair]bool)}
	e.explain(s.root, w.root)
	if e.steps < 0 {
		return nil, format.ErrTooComplex
	}
	return e.reasons, nil
}

type pair struct{ reader, writer *node }

// resolver decides whether one type can read another.
//
// A pair that is met again while it is being compared is assumed to be compatible, which ends the
// recursion. If it then proves incompatible, the positive verdicts since its start are forgotten, because
// they may rest on the assumption. A negative verdict never does.
type resolver struct {
	verdicts map[pair]bool
	positive []pair // the pairs that are or are assumed to be compatible, oldest first
	steps    int    // negative: the comparison was given up, and verdicts mean nothing
	depth    int
}

func (c *resolver) reads(r, w *node) bool {
	if c.steps--; c.steps < 0 {
		return false
	}
	if r.kind != "union" && w.kind != "union" {
		if !c.matches(r, w) || !keepsMeaning(r, w) {
			return false
		}
		if !r.named() && r.elements == nil {
			return true
		}
	}
	p := pair{r, w}
	if verdict, ok := c.verdicts[p]; ok {
		return verdict
	}
	if c.steps -= pairSteps; c.depth > maxWalkDepth {
		c.steps = -1
	}
	start := len(c.positive)
	c.verdicts[p], c.positive = true, append(c.positive, p)
	c.depth++
	verdict := c.readsContent(r, w)
	c.depth--
	if !verdict {
		for _, doubtful := range c.positive[start:] {
			delete(c.verdicts, doubtful)
		}
		c.verdicts[p], c.positive = false, c.positive[:start]
	}
	return verdict
}

// matches compares the kinds and names of two types that are no unions.
func (c *resolver) matches(r, w *node) bool {
	if r.kind != w.kind {
		return promotes(w.kind, r.kind)
	}
	if r.name.short == w.name.short {
		return true
	}
	c.steps -= len(r.aliases)
	// Java never matches an alias without a namespace if the reader has one.
	return slices.Contains(r.aliases, w.name) && (w.name.space != "" || r.name.space == "")
}

// promotes reports whether a primitive type can be read as another.
func promotes(from, to string) bool {
	switch from {
	case "int":
		return to == "long" || to == "float" || to == "double"
	case "long":
		return to == "float" || to == "double"
	case "float":
		return to == "double"
	}
	return from == "string" && to == "bytes" || from == "bytes" && to == "string"
}

// misreadingBranch returns the position of the branch of r that gets the values of w, if that changes their meaning, or else -1.
// A reader prefers the same type to one that only matches, and ignores logical types in that choice.
func (c *resolver) misreadingBranch(r, w *node) int {
	if w.kind == "record" { // it has no logical type, and a union may have thousands
		return -1
	}
	c.steps -= len(r.branches)
	i := slices.IndexFunc(r.branches, func(b *node) bool { return b.kind == w.kind && b.name == w.name })
	if i < 0 {
		i = slices.IndexFunc(r.branches, func(b *node) bool { return c.matches(b, w) })
	}
	if i < 0 || keepsMeaning(r.branches[i], w) {
		return -1
	}
	return i
}

func (c *resolver) readsContent(r, w *node) bool {
	switch {
	case w.kind == "union":
		return !slices.ContainsFunc(w.branches, func(b *node) bool { return !c.reads(r, b) })
	case r.kind == "union":
		readable := slices.ContainsFunc(r.branches, func(b *node) bool { return c.reads(b, w) })
		return readable && c.misreadingBranch(r, w) < 0
	case r.kind == "fixed":
		return r.size == w.size
	case r.kind == "enum":
		return len(c.missingSymbols(r, w)) == 0
	case r.elements != nil:
		return c.reads(c.elementsOf(r), c.elementsOf(w))
	}
	for _, f := range r.fields {
		sources := c.sources(f, w)
		if len(sources) > 1 || len(sources) == 0 && f.fallback == "" || len(sources) == 1 && !c.reads(c.typeOf(&f), c.typeOf(sources[0])) {
			return false
		}
	}
	return true
}

// missingSymbols returns the writer's symbols that the reader cannot read.
func (c *resolver) missingSymbols(r, w *node) (missing []string) {
	if r.fallback != nil && r.hasSymbol(*r.fallback) {
		return nil
	}
	for _, symbol := range w.symbols {
		if c.spend(symbol); !r.hasSymbol(symbol) {
			missing = append(missing, symbol)
		}
	}
	return missing
}

// sources returns the writer's fields that have the name or an alias of a reader's field.
func (c *resolver) sources(f field, w *node) (sources []*field) {
	for _, name := range append([]string{f.name}, f.aliases...) {
		c.spend(name)
		if i, ok := w.index[name]; ok {
			sources = append(sources, &w.fields[i])
		}
	}
	return sources
}

// spend counts the work of looking up a name.
func (c *resolver) spend(name string) { c.steps -= 2 + len(name)/64 }
