package jsonschema

import (
	"slices"

	"kserver/schema/format"
)

const openContentAdvice = "{reader} declares the property %.80q at %s. In {writer} the object is open (it has no " +
	`"additionalProperties": false), so its records may have that property with any value. To add and remove optional properties, ` +
	`set "compatibilityPolicy": "LENIENT" in the subject's config, or close the object from the first version on`

func (p *pair) checkObject() {
	r := p.r
	if r.size != (span{0, unlimited}) {
		p.checkSpan("Properties", r.size, p.w.span(func(n *node) span { return n.size }), p.propertyCount(p.w))
	}
	p.checkRequired()
	p.checkProperties()
	p.checkPropertyNames()
}

func (p *pair) checkRequired() {
	for _, name := range p.r.required {
		if p.done() {
			return
		}
		if p.spend(len(p.w.parts) * cost(name)); p.w.requires(name) || p.mode == tolerant && p.r.properties[name].defaults() {
			continue
		}
		errorType, path := "REQUIRED_ATTRIBUTE_ADDED", p.r.at("required", name)
		if declared := p.r.properties[name]; declared != nil && !p.w.declares(name) {
			errorType, path = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", declared.path
			if p.propertyOf(p.w, name, nil).isUnconstrained() {
				errorType = "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
			}
		}
		p.refuse(errorType, path, "{reader} requires the property %.80q at %s, but {writer} does not; make it optional or give it a default",
			name, path)
	}
}

func (n *node) defaults() bool { return n != nil && (n.hasDefault || n.meaning.hasDefault) }

// fallback is the reader's schema for the properties that its evaluators do not apply to.
type fallback struct {
	schema     *node
	errorName  string
	evaluators evaluators
	twin       *node
}

func (p *pair) fallback() fallback {
	if p.r.unevaluatedProperties == nil {
		return fallback{p.r.additional, "ADDITIONAL_PROPERTIES", evaluators{p.r}, nil}
	}
	e := p.certainEvaluators()
	if e.takeAllProperties() {
		return fallback{}
	}
	return fallback{p.r.unevaluatedProperties, "UNEVALUATED_PROPERTIES", e, p.twin()}
}

// checkProperties checks each name that either schema declares, and then all other names.
func (p *pair) checkProperties() {
	for _, name := range p.r.names {
		if !p.done() {
			p.checkDeclared(name)
		}
	}
	if p.done() {
		return
	}
	f := p.fallback()
	if len(p.r.patterns) == 0 && f.schema.isTrue() {
		return
	}
	for _, name := range p.namesOf(p.w) {
		if !p.done() {
			p.checkWritersProperty(name, f)
		}
	}
	for _, pattern := range p.r.patterns {
		if !p.done() {
			p.checkPattern(pattern)
		}
	}
	if !f.schema.isTrue() {
		p.checkFallback(f)
	}
}

// checkDeclared checks a property that the reader declares.
func (p *pair) checkDeclared(name string) {
	declared, values := p.r.properties[name], p.propertyOf(p.w, name, nil)
	reasons := p.covers(declared, values, p.mode)
	switch {
	case len(reasons) == 0 || p.w.declares(name):
		p.include(reasons)
	case !values.isUnconstrained():
		p.refuse("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", declared.path,
			"the property at %s in {reader} does not accept all values that {writer} allows for an undeclared property of that name",
			declared.path)
		p.include(reasons)
	case p.declaredInSomeCase(name): // no policy may waive this before the cases are known
		p.include(reasons)
	case !p.r.requires(name) || p.w.requires(name):
		p.refuse("OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", declared.path, openContentAdvice, name, declared.path)
	case declared.defaults() && p.mode == tolerant:
		p.refuse("REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL", declared.path, openContentAdvice, name, declared.path)
	} // else checkRequired has refused it
}

// declaredInSomeCase reports whether a choice of the writer that is still open may declare a property.
func (p *pair) declaredInSomeCase(name string) bool {
	open := p.w.partial || len(p.choices(p.w)) > 0
	return open && p.w.any(func(part *node) bool { return p.evaluate(p.possibleEvaluators(p.w, part, nil), name) != no })
}

// checkWritersProperty checks a property that the writer declares against the reader's patterns and fallback.
func (p *pair) checkWritersProperty(name string, f fallback) {
	path := p.r.at("properties", name)
	notCovered := func(reasons []format.Reason) {
		if len(reasons) > 0 && p.r.properties[name] == nil {
			p.refuse("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path,
				"{writer} has a property at %s whose values {reader} does not accept for an undeclared property", path)
		}
		p.include(reasons)
	}
	for _, pattern := range p.r.patterns {
		if p.match(pattern.key, name) != no {
			notCovered(p.covers(pattern.schema, p.and(p.propertyOf(p.w, name, nil), p.samePattern(p.w, pattern.key)...), p.mode))
		}
	}
	if f.schema.isTrue() || p.evaluate(f.evaluators, name) == yes {
		return
	}
	if reasons := p.covers(f.schema, p.propertyOf(p.w, name, f.twin), p.mode); len(reasons) > 0 && f.schema.isFalse() {
		p.refuse("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", path, "{writer} has a property at %s that {reader} lacks, "+
			`and its object is closed; keep the property as an optional one, or set "compatibilityPolicy": "LENIENT"`, path)
	} else {
		notCovered(reasons)
	}
}

// checkPattern checks the names that match a pattern of the reader, and that the writer does not declare.
func (p *pair) checkPattern(pattern entry) {
	values := p.undeclaredOf(p.w, nil, pattern.key, func(other string) bool { return areDisjoint(pattern.key, other) })
	reasons := p.covers(pattern.schema, values, p.mode)
	if path := pattern.schema.path; len(reasons) > 0 && len(p.samePattern(p.w, pattern.key)) == 0 {
		p.refuse("PATTERN_PROPERTY_ADDED", path, "{reader} constrains the properties that match the pattern at %s, "+
			"for which {writer} allows other values", path)
	} else {
		p.include(reasons)
	}
}

// checkFallback checks the names that neither schema declares, and that match no pattern of the reader.
func (p *pair) checkFallback(f fallback) {
	patterns := map[string]bool{}
	for _, n := range f.evaluators {
		for _, pattern := range n.patterns {
			p.spend(2 * cost(pattern.key))
			patterns[pattern.key] = true
		}
	}
	values := p.undeclaredOf(p.w, f.twin, "", func(pattern string) bool { return patterns[pattern] })
	reasons := p.covers(f.schema, values, p.mode)
	switch path := f.schema.path; {
	case len(reasons) == 0:
	case f.schema.isFalse():
		p.refuse(f.errorName+"_REMOVED", path, "{reader} forbids undeclared properties at %s, but {writer} allows some", path)
	case values.isUnconstrained():
		p.refuse(f.errorName+"_NARROWED", path, "{reader} constrains undeclared properties at %s, but {writer} allows any value", path)
	default:
		p.include(reasons)
	}
}

func (p *pair) checkPropertyNames() {
	names := p.r.propertyNames
	if names.isTrue() || p.done() {
		return
	}
	known, closed := p.closedNames(p.w)
	if closed && !slices.ContainsFunc(known, func(name string) bool { return p.accepts(names, name) != yes }) {
		return
	}
	var schemas []*node
	for _, n := range p.w.parts {
		if n.propertyNames != nil {
			schemas = append(schemas, n.propertyNames)
		}
	}
	reasons := p.covers(names, p.restrict(p.writerOf(schemas...), stringType), p.mode)
	if len(reasons) > 0 && len(schemas) == 0 {
		p.refuse("PROPERTY_NAMES_ADDED", names.path, "{reader} constrains the names of properties at %s, but {writer} does not", names.path)
	} else {
		p.include(reasons)
	}
}

func (p *pair) checkDependents() {
	for _, d := range p.r.dependents {
		if p.done() || p.w.types&objectType == 0 {
			return
		}
		var writers *node
		for _, n := range p.w.parts {
			for _, other := range n.dependents {
				if p.spend(cost(d.key)); other.key == d.key && other.schema.isList == d.schema.isList {
					writers = other.schema
				}
			}
		}
		objects := p.and(p.w, p.having(d.key))
		if p.mode == tolerant && writers != nil && writers.possible != 0 && writers.possible&objectType == 0 {
			objects = p.writerOf(writers) // no object satisfies it, but Confluent compares it
		}
		reasons := p.covers(d.schema, objects, p.mode)
		if len(reasons) == 0 {
			continue
		}
		errorType := "DEPENDENCY_ARRAY_EXTENDED"
		switch {
		case !d.schema.isList && writers != nil:
			p.include(reasons)
			continue
		case !d.schema.isList:
			errorType = "DEPENDENCY_SCHEMA_ADDED"
		case writers == nil:
			errorType = "DEPENDENCY_ARRAY_ADDED"
		case slices.ContainsFunc(writers.required, func(name string) bool { return !d.schema.requires(name) }):
			errorType = "DEPENDENCY_ARRAY_CHANGED"
		}
		p.refuse(errorType, d.schema.path, "for an object with the property %.80q, {reader} demands more at %s than {writer} guarantees",
			d.key, d.schema.path)
	}
}
