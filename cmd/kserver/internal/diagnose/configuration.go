package diagnose

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"kserver/cluster/configs"
)

const hidden = "[hidden]"

// parse builds a configuration from the settings. It skips invalid settings and lists them in
// problems, so that the other parts can still find the broker. b is nil if no configuration results.
func parse(cfg Config) (b *configs.Broker, problems configs.Problems) {
	if cfg.SettingsErr != nil && len(cfg.Settings) == 0 {
		return nil, nil // the defaults would point to a different broker
	}
	b, err := configs.ParseBroker(cfg.Settings...)
	if err == nil {
		return b, nil
	}
	problems, _ = errors.AsType[configs.Problems](err)
	right := slices.DeleteFunc(slices.Clone(cfg.Settings), func(s configs.Setting) bool {
		return slices.ContainsFunc(problems, func(p configs.Problem) bool { return p.Setting.Key == s.Key })
	})
	if b, err = configs.ParseBroker(right...); err != nil {
		return nil, problems
	}
	return b, problems
}

// writeConfiguration writes the effective settings. It omits even the names of unknown keys, because
// they may be secret: if a continuation backslash is missing, the next line of a private key is parsed
// as a configuration key.
func writeConfiguration(w io.Writer, b *configs.Broker, problems configs.Problems) error {
	for _, p := range problems {
		text := p.String()
		if p.Setting.Key != "" && !known(p.Setting.Key) {
			text = p.Setting.Where + ": unknown configuration key; its name and value are left out here"
		}
		fmt.Fprintf(w, "# PROBLEM, the broker does not start: %s\n", strings.ReplaceAll(text, "\n", " "))
	}
	if b == nil {
		return errors.New("these settings do not form a valid configuration")
	}
	for _, notice := range b.Notices {
		fmt.Fprintf(w, "# %s\n", strings.ReplaceAll(notice, "\n", " "))
	}
	settings := b.Effective()
	slices.SortStableFunc(settings, func(a, b configs.Effective) int { return cmp.Compare(b.Layer, a.Layer) }) // defaults last
	for _, e := range settings {
		if e.Def.Internal && e.Layer == configs.FromDefault {
			continue
		}
		value := strings.ReplaceAll(e.Value, "\n", `\n`)
		if value != "null" && mayBeSecret(e.Def) {
			value = hidden
		}
		fmt.Fprintf(w, "%s=%s  # %s\n", e.Def.Name, value, e.From)
	}
	return nil
}

// known reports whether a key is valid in a broker's configuration.
func known(key string) bool {
	_, ok := definition(key)
	return ok
}

func definition(key string) (*configs.Def, bool) {
	if defs := configs.FindKeys(key); len(defs) > 0 && strings.EqualFold(defs[0].Name, key) {
		return defs[0], true
	}
	return nil, false
}

// mayBeSecret reports whether a key's value must be kept out of the archive. That includes the
// parameters of config providers, whose meaning is unknown here.
func mayBeSecret(d *configs.Def) bool {
	return d.Sensitive() || strings.HasPrefix(d.Name, "config.providers.") && strings.Contains(d.Name, ".param.")
}
