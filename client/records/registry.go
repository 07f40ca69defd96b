package records

import (
	"errors"
	"iter"
	"sync"

	"kserver/client/records/payload"
	"kserver/schema"
	"kserver/schema/catalog"
)

// maxRemembered limits the schemas that a view of a registry holds.
const maxRemembered = 256

// FromRegistry returns a view of a registry in this process, for one request of a user who need not be
// able to read the registry's topic. snapshot is called at most once, at the first lookup. visible
// reports whether the user may see a subject. Fingerprints, and the ids that the registry does not
// show, are looked up in fallback.
func FromRegistry(snapshot func() (*catalog.Catalog, error), visible func(subject string) bool, fallback payload.Schemas) payload.Schemas {
	return &registryView{Schemas: fallback, snapshot: sync.OnceValues(snapshot), visible: visible, found: make(map[use]*payload.Schema)}
}

type registryView struct {
	payload.Schemas
	snapshot func() (*catalog.Catalog, error)
	visible  func(subject string) bool

	mu    sync.Mutex
	found map[use]*payload.Schema // a nil value: not in the registry
}

// ByID implements payload.Schemas.
func (r *registryView) ByID(id schema.ID, subject string) (*payload.Schema, error) {
	r.mu.Lock()
	found, ok := r.found[use{id, subject}]
	if !ok {
		if len(r.found) == maxRemembered {
			clear(r.found)
		}
		found = r.find(id, subject)
		r.found[use{id, subject}] = found
	}
	r.mu.Unlock()
	if found != nil {
		return found, nil
	}
	return r.Schemas.ByID(id, subject)
}

func (r *registryView) find(id schema.ID, subject string) *payload.Schema {
	c, err := r.snapshot()
	if err != nil {
		return nil
	}
	uses, err := c.UsesOfID(id.Number, c.SubjectOfID(id.Number, subject, r.visible), catalog.WithDeleted)
	if id.Number == 0 {
		uses, err = c.UsesOfGUID(id.String(), catalog.WithDeleted)
	}
	if err != nil {
		return nil
	}
	chosen, ok := r.choose(uses, subject)
	if !ok {
		return nil
	}
	v, err := c.Version(chosen.Subject, chosen.Version, catalog.WithDeleted)
	if err != nil {
		return nil
	}
	found := describe(v)
	if v.Type != schema.JSON {
		if !r.referencesVisible(c, v) {
			return nil
		}
		found.Parsed, found.Err = c.Parse(v)
	}
	return found
}

// referencesVisible reports whether the user may see all that v refers to, directly or not. A decoded
// record shows their names.
func (r *registryView) referencesVisible(c *catalog.Catalog, v catalog.Version) bool {
	err := c.CheckReferenced(v.Subject, v.References, func(subject string) error {
		if !r.visible(subject) {
			return errors.New("the subject is hidden")
		}
		return nil
	})
	return err == nil
}

// choose returns a visible version, if possible one of the subject.
func (r *registryView) choose(uses iter.Seq[catalog.Use], subject string) (catalog.Use, bool) {
	for _, anySubject := range []bool{false, true} {
		for v := range uses {
			if _, name := catalog.Split(v.Subject); (anySubject || name == subject) && r.visible(v.Subject) {
				return v, true
			}
		}
	}
	return catalog.Use{}, false
}
