package schemas

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
)

// unlocked returns the scopes that must be in the mode IMPORT. The whole registry is among them, so
// that no client takes an id while the import runs.
func (p *Import) unlocked() []string {
	changed := make(map[string]bool)
	for _, v := range slices.Concat(p.Add, p.Delete) {
		changed[v.Subject], changed[contextOf(v.Subject)], changed[""] = true, true, true
	}
	for _, c := range p.Configs {
		changed[c.Scope], changed[contextOf(c.Scope)], changed[""] = true, true, true
	}
	return slices.DeleteFunc(slices.Clone(p.source.scopes), func(scope string) bool {
		return !changed[scope] || scope != contextOf(scope) && p.before.modes[scope] == nil
	})
}

// Outcome is the result of Run.
type Outcome struct {
	Added, Deleted int
	// Refused holds the errors of single versions and settings, after which the import went on.
	Refused []error
	// LeftInImport holds the scopes that may still be in the mode IMPORT.
	LeftInImport []string
}

// Run makes the changes. A plan with conflicts must not be run. progress is called after each added version.
//
// If anything fails, the modes return to what they were, even after ctx has ended.
func (p *Import) Run(ctx context.Context, progress func(added int)) (Outcome, error) {
	var out Outcome
	opened := make(map[string]bool)
	var err error
	for _, scope := range p.unlocked() {
		err = p.target.Set(ctx, Mode(), scope, Mode().Values(ImportMode), true)
		if !isRefusal(err) { // after another error, the outcome is unknown
			opened[scope] = true
		}
		if err != nil {
			break
		}
	}
	if err == nil {
		err = p.copy(ctx, &out, progress)
	}
	modes := make(map[string]Values)
	for scope := range opened {
		modes[scope] = p.before.modes[scope]
	}
	if err == nil && len(out.Refused) == 0 {
		for _, c := range p.Modes {
			modes[c.Scope] = c.New
		}
	}
	failed := p.setModes(context.WithoutCancel(ctx), modes, opened, &out)
	return out, cmp.Or(err, failed)
}

// setModes sets the given modes, and notes the scopes that may remain in the mode IMPORT. opened are
// those that Run has put into it.
func (p *Import) setModes(ctx context.Context, modes map[string]Values, opened map[string]bool, out *Outcome) error {
	var first, failed error
	for _, scope := range slices.Backward(p.source.scopes) { // the whole registry last
		mode, ok := modes[scope]
		if !ok {
			if Mode().Main(p.before.modes[scope]) == ImportMode {
				out.LeftInImport = append(out.LeftInImport, scope)
			}
			continue
		}
		if failed == nil || isRefusal(failed) { // do not wait for a broken registry once for each scope
			failed = p.target.Set(ctx, Mode(), scope, mode, Mode().Main(mode) == ImportMode)
		}
		wasImport := opened[scope] || Mode().Main(p.before.modes[scope]) == ImportMode
		if failed != nil && wasImport || failed == nil && Mode().Main(mode) == ImportMode {
			out.LeftInImport = append(out.LeftInImport, scope)
		}
		first = cmp.Or(first, failed)
	}
	return first
}

// isRefusal reports whether the registry has certainly not made a change.
func isRefusal(err error) bool { return status(err) >= 400 && status(err) < 500 }

// copy writes the versions and configurations. It goes on after a refusal, so that one schema that the
// target does not accept cannot hold back the others.
func (p *Import) copy(ctx context.Context, out *Outcome, progress func(added int)) error {
	note := func(err error, done *int) error {
		switch {
		case err == nil:
			*done++
		case isRefusal(err) && status(err) != http.StatusUnauthorized:
			out.Refused = append(out.Refused, err)
			return nil
		}
		return err
	}
	for _, r := range p.Reserve {
		if err := note(p.target.do(ctx, maxIDRequest(http.MethodPut, r.Scope, maxIDBody{r.MaxID}), nil), new(int)); err != nil {
			return err
		}
	}
	missing := make(map[versionKey]bool)
	for _, v := range p.Add {
		body := Version{Version: v.Version, ID: v.ID, GUID: v.GUID, Schema: v.body()}
		var got Version
		err := p.target.do(ctx, request{v.String(), http.MethodPost, versionsPath(v.Subject, All), nil, body}, &got)
		if err == nil && got.ID != v.ID {
			return fmt.Errorf("%s got id %d instead of %d: the target cannot import ids", v, got.ID, v.ID)
		}
		if err != nil {
			missing[versionKey{v.Subject, v.Version}] = true
		}
		if err := note(err, &out.Added); err != nil {
			return err
		}
		progress(out.Added)
	}
	for _, v := range p.Delete {
		if missing[versionKey{v.Subject, v.Version}] {
			continue
		}
		if err := note(p.target.Delete(ctx, v.Subject, v.Version, false), &out.Deleted); err != nil {
			return err
		}
	}
	for _, c := range p.Configs {
		if err := note(p.target.Set(ctx, Compatibility(), c.Scope, c.New, false), new(int)); err != nil {
			return err
		}
	}
	return nil
}
