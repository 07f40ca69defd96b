package schemas

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

// globalScope is the context whose settings all others inherit. No registry lists it.
const globalScope = ":.__GLOBAL:"

// snapshot is the content of a registry. The API has no way to list settings, so it lacks those of
// subjects that have no versions.
type snapshot struct {
	// scopes are "", the contexts and the subjects, in this order.
	scopes []string
	// versions are sorted by subject and version, and include the soft-deleted ones.
	versions []Version
	index    map[versionKey]int
	// warnings say what may be missing, in words for the source of an import.
	warnings []string
	// configs and modes hold the scopes' own values.
	configs, modes map[string]Values
}

func (s *snapshot) find(k versionKey) (Version, bool) {
	if i, ok := s.index[k]; ok {
		return s.versions[i], true
	}
	return Version{}, false
}

// snapshot reads all versions, and the settings of the given scopes. Nil means the registry's own scopes.
func (c *Client) snapshot(ctx context.Context, scopes []string) (*snapshot, error) {
	contexts, subjects, err := c.allSubjects(ctx)
	if err != nil {
		return nil, err
	}
	lists := make([][]Version, len(subjects))
	err = each(ctx, len(subjects), func(ctx context.Context, i int) (err error) {
		lists[i], err = c.Versions(ctx, subjects[i], true)
		if IsNotFound(err) { // Karapace lists subjects that have only settings
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if scopes == nil {
		if has, err := c.hasGlobalSettings(ctx); err != nil {
			return nil, err
		} else if has && !slices.Contains(contexts, globalScope) {
			contexts = slices.Insert(contexts, 0, globalScope)
		}
		scopes = slices.Concat([]string{""}, contexts, subjects)
	}
	s := &snapshot{scopes: scopes, versions: slices.Concat(lists...), index: make(map[versionKey]int)}
	if len(subjects) == subjectsPage {
		s.warnings = append(s.warnings, fmt.Sprintf(
			"the source lists exactly %d subjects; if it is Apicurio, raise apicurio.ccompat.max-subjects and import again", subjectsPage))
	}
	if err := c.Fill(ctx, s.versions); err != nil {
		return nil, err
	}
	s.versions = slices.DeleteFunc(s.versions, func(v Version) bool {
		if v.Deleted && v.Text == "" {
			s.warnings = append(s.warnings, fmt.Sprintf("%s is not copied: it is soft-deleted, and the source does not return it", v))
			return true
		}
		return false
	})
	for i, v := range s.versions {
		s.index[versionKey{v.Subject, v.Version}] = i
	}
	if s.configs, err = c.getAll(ctx, Compatibility(), scopes); err != nil {
		return nil, err
	}
	if s.modes, err = c.getAll(ctx, Mode(), scopes); err != nil {
		return nil, err
	}
	// Apicurio, which has no modes, reports NONE for subjects that inherit it. As their own level, it would
	// override a later global one.
	inheritsNone := len(s.modes) == 0 && Compatibility().Main(s.configs[""]) == "NONE"
	for _, subject := range subjects {
		config := s.configs[subject]
		if inheritsNone && len(config) == 1 && Compatibility().Main(config) == "NONE" {
			delete(s.configs, subject)
		}
		if alias, _ := config["alias"].(string); alias != "" {
			s.warnings = append(s.warnings, fmt.Sprintf("subject %s is an alias of %s in the source, so its own versions are not copied; "+
				"if records have their ids, import without the alias", subject, alias))
		}
	}
	return s, nil
}

// hasGlobalSettings reports whether globalScope has more than the defaults. A registry without this context may
// refuse its name.
func (c *Client) hasGlobalSettings(ctx context.Context) (bool, error) {
	for setting, fallback := range map[Setting]string{Compatibility(): "BACKWARD", Mode(): ReadWrite} {
		v, err := c.Get(ctx, setting, globalScope, false)
		if err != nil && !isRefusal(err) {
			return false, err
		}
		if err == nil && !setting.Values(fallback).include(v) {
			return true, nil
		}
	}
	return false, nil
}

// allSubjects returns the scopes of the contexts other than the default, and the subjects of all contexts.
func (c *Client) allSubjects(ctx context.Context) (contexts, subjects []string, err error) {
	if subjects, err = c.Subjects(ctx, "", true); err != nil {
		return nil, nil, err
	}
	var names []string
	if err := c.do(ctx, request{"contexts", http.MethodGet, "/contexts", nil, nil}, &names); err != nil && !isAbsent(err) {
		return nil, nil, err
	}
	for _, name := range names {
		if prefix := contextOf(contextPrefix(name)); prefix != "" {
			more, err := c.Subjects(ctx, prefix, true)
			if err != nil {
				return nil, nil, err
			}
			contexts, subjects = append(contexts, prefix), append(subjects, more...)
		}
	}
	for _, subject := range subjects {
		if prefix := contextOf(subject); prefix != "" {
			contexts = append(contexts, prefix)
		}
	}
	slices.Sort(contexts)
	slices.Sort(subjects)
	return slices.Compact(contexts), slices.Compact(subjects), nil
}

func (c *Client) getAll(ctx context.Context, s Setting, scopes []string) (map[string]Values, error) {
	list := make([]Values, len(scopes))
	err := each(ctx, len(scopes), func(ctx context.Context, i int) (err error) {
		list[i], err = c.Get(ctx, s, scopes[i], false)
		if err == nil && s.Main(list[i]) == "NONE" { // Apicurio's answer for a subject without its own level
			var applies Values
			if applies, err = c.Get(ctx, s, scopes[i], true); s.Main(applies) != "NONE" {
				list[i] = nil
			}
		}
		return err
	})
	all := make(map[string]Values)
	for i, v := range list {
		if v != nil {
			all[scopes[i]] = v
		}
	}
	return all, err
}
