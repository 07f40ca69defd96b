package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/security/acl"
)

// permission is what a route requires of its caller. The zero value lets nobody in.
type permission uint8

const (
	// login is enough for a route that tells nothing about subjects.
	login permission = iota + 1
	// filtered is for a route that names no subject. Its handler returns only what is visible.
	filtered
	read
	write
	remove
	readSettings
	alterSettings
	administer
)

// operations maps a permission to the operation that it needs on the request's subject. A request
// for a whole context, or for none, needs the operation on the cluster.
var operations = [...]struct {
	op   acl.Operation
	name string
}{
	read:          {acl.Describe, "Describe"},
	write:         {acl.Write, "Write"},
	remove:        {acl.Delete, "Delete"},
	readSettings:  {acl.DescribeConfigs, "DescribeConfigs"},
	alterSettings: {acl.AlterConfigs, "AlterConfigs"},
	administer:    {acl.Alter, "Alter"},
}

// Resource returns the name of the topic whose ACLs apply to a qualified subject: orders for
// orders-key and orders-value, and otherwise the subject itself. A context stays in front.
func Resource(subject string) string {
	_, name := catalog.Split(subject)
	for _, suffix := range [...]string{"-key", "-value"} {
		if name != suffix && strings.HasSuffix(name, suffix) {
			return strings.TrimSuffix(subject, suffix)
		}
	}
	return subject
}

// denial is the error for a missing permission. It is audited when the request ends, because a
// handler may run several times.
type denial struct {
	needs    permission
	kind     acl.Resource
	resource string
	// secret describes the subject, if the caller has not named it and so must not learn its name.
	secret string
}

func (d *denial) Error() string {
	on := fmt.Sprintf("the topic %q", d.resource)
	if d.secret != "" {
		on = d.secret
	} else if d.kind == acl.Cluster {
		on = "the cluster"
	}
	return fmt.Sprintf("Access denied: the request needs the ACL operation %s on %s.", operations[d.needs].name, on)
}

// require returns a *denial unless the caller has a permission for a qualified subject.
func (r *request) require(needs permission, subject, secret string) error {
	kind, resource := acl.Topic, Resource(subject)
	if _, name := catalog.Split(subject); name == "" {
		kind, resource = acl.Cluster, acl.ClusterName
	}
	if needs != 0 && r.Access.Allowed(r.caller, operations[needs].op, kind, resource) {
		return nil
	}
	return &denial{needs, kind, resource, secret}
}

// authorize checks the route's permission for the subject that the client has named, or for its alias.
func (r *request) authorize(subject string) error {
	switch {
	case r.route.needs == login || r.route.needs == filtered:
		return nil
	case subject != r.named:
		return r.require(r.route.needs, subject, "the subject that this alias stands for")
	}
	return r.require(r.route.needs, subject, "")
}

// authorizeIn checks what depends on the catalog or on the body.
func (r *request) authorizeIn(c *catalog.Catalog) error {
	if r.subject != r.named {
		if err := r.authorize(r.subject); err != nil {
			return err
		}
	}
	// Ids are shared by all subjects of a context, so choosing one can affect them all.
	if r.mode == catalog.Import || r.route.needs == write && r.schema.ID > 0 {
		if err := r.require(administer, "", ""); err != nil {
			return err
		}
	}
	// An alias sends the requests of other users to its target.
	var alias string
	if value := r.config["alias"]; value != nil && json.Unmarshal(value, &alias) == nil && alias != "" {
		target, err := catalog.Qualify(catalog.ReferencedSubject(r.subject, schema.Reference{Subject: alias}))
		if err != nil {
			return err
		}
		if err := r.require(alterSettings, target, ""); err != nil {
			return err
		}
	}
	return r.requirePosted(c, r.subject)
}

// requirePosted is requireReferences for the schema in the body, and for the version from which it takes tags.
func (r *request) requirePosted(c *catalog.Catalog, subject string) error {
	references := r.schema.References
	if r.schema.PropagateTags {
		latest, _ := c.Version(subject, catalog.Latest, catalog.Live) // without one, there are no tags
		references = slices.Concat(references, latest.References)
	}
	return r.requireReferences(c, subject, references)
}

// requireReferences checks that all that a schema of subject refers to is visible, directly or not:
// parse errors, compatibility reasons and resolved schemas quote it.
func (r *request) requireReferences(c *catalog.Catalog, subject string, references []schema.Reference) error {
	return c.CheckReferenced(subject, references, func(target string) error {
		if err := r.ctx.Err(); err != nil {
			return err
		}
		if _, err := catalog.Qualify(target); err != nil {
			return err
		}
		return r.require(read, target, "every subject that the schema refers to")
	})
}

func (r *request) visible(subject string) bool {
	return r.Access.Allowed(r.caller, acl.Describe, acl.Topic, Resource(subject))
}

// where returns the items for which keep is true.
func where[T any](items iter.Seq[T], keep func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		for item := range items {
			if keep(item) && !yield(item) {
				return
			}
		}
	}
}

func first[T any](items iter.Seq[T]) (item T, ok bool) {
	for item := range items {
		return item, true
	}
	return item, false
}

// visibleOf drops the versions of the subjects that the caller may not describe.
func (r *request) visibleOf(uses iter.Seq[catalog.Use]) iter.Seq[catalog.Use] {
	return where(uses, func(use catalog.Use) bool { return r.visible(use.Subject) })
}

// visibleUses returns the visible ones among all the uses of a schema, and a denial if there is none.
func (r *request) visibleUses(uses iter.Seq[catalog.Use], err error) (iter.Seq[catalog.Use], error) {
	if err == nil {
		_, err = r.firstVisible(uses)
	}
	return r.visibleOf(uses), err
}

func (r *request) firstVisible(uses iter.Seq[catalog.Use]) (catalog.Use, error) {
	if use, ok := first(r.visibleOf(uses)); ok {
		return use, nil
	}
	use, _ := first(uses)
	return catalog.Use{}, &denial{needs: read, kind: acl.Topic, resource: Resource(use.Subject), secret: "a subject that has this schema"}
}

// hiddenReasons replaces the reasons for an incompatibility if the caller may not see them.
const hiddenReasons = "The schema is incompatible with an earlier schema. " +
	"To see why, you need Describe on every subject that the earlier schemas refer to."

// maySeeReasons reports whether all that the subject's versions refer to is visible.
func (r *request) maySeeReasons(c *catalog.Catalog) bool {
	var checked []schema.Reference
	versions, _ := c.Versions(r.subject, catalog.Live) // an error means that there are none
	for _, version := range versions {
		v, _ := c.Version(r.subject, version, catalog.Live)
		if !slices.Equal(v.References, checked) && r.requireReferences(c, v.Subject, v.References) != nil {
			return false
		}
		checked = v.References
	}
	return true
}

// searches reports whether a search that fails in the request's subject continues in a subject of that name in
// another context. A hidden one must not change the result.
func (r *request) searches(namesake string) bool { return !r.namesContext && r.visible(namesake) }

// search calls find for the request's subject and, if that is refused, for its namesakes.
func (r *request) search(c *catalog.Catalog, find func(subject string) (catalog.Version, error)) (catalog.Version, error) {
	v, err := find(r.subject)
	if _, refused := errors.AsType[*catalog.Error](err); !refused {
		return v, err
	}
	for other := range where(c.Namesakes(r.subject), r.searches) {
		if v, err := find(other); err == nil {
			return v, nil
		}
		if err := r.ctx.Err(); err != nil {
			return v, err
		}
	}
	return v, err
}

// visibleContexts returns the default context, and those with a visible subject. A caller who may
// read the settings of contexts sees them all.
func (r *request) visibleContexts(c *catalog.Catalog) iter.Seq[string] {
	if r.require(readSettings, "", "") == nil {
		return c.Contexts()
	}
	return where(c.Contexts(), func(context string) bool {
		if context == "." {
			return true
		}
		_, ok := first(where(c.Subjects(catalog.Join(context, ""), catalog.WithDeleted), r.visible))
		return ok
	})
}

func (r *request) auditDenial(err error) {
	if d, ok := errors.AsType[*denial](err); ok {
		r.Access.Authorize(r.caller, r.route.name, operations[d.needs].op, d.kind, d.resource)
	}
}

// auditChange leaves out requests that change nothing: every producer registers its schema when it starts.
func (r *request) auditChange(changed bool, err error) {
	if _, denied := errors.AsType[*denial](err); !denied && (changed || err != nil) {
		r.Access.Changed(r.caller, r.route.name, r.subject, err)
	}
}
