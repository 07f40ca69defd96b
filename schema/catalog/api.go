// Package catalog is the state of the schema registry.
package catalog

import (
	"encoding/json"
	"errors"
	"iter"

	"kserver/schema"
	"kserver/schema/format"
)

// Record is a record of _schemas. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// Version is a version of a subject.
type Version struct {
	Subject           string
	Version, ID       int32
	GUID              string
	Type              schema.Type
	Text              string
	References        []schema.Reference
	Metadata, RuleSet json.RawMessage
	Deleted           bool
}

// Request is a schema that a client registers, looks up or tests.
type Request struct {
	Subject           string
	Type              schema.Type // "" is Avro
	Text              string
	References        []schema.Reference
	Metadata, RuleSet json.RawMessage
	ID, Version       int32 // 0 or -1 unless the client chooses them
	Normalize         bool
}

// Latest stands for the highest version of a subject, and AllVersions for those that its level compares.
const (
	Latest      int32 = -1
	AllVersions int32 = 0
)

// Filter selects versions by whether they are soft-deleted.
type Filter uint8

// The filters.
const (
	Live Filter = iota
	WithDeleted
	OnlyDeleted
)

// Mode says which changes are allowed.
type Mode string

// The modes.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	Import           Mode = "IMPORT"
)

// Config holds settings by their names in the answer of GET /config, such as compatibilityLevel.
type Config map[string]json.RawMessage

// Error is a refusal with Confluent's error_code.
type Error struct {
	Code    int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Status returns the HTTP status.
func (e *Error) Status() int {
	if e.Code < 1000 {
		return e.Code
	}
	return e.Code / 100
}

// The error codes.
const (
	SubjectNotFound       = 40401
	VersionNotFound       = 40402
	SchemaNotFound        = 40403
	SubjectSoftDeleted    = 40404
	SubjectNotSoftDeleted = 40405
	VersionSoftDeleted    = 40406
	VersionNotSoftDeleted = 40407
	ConfigNotFound        = 40408
	ModeNotFound          = 40409
	Incompatible          = 409
	InvalidSchema         = 42201
	InvalidVersion        = 42202
	InvalidConfig         = 42203
	InvalidMode           = 42204
	NotPermitted          = 42205
	StillReferenced       = 42206
	IDMismatch            = 42207
	InvalidSubject        = 42208
	TooLarge              = 42209
)

type Catalog struct{}

var errTodo = errors.ErrUnsupported

func New() *Catalog                     { return &Catalog{} }
func (c *Catalog) Apply(r Record) error { return errTodo }

// Qualify checks a subject, and returns its one spelling: ":.ctx:name", or "name" in the default context.
// Every method does this itself.
func Qualify(subject string) (string, error) { return subject, nil }

// Split returns the context of a subject, "." by default, and its name.
func Split(subject string) (context, name string) { return ".", subject }

// Join is the reverse of Split.
func Join(context, name string) string { return name }

// Alias returns the subject that this one is an alias of, or else the subject itself. Callers apply it first.
func (c *Catalog) Alias(subject string) string { return subject }

// A prefix is "orders" (default context), ":.ctx:orders", or ":*:orders" for all contexts.
func (c *Catalog) Subjects(prefix string, f Filter) []string { return nil }
func (c *Catalog) Schemas(prefix string, f Filter, latestOnly bool) iter.Seq[Version] {
	return func(func(Version) bool) {}
}
func (c *Catalog) Versions(subject string, f Filter) ([]int32, error) { return nil, errTodo }
func (c *Catalog) Version(subject string, version int32, f Filter) (Version, error) {
	return Version{}, errTodo
}

// subject is "", a subject or ":.ctx:". It selects the context.
func (c *Catalog) ByID(id int32, subject string) (Version, error) { return Version{}, errTodo }
func (c *Catalog) UsesOfID(id int32, subject string, f Filter) ([]Version, error) {
	return nil, errTodo
}
func (c *Catalog) ByGUID(guid string) (Version, error)                           { return Version{}, errTodo }
func (c *Catalog) UsesOfGUID(guid string, f Filter) ([]Version, error)           { return nil, errTodo }
func (c *Catalog) MaxID(subject string) int32                                    { return 0 }
func (c *Catalog) Lookup(r Request, f Filter) (Version, error)                   { return Version{}, errTodo }
func (c *Catalog) ReferencedBy(subject string, version int32) ([]Version, error) { return nil, errTodo }
func (c *Catalog) Contexts() []string                                            { return nil }

// LatestWithMetadata returns the highest version whose metadata has all these properties.
func (c *Catalog) LatestWithMetadata(subject string, properties map[string]string, f Filter) (Version, error) {
	return Version{}, errTodo
}

// ReferencedSubject returns the qualified subject that a reference in a schema of subject means.
func ReferencedSubject(subject string, r schema.Reference) string { return r.Subject }

// subject is "" for the global setting, and ":.ctx:" for a context's. inherit is defaultToGlobal.
func (c *Catalog) Config(subject string, inherit bool) (Config, error) { return nil, errTodo }
func (c *Catalog) Mode(subject string, inherit bool) (Mode, error)     { return "", errTodo }

// Compatible returns the messages of an incompatibility with a version, Latest or AllVersions.
func (c *Catalog) Compatible(r Request, version int32) ([]string, error) { return nil, errTodo }
func (c *Catalog) Parse(v Version) (format.Schema, error)                { return nil, errTodo }

// Register returns no records if the subject has the schema already.
func (c *Catalog) Register(r Request) (Version, []Record, error) { return Version{}, nil, errTodo }
func (c *Catalog) DeleteVersion(subject string, version int32, permanent bool) (int32, []Record, error) {
	return 0, nil, errTodo
}
func (c *Catalog) DeleteSubject(subject string, permanent bool) ([]int32, []Record, error) {
	return nil, nil, errTodo
}

// SetConfig takes the body of PUT /config as it is (with "compatibility"), and returns the body of the answer.
func (c *Catalog) SetConfig(subject string, update Config) (Config, []Record, error) {
	return nil, nil, errTodo
}

// DeleteConfig and DeleteMode return the setting as it was.
func (c *Catalog) DeleteConfig(subject string) (Config, []Record, error) { return nil, nil, errTodo }
func (c *Catalog) SetMode(subject string, mode Mode, force bool) (Mode, []Record, error) {
	return "", nil, errTodo
}
func (c *Catalog) DeleteMode(subject string) (Mode, []Record, error) { return "", nil, errTodo }
func (c *Catalog) DeleteContext(context string) ([]Record, error)    { return nil, errTodo }

// ReserveIDs makes sure that no id up to maxID is given to a new schema in the context of subject.
func (c *Catalog) ReserveIDs(subject string, maxID int32) ([]Record, error) { return nil, errTodo }
