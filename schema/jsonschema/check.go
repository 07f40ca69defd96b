package jsonschema

import (
	"fmt"
	"slices"
	"strings"

	"kserver/schema/format"
)

// lenientWaivers are the reasons that the policy LENIENT ignores.
var lenientWaivers = []string{
	"ADDITIONAL_PROPERTIES_NARROWED", "ADDITIONAL_PROPERTIES_REMOVED",
	"UNEVALUATED_PROPERTIES_NARROWED", "UNEVALUATED_PROPERTIES_REMOVED",
	"OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
	"PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
}

func (s *schema) Check(writer format.Schema, policy format.Policy) ([]format.Reason, error) {
	w, ok := writer.(*schema)
	if !ok {
		return nil, fmt.Errorf("a JSON schema cannot be compared with a %T", writer)
	}
	if policy == format.Lenient {
		return s.check(w, tolerant, lenientWaivers)
	}
	return s.check(w, tolerant, nil)
}

func (s *schema) check(w *schema, m mode, waivers []string) (_ []format.Reason, err error) {
	if s.digest == w.digest {
		return nil, nil
	}
	defer catchTooComplex(&err)
	c := &comparer{
		job: newJob(maxSteps), waivers: waivers, verdicts: map[claim]*verdict{},
		writers: map[string]*writer{}, serials: map[*node]int{}, synthetic: map[string]*node{},
	}
	return c.covers(s.root, c.writerOf(w.root), m), nil
}

// comparer proves that a reader accepts all values of a writer. What it cannot prove is incompatible.
type comparer struct {
	*job
	waivers []string

	verdicts map[claim]*verdict
	// proven lists the claims that hold, in the order of their proofs.
	proven []claim

	// Equal writers are one pointer, and so are equal synthetic nodes. That makes the claims finite.
	writers   map[string]*writer
	synthetic map[string]*node
	serials   map[*node]int
}

// mode says how exact a proof must be. Under a negation, a tolerance would have the opposite effect, so
// each negation moves to the next mode. The last one ends the search, so that negations cannot form a cycle.
type mode uint8

const (
	tolerant mode = iota // with the exceptions in the package comment, and the policy's waivers
	exact
	lastMode = exact + 2
)

// claim is a statement that the comparer tries to prove.
type claim struct {
	kind         claimKind
	mode         mode
	reader, twin *node
	writer       *writer
}

type claimKind uint8

const (
	readerCovers     claimKind = iota // reader accepts all values of writer
	keywordsCover                     // the same without $ref, allOf, if and dependencies
	writerIsEmpty                     // writer has no values
	nodesMeanTheSame                  // reader and twin have the same keywords at all levels
)

type verdict struct {
	reasons []format.Reason
	// pending is set during the proof, and assumed if the proof has relied on the claim itself.
	pending, assumed bool
}

// prove returns the reasons against a claim, and runs proof at most once for a false one.
//
// A claim that comes up again within its own proof is assumed to hold. That is induction: it can only
// come up for a property or an item, which is a smaller value. If the claim then fails, all that was
// proven in the meantime is forgotten.
func (c *comparer) prove(cl claim, proof func() []format.Reason) []format.Reason {
	c.enter()
	defer c.leave()
	if v := c.verdicts[cl]; v != nil {
		v.assumed = v.assumed || v.pending
		return v.reasons
	}
	c.spend(15)
	v, before := &verdict{pending: true}, len(c.proven)
	c.verdicts[cl] = v
	v.reasons, v.pending = proof(), false
	if len(v.reasons) == 0 {
		c.proven = append(c.proven, cl)
	} else if v.assumed {
		for _, doubtful := range c.proven[before:] {
			delete(c.verdicts, doubtful)
		}
		c.proven = c.proven[:before]
	}
	return v.reasons
}

// unexplained is the verdict against a claim whose reasons nobody reads.
var unexplained = []format.Reason{{}}

// holds is prove without reasons.
func (c *comparer) holds(cl claim, proof func() bool) bool {
	return len(c.prove(cl, func() []format.Reason {
		if proof() {
			return nil
		}
		return unexplained
	})) == 0
}

// same reports whether two nodes have the same keywords at all levels, apart from annotations.
func (c *comparer) same(a, b *node) bool {
	if a == nil || b == nil {
		return a == b
	}
	a, b = a.meaning, b.meaning
	return a == b || a.hash == b.hash && a.shape == b.shape &&
		c.holds(claim{kind: nodesMeanTheSame, reader: a, twin: b}, func() bool { return c.sameLists(a.edges, b.edges) })
}

func (c *comparer) sameLists(a, b []*node) bool {
	c.spend(1 + min(len(a), len(b))/4)
	return slices.EqualFunc(a, b, c.same)
}

func (c *comparer) among(nodes []*node, n *node) bool {
	c.spend(1 + len(nodes)/16)
	return slices.ContainsFunc(nodes, func(other *node) bool { return other.hash == n.hash && c.same(other, n) })
}

// covers returns the reasons why r may reject a value of w.
func (c *comparer) covers(r *node, w *writer, m mode) []format.Reason {
	if r.isTrue() || w.types == 0 || c.among(w.parts, r) {
		return nil
	}
	r = r.meaning
	return c.prove(claim{kind: readerCovers, mode: m, reader: r, writer: w}, func() []format.Reason {
		if c.coversValues(r, w) {
			return nil
		}
		p := &pair{comparer: c, r: r, w: w, mode: m}
		p.include(c.coversKeywords(r, w, m))
		p.checkConjuncts()
		p.checkCondition()
		p.checkDependents()
		if len(p.reasons) > 0 && c.isEmpty(w, m) {
			return nil
		}
		return p.reasons
	})
}

// coversValues reports whether w has a known list of values, and r accepts each.
func (c *comparer) coversValues(r *node, w *writer) bool {
	values, finite := c.values(w)
	return finite && !slices.ContainsFunc(values, func(v any) bool { return c.accepts(r, v) != yes })
}

// coversKeywords is covers without the keywords that only lead to another call of covers for the same
// value. If what all values of w have in common is not enough, it looks at the cases of w one by one.
func (c *comparer) coversKeywords(r *node, w *writer, m mode) []format.Reason {
	return c.prove(claim{kind: keywordsCover, mode: m, reader: r, writer: w}, func() []format.Reason {
		p := &pair{comparer: c, r: r, w: w, mode: m}
		p.checkKeywords()
		choices := c.choices(w)
		switch {
		case len(p.reasons) == 0 || len(w.decided) > 0 && c.isEmpty(c.undivided(w, choices), m):
			return nil
		case len(choices) == 0:
			return p.reasons
		}
		inEachCase := func(ch choice, ignored []choice) []format.Reason {
			for one := range c.cases(w, ch, ignored) {
				if c.coversValues(r, one) {
					continue
				}
				if reasons := c.coversKeywords(r, one, m); len(reasons) > 0 {
					return reasons
				}
			}
			return nil
		}
		// The combinations of all choices are exponential, and one choice is usually enough.
		if len(choices) > 1 && len(w.decided) == 0 {
			for _, ch := range choices {
				if len(inEachCase(ch, choices)) == 0 {
					return nil
				}
			}
		}
		return inEachCase(choices[0], nil)
	})
}

// coversExactly is covers for a claim under a negation in a proof of mode m.
func (c *comparer) coversExactly(r *node, w *writer, m mode) bool {
	return m < lastMode && len(c.covers(r, w, m+1)) == 0
}

// pair applies the rules to one node of the reader, and collects the reasons.
type pair struct {
	*comparer
	r       *node
	w       *writer
	mode    mode
	reasons []format.Reason
}

func (p *pair) checkKeywords() {
	w := p.w
	p.spend(2 * len(w.parts))
	if p.r.connectBytes && p.mode == tolerant && w.any(func(n *node) bool { return n.connectBytes }) && p.r.types&w.types == 0 {
		return
	}
	p.checkType()
	p.checkEnum()
	for _, rules := range [...]struct {
		types typeSet
		check func()
	}{{numberType, p.checkNumber}, {stringType, p.checkString}, {arrayType, p.checkArray}, {objectType, p.checkObject}} {
		if types := rules.types & p.r.types & w.types; types != 0 && !p.done() {
			p.w = p.restrict(w, types)
			rules.check()
		}
	}
	if p.w = w; !p.done() {
		p.checkCombined()
	}
}

// done reports whether more reasons would be of no use.
func (p *pair) done() bool {
	return len(p.reasons) >= format.MaxReasons || p.mode != tolerant && len(p.reasons) > 0
}

var schemaNames = strings.NewReplacer("{reader}", "the "+format.Reader+" schema", "{writer}", "the "+format.Writer+" schema")

// refuse adds a reason, unless the policy waives it. In text, {reader} and {writer} stand for the schemas.
func (p *pair) refuse(errorType, path, text string, args ...any) {
	if p.mode != tolerant {
		p.reasons = unexplained
	} else if !p.done() && !slices.Contains(p.waivers, errorType) {
		p.spend(40 + len(path)/4)
		text = fmt.Sprintf(schemaNames.Replace(text), args...)
		p.include([]format.Reason{{Type: errorType, Path: path, Text: strings.ToUpper(text[:1]) + text[1:]}})
	}
}

func (p *pair) include(reasons []format.Reason) {
	for _, reason := range reasons {
		if p.spend(6 + len(p.reasons)/4); !p.done() && !slices.Contains(p.reasons, reason) {
			p.reasons = append(p.reasons, reason)
		}
	}
}
