package avro

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kserver/schema/format"
)

// maxListed limits the symbols that a reason lists.
const maxListed = 20

// explainer follows the incompatible pairs down to their causes. It explains each pair once, however
// often the types are used.
type explainer struct {
	resolver
	explained map[pair]bool
	path      []string // the JSON pointer into the reader's schema, with named types expanded
	reasons   []format.Reason
}

// explain adds the reasons for a pair that lies below the current path.
func (e *explainer) explain(r, w *node, below ...string) {
	if len(e.reasons) >= format.MaxReasons || e.explained[pair{r, w}] || e.reads(r, w) || e.steps < 0 {
		return
	}
	if r.named() && r.kind == w.kind {
		e.explained[pair{r, w}] = true
	}
	if len(e.path) > 3*maxWalkDepth {
		e.steps = -1
		return
	}
	e.path = append(e.path, below...)
	defer func() { e.path = e.path[:len(e.path)-len(below)] }()
	switch {
	case w.kind == "union":
		for _, branch := range w.branches {
			e.explain(r, branch)
		}
	case r.kind == "union":
		e.union(r, w)
	case e.matches(r, w) && !keepsMeaning(r, w):
		e.add(format.LogicalTypeMismatch, "logicalType", "%s in the %s schema would misread %s in the %s schema: add a new field instead, "+
			"or set the compatibility level of the subject to NONE", describeLogical(r), format.Reader, describeLogical(w), format.Writer)
	case r.kind != w.kind:
		e.add("TYPE_MISMATCH", "", "the type %s in the %s schema cannot read the type %s in the %s schema", r, format.Reader, w,
			format.Writer)
	case r.elements != nil:
		e.explain(e.elementsOf(r), e.elementsOf(w), elementsAttribute(r.kind))
	default:
		e.named(r, w)
	}
}

func describeLogical(n *node) string {
	switch m := n.meaning(); {
	case m.logical == "decimal":
		return fmt.Sprintf("a decimal with the precision %d and the scale %d", m.precision, m.scale)
	case m.logical != "":
		return "the logical type " + m.logical
	}
	return "the plain type " + n.String()
}

func (e *explainer) union(r, w *node) {
	if i := e.misreadingBranch(r, w); i >= 0 {
		e.explain(r.branches[i], w, strconv.Itoa(i))
		return
	}
	i := slices.IndexFunc(r.branches, func(b *node) bool { return b.kind == w.kind && e.matches(b, w) })
	if i < 0 {
		e.add("MISSING_UNION_BRANCH", "", "the union in the %s schema lacks the type %s, which the %s schema allows",
			format.Reader, w, format.Writer)
		return
	}
	e.add("MISSING_UNION_BRANCH", "", "the %s in a union of the %s schema cannot read the %s in the %s schema",
		r.branches[i], format.Reader, w, format.Writer)
	e.explain(r.branches[i], w, strconv.Itoa(i))
}

func (e *explainer) named(r, w *node) {
	if !e.matches(r, w) {
		e.add("NAME_MISMATCH", "name",
			"the %s in the %s schema is called %.200q in the %s schema: keep the name, or add the other as an alias",
			r, format.Reader, w.name, format.Writer)
	}
	switch r.kind {
	case "fixed":
		if r.size != w.size {
			e.add("FIXED_SIZE_MISMATCH", "size", "the %s has %d bytes in the %s schema and %d in the %s schema",
				r, r.size, format.Reader, w.size, format.Writer)
		}
	case "enum":
		if missing := e.missingSymbols(r, w); len(missing) > 0 {
			e.add("MISSING_ENUM_SYMBOLS", "symbols", "the %s in the %s schema has no default, and lacks these symbols of the %s schema: %s",
				r, format.Reader, format.Writer, list(missing))
		}
	case "record":
		for i, f := range r.fields {
			e.field(r, w, f, strconv.Itoa(i))
		}
	}
}

func (e *explainer) field(r, w *node, f field, position string) {
	switch sources := e.sources(f, w); {
	case len(sources) > 1:
		e.add("AMBIGUOUS_FIELD_ALIAS", "fields/"+position+"/aliases",
			"by its name and aliases, the field %.200q in the %s schema matches both %.200q and %.200q in the %s schema: remove an alias",
			f.name, format.Reader, sources[0].name, sources[1].name, format.Writer)
	case len(sources) == 1:
		first := len(e.reasons)
		e.explain(e.typeOf(&f), e.typeOf(sources[0]), "fields", position, "type")
		for i := first; i < len(e.reasons); i++ { // positions alone are hard to read: name the innermost field
			if reason := &e.reasons[i]; !strings.HasPrefix(reason.Text, "the field ") && !strings.HasPrefix(reason.Text, "in the field ") {
				reason.Text = fmt.Sprintf("in the field %.200q of the %s, %s", f.name, r, reason.Text)
			}
		}
	case f.fallback == "":
		e.add("READER_FIELD_MISSING_DEFAULT_VALUE", "fields/"+position,
			"the field %.200q of the %s has no default value in the %s schema, and is missing in the %s schema: a field needs a default "+
				"to be added or removed", f.name, r, format.Reader, format.Writer)
	}
}

// add adds a reason at an attribute below the current path.
func (e *explainer) add(kind, attribute, text string, args ...any) {
	if len(e.reasons) >= format.MaxReasons {
		return
	}
	path := e.path
	if attribute != "" {
		path = append(slices.Clip(path), attribute)
	}
	e.reasons = append(e.reasons, format.Reason{Type: kind, Path: "/" + strings.Join(path, "/"), Text: fmt.Sprintf(text, args...)})
}

func list(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxListed)] {
		quoted = append(quoted, fmt.Sprintf("%.200q", name))
	}
	if len(names) > maxListed {
		quoted = append(quoted, fmt.Sprintf("and %d more", len(names)-maxListed))
	}
	return strings.Join(quoted, ", ")
}
