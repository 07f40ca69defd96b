package catalog

import "fmt"

// Error is a refusal.
type Error struct {
	// Code is Confluent's error_code.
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
	InvalidSubject        = 42208
	TooLarge              = 42209
	InvalidRuleSet        = 42210
	ContextNotEmpty       = 42211
)

func refuse(code int, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

// Some clients look for "not found" in these messages.

func subjectNotFound(subject string) error {
	return refuse(SubjectNotFound, "Subject '%s' not found.", subject)
}

func versionNotFound(version int32) error {
	return refuse(VersionNotFound, "Version %d not found.", version)
}

func schemaNotFound() error { return refuse(SchemaNotFound, "Schema not found") }

func invalidSchema(err error) error { return refuse(InvalidSchema, "Invalid schema: %v", err) }
