package schema

import (
	"errors"
	"fmt"

	"kserver/schema/format"
)

// Target is the version of a subject that a Reference leads to.
type Target struct {
	Subject    string // with its context
	Version    int32
	Text       string
	References []Reference
}

// The errors of Dependencies.
var (
	ErrTooManyDependencies = fmt.Errorf("the schema refers to more than %d other schemas", format.MaxDependencies)
	ErrCycle               = errors.New("the references form a cycle")
)

// Dependencies returns the schemas that a schema of subject refers to, directly or not, each after its own dependencies.
// If two references have one name, the first is used. resolve is called for both, with the subject that has the reference.
//
// Errors: ErrTooManyDependencies, ErrCycle, or those of resolve.
func Dependencies(subject string, references []Reference, resolve func(string, Reference) (Target, error)) ([]format.Dependency, error) {
	type version struct {
		subject string
		number  int32
	}
	var (
		found []format.Dependency
		names = map[string]bool{}
		open  = map[version]bool{}
		visit func(subject string, references []Reference) error
	)
	visit = func(subject string, references []Reference) error {
		for _, r := range references {
			target, err := resolve(subject, r)
			v := version{target.Subject, target.Version}
			switch {
			case err != nil:
				return err
			case open[v]:
				return fmt.Errorf("%w through version %d of subject '%s'", ErrCycle, v.number, v.subject)
			case names[r.Name]:
				continue
			case len(names) == format.MaxDependencies:
				return ErrTooManyDependencies
			}
			names[r.Name], open[v] = true, true
			if err := visit(target.Subject, target.References); err != nil {
				return err
			}
			delete(open, v)
			found = append(found, format.Dependency{Name: r.Name, Text: target.Text})
		}
		return nil
	}
	err := visit(subject, references)
	return found, err
}
