package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"kserver/client"
	"kserver/schema"
	"kserver/schema/format"
)

// The modes that an import acts on.
const (
	ReadWrite  = "READWRITE"
	ImportMode = "IMPORT"
)

// Import is what must change in a target registry so that it has everything that a source has. Nothing
// is ever removed from the target for good, and a plan made after an interruption holds the rest.
type Import struct {
	// Conflicts are the reasons why the import is impossible.
	Conflicts []string
	// Warnings are the reasons why it may be incomplete.
	Warnings []string
	// Add holds the missing versions, each after those that it refers to.
	Add []Version
	// Delete holds the versions to soft-delete, each before those that it refers to.
	Delete []Version
	// Present counts the source's versions that the target has.
	Present        int
	Configs, Modes []SettingChange
	Reserve        []Reservation

	target         *Client
	source, before *snapshot
}

// SettingChange is a change of a scope's own values.
type SettingChange struct {
	Scope    string
	Old, New Values
}

// PlanImport reads both registries, and changes nothing.
func PlanImport(ctx context.Context, source, target *Client) (*Import, error) {
	const whole = "an import copies a whole registry with all its contexts: remove /contexts/NAME from the URL of the %s"
	switch {
	case source.context != "":
		return nil, client.Usagef(whole, "source")
	case target.context != "":
		return nil, client.Usagef(whole, "target")
	}
	if _, err := target.Get(ctx, Mode(), "", true); err != nil { // fail before the long read of the source
		return nil, err
	}
	p := &Import{target: target}
	var err error
	if p.source, err = source.snapshot(ctx, nil); err != nil {
		return nil, err
	}
	if p.before, err = target.snapshot(ctx, p.source.scopes); err != nil {
		return nil, err
	}
	p.Warnings = p.source.warnings
	p.planVersions()
	p.checkGUIDs()
	p.planSettings()
	return p, p.planReservations(ctx, source)
}

func (p *Import) conflict(format string, args ...any) {
	p.Conflicts = append(p.Conflicts, fmt.Sprintf(format, args...))
}

func (p *Import) planVersions() {
	type idKey struct {
		context string
		id      int32
	}
	type owner struct {
		Version
		in   *snapshot
		name string
	}
	owners := make(map[idKey]owner)
	for _, v := range p.before.versions {
		owners[idKey{contextOf(v.Subject), v.ID}] = owner{v, p.before, "target"}
	}
	for _, v := range p.ordered() {
		there, present := p.before.find(versionKey{v.Subject, v.Version})
		id := idKey{contextOf(v.Subject), v.ID}
		other, taken := owners[id]
		switch {
		case v.ID <= 0:
			p.conflict("%s has id %d in the source, and ids must be positive", v, v.ID)
		case present && there.ID != v.ID:
			p.conflict("%s has id %d in the source, and id %d in the target", v, v.ID, there.ID)
		case taken && !sameSchema(v, p.source, other.Version, other.in):
			p.conflict("id %d is %s in the source, and another schema in the %s: %s", v.ID, v, other.name, other.Version)
		case present:
			if p.Present++; there.Deleted && !v.Deleted {
				p.Warnings = append(p.Warnings, fmt.Sprintf("%s stays soft-deleted in the target; to copy it again, delete it permanently there", v))
			}
		default:
			p.Add = append(p.Add, v)
			if _, err := p.source.parse(v); err != nil {
				const opaque = "kserver can serve %s, but cannot decode its records or check a next version: %v"
				p.Warnings = append(p.Warnings, fmt.Sprintf(opaque, v, err))
			}
		}
		if !taken {
			owners[id] = owner{v, p.source, "source"}
		}
		if v.Deleted && !there.Deleted {
			p.Delete = append(p.Delete, v)
		}
	}
	slices.Reverse(p.Delete)
}

// ordered returns the source's versions, each after those that it refers to. The highest id of each
// context comes as early as possible: from then on the target gives new schemas ids that the source
// has not used, even if the import is interrupted.
func (p *Import) ordered() []Version {
	const visiting, visited = 1, 2
	state := make(map[versionKey]int)
	var order []Version
	var visit func(v Version)
	visit = func(v Version) {
		key := versionKey{v.Subject, v.Version}
		if state[key] == visiting {
			p.conflict("%s refers to itself in the source, directly or not", v)
		}
		if state[key] != 0 {
			return
		}
		state[key] = visiting
		for _, r := range v.References {
			k := versionKey{Referenced(v.Subject, r), r.Version}
			if needed, ok := p.source.find(k); ok {
				visit(needed)
			} else {
				p.conflict("%s refers to %s, which the source does not list", v, versionName(k.subject, k.version))
			}
		}
		state[key] = visited
		order = append(order, v)
	}
	for _, v := range slices.Concat(p.source.highest(), p.source.versions) {
		visit(v)
	}
	return order
}

// sameSchema reports whether two versions, each in its own registry, may share an id. Registries
// differ in how they format a schema's text.
func sameSchema(a Version, inA *snapshot, b Version, inB *snapshot) bool {
	// The versions that they refer to are compared on their own.
	if !sameContract(a, b) || !maps.EqualFunc(inA.dependencies(a), inB.dependencies(b), func(x, y Version) bool {
		return x.Subject == y.Subject && x.Version == y.Version
	}) {
		return false
	}
	if a.Text == b.Text {
		return true
	}
	parsedA, errA := inA.parse(a)
	parsedB, errB := inB.parse(b)
	return errA == nil && errB == nil && parsedA.Normalized() == parsedB.Normalized()
}

func sameContract(a, b Version) bool {
	return a.Type == b.Type && sameJSON(a.Metadata, b.Metadata) && sameJSON(a.RuleSet, b.RuleSet)
}

// dependencies returns the versions that v refers to, directly or not, by the name of the first reference to each.
func (s *snapshot) dependencies(v Version) map[string]Version {
	found := make(map[string]Version)
	// ordered reports a missing version and a cycle.
	_, _ = schema.Dependencies(v.Subject, v.References, func(subject string, r schema.Reference) (schema.Target, error) {
		k := versionKey{Referenced(subject, r), r.Version}
		needed, _ := s.find(k)
		if _, seen := found[r.Name]; !seen {
			found[r.Name] = needed
		}
		return schema.Target{Subject: k.subject, Version: k.version, References: needed.References}, nil
	})
	return found
}

// checkGUIDs finds the GUIDs that would name two schemas. Unlike ids, they are shared by all contexts.
func (p *Import) checkGUIDs() {
	inTarget, inSource := make(map[string]Version), make(map[string]Version)
	for _, v := range p.before.versions {
		if _, copied := p.source.find(versionKey{v.Subject, v.Version}); !copied {
			inTarget[v.GUID] = v
		}
	}
	for _, v := range p.source.versions {
		if v.GUID == "" {
			continue
		}
		differs := func(other Version, in *snapshot) bool {
			sameText := func(x, y Version) bool { return x.Text == y.Text }
			return !sameContract(v, other) || !maps.EqualFunc(p.source.dependencies(v), in.dependencies(other), sameText)
		}
		_, present := p.before.find(versionKey{v.Subject, v.Version})
		if other, taken := inTarget[v.GUID]; taken && !present && differs(other, p.before) {
			p.conflict("GUID %s is %s in the source, and another schema in the target: %s", v.GUID, v, other)
		}
		if other, taken := inSource[v.GUID]; !taken {
			inSource[v.GUID] = v
		} else if differs(other, p.source) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s and %s are different schemas with one GUID in the source", other, v))
		}
	}
}

// sameJSON compares two JSON values, of which one may omit what is empty in the other.
func sameJSON(a, b json.RawMessage) bool {
	decode := func(raw json.RawMessage) (v any) {
		_ = json.Unmarshal(raw, &v) // fails only for a missing value
		return withoutEmpty(v)
	}
	return reflect.DeepEqual(decode(a), decode(b))
}

// withoutEmpty removes the fields that are null, false or empty. It returns nil if nothing remains.
func withoutEmpty(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name, field := range v {
			if v[name] = withoutEmpty(field); v[name] == nil {
				delete(v, name)
			}
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		for i := range v {
			v[i] = withoutEmpty(v[i])
		}
		if len(v) == 0 {
			return nil
		}
	case bool:
		if !v {
			return nil
		}
	}
	return v
}

func (s *snapshot) parse(v Version) (format.Schema, error) {
	parsed, _, err := parse(v, func(k versionKey) (Version, error) {
		if needed, ok := s.find(k); ok {
			return needed, nil
		}
		return Version{}, errors.New("a reference is missing")
	})
	return parsed, err
}

func (p *Import) planSettings() {
	for _, scope := range p.source.scopes {
		old, config := p.before.configs[scope], p.source.configs[scope]
		if config == nil && old != nil && scope != "" || !old.include(config) {
			p.Configs = append(p.Configs, SettingChange{scope, old, config})
		}
		if old, mode := p.before.modes[scope], p.finalMode(scope); Mode().Main(old) != Mode().Main(mode) {
			p.Modes = append(p.Modes, SettingChange{scope, old, mode})
		}
	}
}

func (v Values) include(other Values) bool {
	for key, value := range other {
		if !reflect.DeepEqual(v[key], value) {
			return false
		}
	}
	return true
}

// finalMode returns the own mode that a scope gets from the source.
func (p *Import) finalMode(scope string) Values {
	writable := func(scope string) bool {
		mode := Mode().Main(p.source.modes[scope])
		return mode == "" || mode == ReadWrite
	}
	switch {
	case scope == "" && writable(""): // also for a source without modes
		return Mode().Values(ReadWrite)
	case writable(scope) && writable(contextOf(scope)) && writable(""):
		return nil // some registries report READWRITE for every subject, which would override a later global mode
	}
	return p.source.modes[scope]
}
