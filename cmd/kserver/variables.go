package main

import (
	"errors"
	"fmt"

	"kserver/cluster/configs"
	"kserver/security/providers"
)

// expand resolves variables such as ${env:NAME} in settings. notices lists the variables that have no
// config provider.
func expand(settings []configs.Setting, environ []string) (out []configs.Setting, notices []string, err error) {
	find := func(key string) (found configs.Setting) {
		for _, s := range settings {
			if s.Key == key && s.Layer >= found.Layer {
				found = s
			}
		}
		return found
	}
	all, err := providers.Open(func(key string) string { return find(key).Value }, environ)
	if wrong, ok := errors.AsType[*providers.SettingError](err); ok {
		where := find(wrong.Key).Where
		if where == "" {
			where = find("config.providers").Where
		}
		return nil, nil, fmt.Errorf("%s: %w", where, err)
	}
	var errs []error
	for _, s := range settings {
		value, unknown, err := all.Expand(s.Value)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %s: %w", s.Where, s.Key, err))
		}
		if unknown != "" {
			notices = append(notices, fmt.Sprintf("%s: %s has a variable of provider %q, which is not in config.providers; the variable is not expanded", s.Where, s.Key, unknown))
		}
		if value != s.Value {
			s.Value, s.Written = value, s.Value
		}
		out = append(out, s)
	}
	return out, notices, errors.Join(errs...)
}
