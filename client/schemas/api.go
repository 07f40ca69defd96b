package schemas

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"kserver/client"
	"kserver/schema"
)

// Latest and All stand for version numbers.
const (
	Latest int32 = -1
	All    int32 = 0
)

// subjectsPage is the smallest known limit on a list of subjects: Apicurio's default.
const subjectsPage = 1000

// Schema is what a client registers.
type Schema struct {
	// Type is empty in requests for Avro, for the sake of old registries, and never empty in results.
	Type       schema.Type        `json:"schemaType,omitempty"`
	Text       string             `json:"schema"`
	References []schema.Reference `json:"references,omitempty"`
	Metadata   json.RawMessage    `json:"metadata,omitempty"`
	RuleSet    json.RawMessage    `json:"ruleSet,omitempty"`
}

// Version is a schema under a subject. A result has the fields that the registry has reported.
type Version struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id,omitempty"`
	GUID    string `json:"guid,omitempty"`
	Schema
	// Deleted marks a soft-deleted version.
	Deleted bool `json:"deleted,omitempty"`
}

func (v Version) String() string { return versionName(v.Subject, v.Version) }

func versionName(subject string, version int32) string {
	if version == Latest || version == All {
		return "subject " + subject
	}
	return fmt.Sprintf("version %d of subject %s", version, subject)
}

// segment escapes a subject for a path, including the names that a path would lose.
func segment(subject string) string {
	if subject == "." || subject == ".." {
		return "/" + strings.Repeat("%2E", len(subject))
	}
	return "/" + url.PathEscape(subject)
}

func versionsPath(subject string, version int32) string {
	path := "/subjects" + segment(subject) + "/versions"
	switch version {
	case All:
		return path
	case Latest:
		return path + "/latest"
	}
	return path + "/" + strconv.Itoa(int(version))
}

// flag returns a query in which the parameter is true, or an empty query.
func flag(name string, set bool) url.Values {
	if set {
		return url.Values{name: {"true"}}
	}
	return url.Values{}
}

// Subjects returns the sorted subjects that begin with prefix.
func (c *Client) Subjects(ctx context.Context, prefix string, deleted bool) ([]string, error) {
	query := flag("deleted", deleted)
	if prefix != "" {
		query.Set("subjectPrefix", prefix)
	}
	var subjects []string
	for offset := 0; ; {
		var page []string
		if err := c.do(ctx, request{"subjects", http.MethodGet, "/subjects", query, nil}, &page); err != nil {
			return nil, err
		}
		known := len(subjects)
		subjects = slices.Compact(slices.Sorted(slices.Values(append(subjects, page...))))
		if len(page) < subjectsPage || len(subjects) == known { // the latter if the registry ignores the offset
			break
		}
		offset += len(page)
		query.Set("offset", strconv.Itoa(offset))
	}
	if !strings.HasPrefix(prefix, ":") { // some registries ignore the parameter
		subjects = slices.DeleteFunc(subjects, func(s string) bool { return !strings.HasPrefix(s, prefix) })
	}
	return subjects, nil
}

// Versions returns the versions of a subject in ascending order, with only Subject, Version and Deleted.
func (c *Client) Versions(ctx context.Context, subject string, deleted bool) ([]Version, error) {
	var all, live []int32
	r := request{"subject " + subject, http.MethodGet, versionsPath(subject, All), flag("deleted", deleted), nil}
	if err := c.do(ctx, r, &all); err != nil {
		return nil, err
	}
	if r.query = nil; deleted { // second, so that a version that is being added cannot pass for deleted
		if err := c.do(ctx, r, &live); err != nil && !IsNotFound(err) {
			return nil, err
		}
	}
	slices.Sort(all)
	slices.Sort(live)
	versions := make([]Version, len(all))
	for i, n := range all {
		_, isLive := slices.BinarySearch(live, n)
		versions[i] = Version{Subject: subject, Version: n, Deleted: deleted && !isLive}
	}
	return versions, nil
}

// Fill fetches the other fields of the results of Versions. It leaves a soft-deleted version as it is
// if the registry does not return it, as Apicurio does for a deleted subject.
func (c *Client) Fill(ctx context.Context, versions []Version) error {
	return each(ctx, len(versions), func(ctx context.Context, i int) error {
		v, err := c.Version(ctx, versions[i].Subject, versions[i].Version, versions[i].Deleted)
		if IsNotFound(err) && versions[i].Deleted {
			return nil
		}
		v.Subject, v.Deleted = versions[i].Subject, versions[i].Deleted
		versions[i] = v
		return err
	})
}

// LatestVersions returns the latest version of each subject that still exists. With deleted, a subject
// without other versions is represented by its last soft-deleted version.
func (c *Client) LatestVersions(ctx context.Context, subjects []string, deleted bool) ([]Version, error) {
	latest := make([]Version, len(subjects))
	err := each(ctx, len(subjects), func(ctx context.Context, i int) error {
		v, err := c.Version(ctx, subjects[i], Latest, false)
		if IsNotFound(err) && deleted {
			var all []Version
			if all, err = c.Versions(ctx, subjects[i], true); len(all) > 0 {
				v, err = c.Version(ctx, subjects[i], all[len(all)-1].Version, true)
				v.Deleted = true
			}
		}
		if IsNotFound(err) {
			return nil
		}
		v.Subject = subjects[i]
		latest[i] = v
		return err
	})
	return slices.DeleteFunc(latest, func(v Version) bool { return v.Version == 0 }), err
}

func (c *Client) version(ctx context.Context, r request) (v Version, err error) {
	err = c.do(ctx, r, &v)
	v.Type = cmp.Or(v.Type, schema.Avro)
	for _, raw := range []*json.RawMessage{&v.Metadata, &v.RuleSet} {
		if string(*raw) == "null" {
			*raw = nil
		}
	}
	return v, err
}

// Version returns a version of a subject, or Latest. With deleted, it also finds a soft-deleted version.
func (c *Client) Version(ctx context.Context, subject string, version int32, deleted bool) (Version, error) {
	return c.ownVersion(ctx, subject, versionRequest(subject, version, deleted))
}

func versionRequest(subject string, version int32, deleted bool) request {
	return request{versionName(subject, version), http.MethodGet, versionsPath(subject, version), flag("deleted", deleted), nil}
}

// ByID returns the schema with an id. subject, which may be empty, helps the registry to choose the context.
// The error is a DataError if the id may mean different schemas, in the default context and in a namesake's.
func (c *Client) ByID(ctx context.Context, id schema.ID, subject string) (Version, error) {
	if c.context == defaultContext && contextOf(subject) == "" {
		subject = "" // the user has chosen the context
	}
	v, err := c.byID(ctx, id, subject)
	if err == nil && id.Number > 0 && subject != "" {
		err = c.checkUnambiguous(ctx, id, subject, v)
	}
	return v, err
}

func (c *Client) byID(ctx context.Context, id schema.ID, subject string) (Version, error) {
	r := request{"schema " + id.String(), http.MethodGet, "/schemas/guids/" + id.String(), url.Values{}, nil}
	if id.Number > 0 {
		if r.path = "/schemas/ids/" + id.String(); subject != "" {
			r.query.Set("subject", subject)
		}
	}
	v, err := c.version(ctx, r)
	v.ID = cmp.Or(v.ID, id.Number)
	if v.Subject == "" && contextOf(subject) != "" && id.Number > 0 {
		v.Subject = subject
	}
	return v, err
}

// ReferencedBy returns the ids of the schemas that refer to a version.
func (c *Client) ReferencedBy(ctx context.Context, v Version) (ids []int32, err error) {
	err = c.do(ctx, request{v.String(), http.MethodGet, versionsPath(v.Subject, v.Version) + "/referencedby", nil, nil}, &ids)
	if isAbsent(err) {
		return nil, nil
	}
	return ids, err
}

// body returns the schema as a request has it.
func (s Schema) body() Schema {
	if s.Type == schema.Avro {
		s.Type = ""
	}
	return s
}

// query returns the parameters of a request with the schema. Our Protobuf text comes from a file, and so has the
// order by which protoc counts. Other registries ignore that parameter.
func (s Schema) query(normalize bool) url.Values {
	query := flag("normalize", normalize)
	maps.Copy(query, flag("countsMaps", s.Type == schema.Protobuf))
	return query
}

// Lookup returns the version of a subject that has the schema.
func (c *Client) Lookup(ctx context.Context, subject string, s Schema, normalize bool) (Version, error) {
	r := request{"subject " + subject, http.MethodPost, "/subjects" + segment(subject), s.query(normalize), s.body()}
	return c.ownVersion(ctx, subject, r)
}

// Register adds a schema to a subject, unless the subject has it.
func (c *Client) Register(ctx context.Context, subject string, s Schema, normalize bool) (v Version, added bool, err error) {
	if v, err = c.Lookup(ctx, subject, s, normalize); !IsNotFound(err) {
		return v, false, err
	}
	r := request{"subject " + subject, http.MethodPost, versionsPath(subject, All), s.query(normalize), s.body()}
	v, err = c.version(ctx, r)
	added = err == nil
	if added && (v.Version == 0 || s.Type == schema.Protobuf) {
		found, err := c.Lookup(ctx, subject, s, normalize)
		if err == nil && v.Version == 0 { // older registries return only the id
			v = found
		}
		added = !IsNotFound(err) || v.Version == 0 // else the registry has kept a version without placeholders
	}
	s.Text = cmp.Or(v.Text, s.Text) // readers go by the registry's text
	v.Subject, v.Schema = subject, s
	return v, added, err
}

// Check tests a schema against one version of a subject. For All, it tests what Register would test.
func (c *Client) Check(ctx context.Context, subject string, version int32, s Schema, normalize bool) (bool, []string, error) {
	var verdict struct {
		Compatible bool     `json:"is_compatible"`
		Messages   []string `json:"messages"`
	}
	query := flag("normalize", normalize)
	query.Set("verbose", "true")
	r := request{versionName(subject, version), http.MethodPost, "/compatibility" + versionsPath(subject, version), query, s.body()}
	err := c.do(ctx, r, &verdict)
	if version == All && isAbsent(err) { // some registries lack this route, or refuse it for a new subject
		ok, reasons, err := c.Check(ctx, subject, Latest, s, normalize)
		if code(err) == codeSubjectNotFound {
			return true, nil, nil
		}
		return ok, reasons, err
	}
	return verdict.Compatible, verdict.Messages, err
}

// Delete soft-deletes a version of a subject, or All. With permanent, it then removes what is soft-deleted.
func (c *Client) Delete(ctx context.Context, subject string, version int32, permanent bool) error {
	r := request{versionName(subject, version), http.MethodDelete, versionsPath(subject, version), nil, nil}
	if version == All {
		r.path = "/subjects" + segment(subject)
	}
	err := c.do(ctx, r, nil)
	if !permanent || err != nil && code(err) != codeSubjectSoftDeleted && code(err) != codeVersionSoftDeleted {
		return err
	}
	r.query = flag("permanent", true)
	return c.do(ctx, r, nil)
}

// Setting is the configuration or the mode. It belongs to a scope: a subject, a context such as
// ":.test:", or "" for the whole registry.
type Setting struct {
	// Name is what users call the main value.
	Name string
	path string
	// getKey and putKey name the main value in responses and in requests.
	getKey, putKey string
}

// Values are the fields of a Setting, as JSON values. Nil means that a scope has none of its own.
type Values map[string]any

// Compatibility returns the Setting whose main value is the compatibility level.
func Compatibility() Setting {
	return Setting{"compatibility", "/config", "compatibilityLevel", "compatibility"}
}

// Mode returns the Setting whose only value is the mode.
func Mode() Setting { return Setting{"mode", "/mode", "mode", "mode"} }

// Main returns the main value, or "".
func (s Setting) Main(v Values) string {
	text, _ := v[s.putKey].(string)
	return text
}

// Values returns the values that consist of a main value, or nil for "".
func (s Setting) Values(main string) Values {
	if main == "" {
		return nil
	}
	return Values{s.putKey: main}
}

// ScopeName describes a scope.
func ScopeName(scope string) string {
	switch scope {
	case "":
		return "the registry"
	case contextOf(scope), defaultContext:
		return "context " + strings.Trim(scope, ":")
	}
	return "subject " + scope
}

func (s Setting) request(method, scope string, query url.Values, body any) request {
	r := request{s.Name + " of " + ScopeName(scope), method, s.path, query, body}
	if scope != "" {
		r.path += segment(scope)
	}
	return r
}

// Get returns a scope's own values. With inherited, it returns those that apply to the scope.
func (c *Client) Get(ctx context.Context, s Setting, scope string, inherited bool) (Values, error) {
	r := s.request(http.MethodGet, scope, url.Values{"defaultToGlobal": {strconv.FormatBool(inherited)}}, nil)
	var body []byte
	err := c.do(ctx, r, &body)
	if isAbsent(err) && !inherited || err == nil && len(body) == 0 { // Apicurio has no modes, and answers 204
		return nil, nil
	}
	var v Values
	if err == nil && json.Unmarshal(body, &v) != nil {
		return nil, client.Failf(client.ExitFailed, "%s does not answer like a schema registry: the %s is no JSON object", c, r.about)
	}
	if main, ok := v[s.getKey]; ok {
		delete(v, s.getKey)
		v[s.putKey] = main
	}
	if maps.DeleteFunc(v, func(_ string, value any) bool { return value == nil }); len(v) == 0 {
		v = nil
	}
	return v, err
}

// CheckImportMode fails if setting the mode IMPORT without force could permanently delete versions of a scope.
func (c *Client) CheckImportMode(ctx context.Context, scope string) error {
	if mode, err := c.Get(ctx, Mode(), scope, true); err != nil || Mode().Main(mode) == ImportMode {
		return err
	}
	subjects, err := c.Subjects(ctx, scope, true)
	if slices.ContainsFunc(subjects, func(subject string) bool { return subject == scope || contextOf(subject) == scope }) {
		return client.Failf(client.ExitFailed, "%s has schemas, which may be soft-deleted: --force keeps them, "+
			"and kserver schema delete --permanent removes them", ScopeName(scope))
	}
	return err
}

// Set changes the given values of a scope. Nil removes all of its own. force allows the mode IMPORT
// where schemas exist.
func (c *Client) Set(ctx context.Context, s Setting, scope string, v Values, force bool) error {
	if v != nil {
		return c.do(ctx, s.request(http.MethodPut, scope, flag("force", force), v), nil)
	}
	if err := c.do(ctx, s.request(http.MethodDelete, scope, nil, nil), nil); !IsNotFound(err) || scope == "" {
		return err
	}
	return nil
}
