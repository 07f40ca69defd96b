package registry

import (
	"cmp"
	"encoding/json"
	"iter"
	"reflect"
	"slices"

	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/protobuf"
)

// The values of the parameter format. Each applies to one schema type, and leaves the others as they are.
const (
	serialized = "serialized"
	resolved   = "resolved"
)

// schemaBody is a schema in a response.
type schemaBody struct {
	Subject    string             `json:"subject,omitempty"`
	Version    int32              `json:"version,omitempty"`
	ID         int32              `json:"id"`
	GUID       string             `json:"guid,omitempty"`
	Type       schema.Type        `json:"schemaType,omitempty"` // omitted for Avro
	References []schema.Reference `json:"references,omitempty"`
	Metadata   json.RawMessage    `json:"metadata,omitempty"`
	RuleSet    json.RawMessage    `json:"ruleSet,omitempty"`
	Schema     string             `json:"schema"`
	Deleted    bool               `json:"deleted,omitempty"`
	MaxID      int32              `json:"maxId,omitempty"`
}

type subjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// body returns a version with its stored text.
func (r *request) body(v catalog.Version) *schemaBody {
	b := &schemaBody{
		Subject: v.Subject, Version: v.Version, ID: v.ID, GUID: v.GUID, References: v.References,
		Metadata: v.Metadata(), RuleSet: v.RuleSet(), Schema: v.Text, Deleted: v.Deleted,
	}
	if v.Type != schema.Avro {
		b.Type = v.Type
	}
	if v.Type == schema.Protobuf {
		b.Schema = protobuf.ForJava(v.Text)
	}
	if r.flags.qualifyReferences {
		b.References = r.qualifiedReferences(v)
	}
	return b
}

// qualifiedReferences returns references that the client can request as they are, whatever the context of its URL.
func (r *request) qualifiedReferences(v catalog.Version) []schema.Reference {
	references := slices.Clone(v.References)
	for i, reference := range references {
		subject := catalog.ReferencedSubject(v.Subject, reference)
		if r.inContext(subject) != subject {
			subject = ":.:" + subject
		}
		references[i].Subject = subject
	}
	return references
}

// formatted returns a version with its text in the requested format.
func (r *request) formatted(c *catalog.Catalog, v catalog.Version) (*schemaBody, error) {
	b := r.body(v)
	found, _ := catalog.Split(v.Subject)
	if requested, _ := catalog.Split(r.named); found != requested {
		b.References = r.qualifiedReferences(v)
	}
	if r.format == resolved && v.Type == schema.Avro {
		if err := r.requireReferences(c, v.Subject, v.References); err != nil {
			return nil, err
		}
	} else if r.format != serialized || v.Type != schema.Protobuf {
		return b, nil
	}
	parsed, err := c.Parse(v)
	if err != nil {
		return nil, err
	}
	switch parsed := parsed.(type) {
	case interface{ Resolved() (string, error) }:
		b.Schema, err = parsed.Resolved()
	case interface{ Serialized() string }:
		b.Schema = parsed.Serialized()
	default:
		return nil, refusal(catalog.InvalidSchema, "The format %s is not supported.", r.format)
	}
	if err != nil {
		return nil, refusal(catalog.InvalidSchema, "The schema has no %s form: %v", r.format, err)
	}
	return b, nil
}

// byID returns a visible version that has the id in the path.
func (r *request) byID(c *catalog.Catalog) (*schemaBody, error) {
	id, err := r.id()
	if err != nil {
		return nil, err
	}
	subject := c.SubjectOfID(id, r.subject, r.searches)
	v, err := c.ByID(id, subject)
	if err != nil {
		return nil, err
	}
	if !r.visible(v.Subject) {
		uses, _ := c.UsesOfID(id, subject, catalog.WithDeleted) // it fails only if ByID does
		return r.anyVisible(c, uses)
	}
	return r.formatted(c, v)
}

// anyVisible returns the first visible version among the uses of a schema.
func (r *request) anyVisible(c *catalog.Catalog, uses iter.Seq[catalog.Use]) (*schemaBody, error) {
	use, err := r.firstVisible(uses)
	if err != nil {
		return nil, err
	}
	v, err := c.Version(use.Subject, use.Version, catalog.WithDeleted)
	if err != nil {
		return nil, err
	}
	return r.formatted(c, v)
}

func getByID(r *request, c *catalog.Catalog) (any, error) {
	b, err := r.byID(c)
	if err == nil && r.flags.fetchMaxID {
		b.MaxID = c.MaxID(b.Subject)
	}
	return b, err
}

func getTextByID(r *request, c *catalog.Catalog) (any, error) { return textOf(r.byID(c)) }

func textOf(b *schemaBody, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return text(b.Schema), nil
}

func getByGUID(r *request, c *catalog.Catalog) (any, error) {
	v, err := c.ByGUID(r.argument, r.context)
	if err != nil {
		return nil, err
	}
	if !r.visible(v.Subject) {
		uses, _ := c.UsesOfGUID(r.argument, catalog.WithDeleted) // it fails only if ByGUID does
		return r.anyVisible(c, uses)
	}
	return r.formatted(c, v)
}

// usesOfID returns the visible versions that have the id in the path.
func (r *request) usesOfID(c *catalog.Catalog) (iter.Seq[catalog.Use], error) {
	id, err := r.id()
	if err != nil {
		return nil, err
	}
	uses, err := r.visibleUses(c.UsesOfID(id, c.SubjectOfID(id, r.subject, r.searches), catalog.WithDeleted))
	return where(uses, func(use catalog.Use) bool { return !use.Deleted || r.flags.deleted }), err
}

func listSubjectsOfID(r *request, c *catalog.Catalog) (any, error) {
	uses, err := r.usesOfID(c)
	return page(r, distinct(uses, func(use catalog.Use) string { return use.Subject })), err
}

func listVersionsOfID(r *request, c *catalog.Catalog) (any, error) {
	uses, err := r.usesOfID(c)
	return page(r, distinct(uses, func(use catalog.Use) subjectVersion { return subjectVersion{use.Subject, use.Version} })), err
}

func listIDsOfGUID(r *request, c *catalog.Catalog) (any, error) {
	type contextID struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	uses, err := r.visibleUses(c.UsesOfGUID(r.argument, catalog.WithDeleted))
	if err != nil {
		return nil, err
	}
	ids := distinct(uses, func(use catalog.Use) contextID {
		context, _ := catalog.Split(use.Subject)
		return contextID{context, use.ID}
	})
	return sortedPage(r, ids, func(a, b contextID) int { return cmp.Or(cmp.Compare(a.Context, b.Context), cmp.Compare(a.ID, b.ID)) }), nil
}

// distinct returns the value of each use, unless the previous use has the same.
func distinct[T comparable](uses iter.Seq[catalog.Use], value func(catalog.Use) T) iter.Seq[T] {
	return func(yield func(T) bool) {
		var previous T
		begun := false
		for use := range uses {
			x := value(use)
			if (!begun || x != previous) && !yield(x) {
				return
			}
			previous, begun = x, true
		}
	}
}

// sortedPage returns a page of the different values, in an order that no index of the catalog has.
func sortedPage[T comparable](r *request, values iter.Seq[T], compare func(a, b T) int) list {
	sorted := slices.Compact(slices.SortedFunc(values, compare))
	l := page(r, slices.Values(sorted))
	l.bytes = cap(sorted) * int(reflect.TypeFor[T]().Size())
	return l
}

func listSchemas(r *request, c *catalog.Catalog) (any, error) {
	if r.format != "" {
		return nil, badParameter("format", r.format, "it only for a single schema")
	}
	versions := c.Schemas(r.inContext(r.query.Get("subjectPrefix")), r.filter(), r.flags.latestOnly)
	ruleType := r.query.Get("ruleType")
	selected := page(r, where(versions, func(v catalog.Version) bool {
		return r.visible(v.Subject) && (ruleType == "" || v.HasRule(ruleType))
	}))
	return list{items: func(yield func(any) bool) {
		for v := range selected.items {
			if !yield(r.body(v.(catalog.Version))) {
				return
			}
		}
	}}, nil
}

func listTypes(*request) any { return []schema.Type{schema.JSON, schema.Protobuf, schema.Avro} }
