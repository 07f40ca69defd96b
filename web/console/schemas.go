package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"kserver/schema/catalog"
	"kserver/security/acl"
	"kserver/web/registry"
)

const (
	schemasPath = "/schemas"
	// maxSchemaLines and maxSchemaBytes limit a schema or a comparison on one page.
	maxSchemaLines = 20_000
	maxSchemaBytes = 512 << 10
)

// Schemas reads the schema registry, as store.Store does.
type Schemas interface {
	View(ctx context.Context, view func(*catalog.Catalog) error) error
}

// catalog returns a snapshot of the registry.
func (v *visit) catalog() (snapshot *catalog.Catalog, _ error) {
	if v.handler.schemas == nil {
		return nil, problem(http.StatusNotFound, "This broker has no schema registry. Set schema.registry.listeners to enable it.")
	}
	err := v.handler.schemas.View(v.ctx, func(c *catalog.Catalog) error {
		snapshot = c
		return nil
	})
	if err != nil {
		return nil, problem(http.StatusServiceUnavailable, "The schema registry is not available: %w.", err)
	}
	return snapshot, nil
}

// maySee reports whether the user may read a subject, by the same rule as in the registry's API.
func (v *visit) maySee(subject string) bool {
	return v.handler.gate.Allowed(v.caller, acl.Describe, acl.Topic, registry.Resource(subject))
}

var subjectColumns = []sorting[catalog.Version]{
	{"name", column{Name: "Subject"}, func(a, b catalog.Version) int { return strings.Compare(a.Subject, b.Subject) }},
	{"type", column{Name: "Format"}, func(a, b catalog.Version) int { return cmp.Compare(a.Type, b.Type) }},
	{"version", column{Name: "Latest version", Number: true}, func(a, b catalog.Version) int { return cmp.Compare(a.Version, b.Version) }},
	{"id", column{Name: "Schema id", Number: true}, func(a, b catalog.Version) int { return cmp.Compare(a.ID, b.ID) }},
}

// subjectsPage is the data of schemas.html.
type subjectsPage struct {
	Topic    string // "" for all subjects
	Subjects list[catalog.Version]
}

// showSubjects lists the latest version of all subjects, or of a topic's.
func showSubjects(v *visit) (any, error) {
	topic := v.form.Get("topic")
	if v.Title = "Schemas"; topic != "" {
		v.Title, v.Tabs, v.section = "Schemas of "+topic, topicTabs(topic), "/topics"
	}
	c, err := v.catalog()
	if err != nil {
		return nil, err
	}
	var rows []catalog.Version
	for latest := range c.Schemas(":*:", catalog.Live, true) {
		if (topic == "" || belongsTo(latest.Subject, topic)) && v.maySee(latest.Subject) {
			rows = append(rows, latest)
		}
	}
	slices.SortFunc(rows, subjectColumns[0].less)
	return subjectsPage{topic, newList(v.URL, rows, func(r catalog.Version) string { return r.Subject }, subjectColumns)}, nil
}

// belongsTo reports whether serializers name a subject after a topic: as topic-key, topic-value or
// topic-RecordName. The name of a record has no hyphen.
func belongsTo(subject, topic string) bool {
	_, name := catalog.Split(subject)
	rest, ok := strings.CutPrefix(name, topic+"-")
	return ok && !strings.Contains(rest, "-")
}

// subjectPage is the data of schema.html.
type subjectPage struct {
	catalog.Version
	Compatibility string // "" if it is unknown
	Versions      []int32
	References    []link
	// Compared is the version that Changes start from, or 0. Changes is nil if the versions are equal.
	Compared int32
	Chosen   bool // the user chose Compared
	Changes  []diffLine
	Lines    []string
	Cut      bool // the page shows only the beginning
}

// showSubject shows a version of a subject, by default the latest, and how it differs from another,
// by default the previous one.
func showSubject(v *visit) (any, error) {
	subject, err := catalog.Qualify(v.form.Get("subject"))
	if err != nil {
		return nil, schemaProblem(err)
	}
	v.Title = subject
	if topic := registry.Resource(subject); !v.handler.gate.Authorize(v.caller, v.URL.Path, acl.Describe, acl.Topic, topic) {
		return nil, problem(http.StatusForbidden, "You are not authorized: this subject requires Describe on the topic %s.", topic)
	}
	c, err := v.catalog()
	if err != nil {
		return nil, err
	}
	page := subjectPage{Compatibility: compatibility(c, subject), Chosen: v.form.Get("compare") != ""}
	if page.Versions, err = c.Versions(subject, catalog.Live); err != nil {
		return nil, schemaProblem(err)
	}
	if page.Version, err = v.version(c, subject, "version", catalog.Latest); err != nil {
		return nil, err
	}
	for _, r := range page.Version.References {
		to := url.Values{"subject": {catalog.ReferencedSubject(subject, r)}, "version": {fmt.Sprint(r.Version)}}
		page.References = append(page.References, link{"/schema?" + to.Encode(), r.Name})
	}
	at := slices.Index(page.Versions, page.Version.Version)
	other, err := v.version(c, subject, "compare", page.Versions[max(0, at-1)])
	if err != nil {
		return nil, err
	}
	select {
	case v.handler.comparing <- struct{}{}:
		defer func() { <-v.handler.comparing }()
	case <-v.ctx.Done():
		return nil, problem(http.StatusServiceUnavailable, "Too many schemas are being compared. Try again in a moment.")
	}
	page.Lines, page.Cut = beginning(pretty(page.Text), func(line *string) *string { return line })
	if other.Version != page.Version.Version {
		all := changesOnly(diff(comparedLines(other), comparedLines(page.Version)))
		changes, cut := beginning(all, func(line *diffLine) *string { return &line.Text })
		page.Compared, page.Changes, page.Cut = other.Version, changes, page.Cut || cut
	}
	return page, nil
}

// beginning returns as much of lines as fits on a page. It is a copy, so that the rest can be freed.
func beginning[T any](lines []T, textOf func(*T) *string) (shown []T, cut bool) {
	room := maxSchemaBytes
	for _, line := range lines {
		if room <= 0 || len(shown) == maxSchemaLines {
			return shown, true
		}
		text := textOf(&line)
		kept := strings.ToValidUTF8(strings.Clone((*text)[:min(len(*text), room)]), "")
		room -= len(*text)
		*text = kept
		shown = append(shown, line)
	}
	return shown, room < 0
}

// version returns the version of a subject that a parameter names, or the version fallback.
func (v *visit) version(c *catalog.Catalog, subject, parameter string, fallback int32) (catalog.Version, error) {
	number := fallback
	if text := v.form.Get(parameter); text != "" {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < 1 {
			return catalog.Version{}, problem(http.StatusBadRequest, "A version is a number from 1.")
		}
		number = int32(n)
	}
	found, err := c.Version(subject, number, catalog.Live)
	return found, schemaProblem(err)
}

// comparedLines returns all that can distinguish two versions: the text, the references, the metadata
// and the rules.
func comparedLines(v catalog.Version) []string {
	lines := pretty(v.Text)
	for _, r := range v.References {
		lines = append(lines, fmt.Sprintf("reference %s: subject %s, version %d", r.Name, r.Subject, r.Version))
	}
	for _, extra := range []json.RawMessage{v.Metadata(), v.RuleSet()} {
		if len(extra) > 0 {
			lines = append(lines, pretty(string(extra))...)
		}
	}
	return lines
}

func compatibility(c *catalog.Catalog, subject string) (level string) {
	if config, err := c.Config(subject, true); err != nil || json.Unmarshal(config["compatibilityLevel"], &level) != nil {
		return ""
	}
	return level
}

// schemaProblem converts an error of the catalog to an error page with its status.
func schemaProblem(err error) error {
	if e, ok := errors.AsType[*catalog.Error](err); ok {
		return problem(e.Status(), "%w", e)
	}
	return err
}
