package registry

import (
	"encoding/json"
	"slices"

	"kserver/schema"
	"kserver/schema/catalog"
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
		Metadata: v.Metadata, RuleSet: v.RuleSet, Schema: v.Text, Deleted: v.Deleted,
	}
	if v.Type != schema.Avro {
		b.Type = v.Type
	}
	if r.flags.qualifyReferences {
		b.References = slices.Clone(v.References)
		for i, reference := range v.References {
			b.References[i].Subject = catalog.ReferencedSubject(v.Subject, reference)
		}
	}
	return b
}

// formatted returns a version with its text in the requested format.
func (r *request) formatted(c *catalog.Catalog, v catalog.Version) (*schemaBody, error) {
	b := r.body(v)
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
	v, err := c.ByID(id, r.subject)
	if err != nil {
		return nil, err
	}
	if !r.visible(v.Subject) {
		uses, err := r.visibleUses(c.UsesOfID(id, r.subject, catalog.WithDeleted))
		if err != nil {
			return nil, err
		}
		v = uses[0]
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
	v, err := c.ByGUID(r.argument)
	if err != nil {
		return nil, err
	}
	if !r.visible(v.Subject) {
		uses, err := r.visibleUses(c.UsesOfGUID(r.argument, catalog.WithDeleted))
		if err != nil {
			return nil, err
		}
		v = uses[0]
	}
	return r.formatted(c, v)
}

// usesOfID returns the visible versions that have the id in the path.
func (r *request) usesOfID(c *catalog.Catalog) ([]catalog.Version, error) {
	id, err := r.id()
	if err != nil {
		return nil, err
	}
	uses, err := r.visibleUses(c.UsesOfID(id, r.subject, catalog.WithDeleted))
	return slices.DeleteFunc(uses, func(v catalog.Version) bool { return v.Deleted && !r.flags.deleted }), err
}

func listSubjectsOfID(r *request, c *catalog.Catalog) (any, error) {
	uses, err := r.usesOfID(c)
	return distinct(r, uses, func(v catalog.Version) string { return v.Subject }), err
}

func listVersionsOfID(r *request, c *catalog.Catalog) (any, error) {
	uses, err := r.usesOfID(c)
	return distinct(r, uses, func(v catalog.Version) subjectVersion { return subjectVersion{v.Subject, v.Version} }), err
}

func listIDsOfGUID(r *request, c *catalog.Catalog) (any, error) {
	type contextID struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	uses, err := r.visibleUses(c.UsesOfGUID(r.argument, catalog.WithDeleted))
	return distinct(r, uses, func(v catalog.Version) contextID {
		context, _ := catalog.Split(v.Subject)
		return contextID{context, v.ID}
	}), err
}

// distinct returns a page of the different values that the versions have.
func distinct[T comparable](r *request, versions []catalog.Version, value func(catalog.Version) T) list {
	var values []T
	seen := map[T]bool{}
	for _, v := range versions {
		if x := value(v); !seen[x] {
			seen[x] = true
			values = append(values, x)
		}
	}
	return page(r, slices.Values(values))
}

func listSchemas(r *request, c *catalog.Catalog) (any, error) {
	if r.format != "" {
		return nil, badParameter("format", r.format, "it only for a single schema")
	}
	versions := r.visibleOf(c.Schemas(r.inContext(r.query.Get("subjectPrefix")), r.filter(), r.flags.latestOnly))
	ruleType := r.query.Get("ruleType")
	return page(r, func(yield func(*schemaBody) bool) {
		for v := range versions {
			if (ruleType == "" || v.HasRule(ruleType)) && !yield(r.body(v)) {
				return
			}
		}
	}), nil
}

func listTypes(*request) any { return []schema.Type{schema.JSON, schema.Protobuf, schema.Avro} }
