package registry

import (
	"cmp"
	"net/http"
	"strings"

	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/protobuf"
)

func listSubjects(r *request, c *catalog.Catalog) (any, error) {
	prefix := r.inContext(r.query.Get("subjectPrefix"))
	if !r.namesContext && !r.query.Has("subjectPrefix") {
		prefix = ":*:"
	}
	return page(r, where(c.Subjects(prefix, r.filter()), r.visible)), nil
}

func listVersions(r *request, c *catalog.Catalog) (any, error) {
	filter := r.filter()
	if r.flags.deletedAsNegative {
		filter = catalog.WithDeleted
	}
	history, err := c.History(r.subject, filter)
	return page(r, distinct(history, func(use catalog.Use) int32 {
		if use.Deleted && r.flags.deletedAsNegative {
			return -use.Version
		}
		return use.Version
	})), err
}

// byVersion returns the version in the path.
func (r *request) byVersion(c *catalog.Catalog, filter catalog.Filter) (catalog.Version, error) {
	version, err := r.version()
	if err != nil {
		return catalog.Version{}, err
	}
	return r.search(c, func(subject string) (catalog.Version, error) { return c.Version(subject, version, filter) })
}

func getVersion(r *request, c *catalog.Catalog) (any, error) {
	v, err := r.byVersion(c, r.filter())
	if err != nil {
		return nil, err
	}
	return r.formatted(c, v)
}

func getVersionText(r *request, c *catalog.Catalog) (any, error) {
	v, err := r.byVersion(c, r.filter())
	if err != nil {
		return nil, err
	}
	return textOf(r.formatted(c, v))
}

func getByMetadata(r *request, c *catalog.Catalog) (any, error) {
	keys, values := r.query["key"], r.query["value"]
	if len(keys) != len(values) {
		return nil, refusal(http.StatusBadRequest, "Each parameter key needs a parameter value.")
	}
	properties := map[string]string{}
	for i, key := range keys {
		properties[key] = values[i]
	}
	v, err := c.LatestWithMetadata(r.subject, properties, r.filter())
	if err != nil {
		return nil, err
	}
	return r.formatted(c, v)
}

func listReferrers(r *request, c *catalog.Catalog) (any, error) {
	v, err := r.byVersion(c, catalog.WithDeleted)
	if err != nil {
		return nil, err
	}
	referrers, err := c.ReferencedBy(v.Subject, v.Version, r.filter())
	if err != nil {
		return nil, err
	}
	return sortedPage(r, distinct(r.visibleOf(referrers), func(use catalog.Use) int32 { return use.ID }), cmp.Compare), nil
}

// posted returns the schema in the body.
func (r *request) posted() catalog.Request {
	posted := r.schema
	posted.Subject, posted.Interrupted = r.subject, r.ctx.Err
	return posted
}

func lookUp(r *request, c *catalog.Catalog) (any, error) {
	v, err := r.search(c, func(subject string) (catalog.Version, error) {
		posted := r.posted()
		posted.Subject = subject
		if subject != r.subject { // relative references lead into the namesake's context
			if err := r.requirePosted(c, subject); err != nil {
				return catalog.Version{}, err
			}
		}
		return c.Lookup(posted, r.filter())
	})
	if err != nil {
		return nil, err
	}
	return r.formatted(c, v)
}

func register(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	if r.flags.force {
		return nil, nil, refusal(http.StatusBadRequest, "A registration cannot be forced: change the subject's level or mode.")
	}
	// Python's and JavaScript's serializers send the same descriptor, but only Python's counts the entries of maps.
	posted, isDescriptor := r.posted(), schema.IsDescriptor(r.schema.Text)
	posted.CountsMaps = posted.CountsMaps || isDescriptor && strings.HasPrefix(r.agent, "python")
	v, records, err := c.Register(posted)
	if hasCode(err, catalog.Incompatible) && !r.maySeeReasons(c) {
		err = refusal(catalog.Incompatible, hiddenReasons)
	}
	if len(records) > 0 && strings.TrimSpace(r.schema.Text) == "" { // it repeats the references of the latest version
		err = r.requireReferences(c, v.Subject, v.References)
	}
	if err != nil {
		return nil, nil, err
	}
	b, err := r.formatted(c, v)
	if err != nil {
		return nil, nil, err
	}
	// Java's serializer counts the message indexes in the text that it gets back. The request's text lacks propagated tags.
	needsStored := protobuf.HasPlaceholders(v.Text) && !isDescriptor || r.schema.PropagateTags
	if v.Type == schema.Protobuf && r.format == "" && r.schema.Text != "" && !needsStored {
		// Clients cache this text by id, and some can only read the form that they have sent.
		b.Schema = r.schema.Text
	}
	return b, records, nil
}

func testCompatibility(r *request, c *catalog.Catalog) (_ any, err error) {
	version := catalog.AllVersions
	if r.argument != "" {
		if version, err = r.version(); err != nil {
			return nil, err
		}
	}
	messages, err := c.Compatible(r.posted(), version)
	switch {
	case r.flags.verbose && hasCode(err, catalog.InvalidSchema):
		messages, err = []string{err.Error()}, nil
	case r.flags.verbose && len(messages) > 0 && !r.maySeeReasons(c):
		messages = []string{hiddenReasons}
	}
	verdict := struct {
		Compatible bool     `json:"is_compatible"`
		Messages   []string `json:"messages,omitzero"`
	}{Compatible: len(messages) == 0}
	if r.flags.verbose {
		verdict.Messages = append([]string{}, messages...)
	}
	return verdict, err
}

func deleteSubject(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	return c.DeleteSubject(r.subject, r.flags.permanent)
}

func deleteVersion(r *request, c *catalog.Catalog) (any, []catalog.Record, error) {
	version, err := r.version()
	if err != nil {
		return nil, nil, err
	}
	return c.DeleteVersion(r.subject, version, r.flags.permanent)
}
