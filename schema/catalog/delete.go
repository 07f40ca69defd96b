package catalog

import (
	"slices"
	"strings"
)

// DeleteVersion plans a soft delete of a version or of Latest, or the hard delete of one that is soft-deleted. It
// returns the version's number.
func (c *Catalog) DeleteVersion(subject string, version int32, permanent bool) (int32, []Record, error) {
	subject = canonical(subject)
	e, err := c.find(subject, version, WithDeleted)
	if err != nil {
		return 0, nil, err
	}
	if err := c.checkWritable(subject); err != nil {
		return 0, nil, err
	}
	if e.deleted && !permanent {
		return 0, nil, refuse(VersionSoftDeleted,
			"Version %d of subject '%s' is soft-deleted. Use permanent=true to delete it for good.", e.version, subject)
	}
	if err := c.checkUnreferenced([]*entry{e}, permanent); err != nil {
		return 0, nil, err
	}
	switch {
	case !permanent:
		return e.version, []Record{e.softDeleted().record()}, nil
	case !e.deleted:
		return 0, nil, refuse(VersionNotSoftDeleted,
			"Version %d of subject '%s' must be soft-deleted before it is deleted permanently.", e.version, subject)
	}
	records := c.hardDelete([]*entry{e})
	if c.versions.first(ofSubject(subject)) == c.latest(subject, WithDeleted) {
		records = append(c.deleteSettings(subject), records...)
	}
	return e.version, records, nil
}

// DeleteSubject plans a soft delete of all versions of a subject, or the hard delete of a subject that is
// soft-deleted, with its settings. It returns the numbers of the versions.
func (c *Catalog) DeleteSubject(subject string, permanent bool) ([]int32, []Record, error) {
	subject = canonical(subject)
	entries := slices.Collect(c.versions.backward(ofSubject(subject)))
	isLive := slices.ContainsFunc(entries, Live.admits)
	switch {
	case len(entries) == 0:
		return nil, nil, subjectNotFound(subject)
	case !permanent && !isLive:
		return nil, nil, refuse(SubjectSoftDeleted, "Subject '%s' is soft-deleted. Use permanent=true to delete it for good.", subject)
	}
	if err := c.checkWritable(subject); err != nil {
		return nil, nil, err
	}
	if err := c.checkUnreferenced(entries, permanent); err != nil {
		return nil, nil, err
	}
	if !permanent {
		// Compaction keeps only the last of these records, so it covers the versions that earlier ones have deleted.
		record := key{Type: keyDeleteSubject, Subject: subject}.record(subjectValue{Subject: subject, Version: entries[0].version})
		versions, err := c.Versions(subject, Live)
		return versions, []Record{record}, err
	}
	if isLive {
		return nil, nil, refuse(SubjectNotSoftDeleted, "Subject '%s' must be soft-deleted before it is deleted permanently.", subject)
	}
	versions, err := c.Versions(subject, WithDeleted)
	return versions, append(c.deleteSettings(subject), c.hardDelete(entries)...), err
}

// checkUnreferenced fails if another version refers to one of those that are to be deleted. Soft-deleted versions
// still serve their ids, so they prevent a hard delete.
func (c *Catalog) checkUnreferenced(entries []*entry, permanent bool) error {
	leaving := make(map[*entry]bool, len(entries))
	for _, e := range entries {
		leaving[e] = true
	}
	for _, e := range entries {
		if from := firstThat(c.referring(e), func(o *entry) bool { return !leaving[o] && (permanent || !o.deleted) }); from != nil {
			return refuse(StillReferenced, "Version %d of subject '%s' cannot be deleted: the schema with id %s refers to it.",
				e.version, e.subject, from.idName())
		}
	}
	return nil
}

func (c *Catalog) deleteSettings(subject string) []Record {
	if _, name := Split(subject); name == "" {
		return nil // another registry has allowed a subject without a name, but these are the settings of its context
	}
	return append(c.tombstones(key{Type: keyConfig, Subject: subject}), c.tombstones(key{Type: keyMode, Subject: subject})...)
}

// DeleteContext plans the removal of an empty context, given as ".name" or ":.name:". Its ids stay used up.
func (c *Catalog) DeleteContext(context string) ([]Record, error) {
	context = "." + strings.TrimPrefix(strings.Trim(context, ":"), ".")
	switch {
	case context == defaultContext:
		return nil, refuse(NotPermitted, "The default context cannot be deleted.")
	case c.byID.first(ofContext(context)) != nil:
		return nil, refuse(ContextNotEmpty, "The context '%s' is not empty: delete its subjects permanently first.", context)
	}
	return c.unset(key{Type: keyContext, Context: context}), nil
}
