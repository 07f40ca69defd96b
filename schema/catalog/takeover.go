package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file handles what another registry has stored, and this one cannot carry over.

// encryptedProperty marks metadata whose sensitive properties Confluent's registry has encrypted with a secret of its
// own. The ciphertext stays in the version's record, but is no value: clients never see it, and no version inherits it.
const encryptedProperty = "__enc__"

func (m *metadata) isEncrypted() bool {
	_, marked := m.property(encryptedProperty)
	return marked && len(m.Sensitive) > 0
}

// hides reports whether the value of a property is unknown.
func (m *metadata) hides(name string) bool {
	return m.isEncrypted() && slices.Contains(m.Sensitive, name)
}

// readable returns m without its encrypted properties. Sensitive still names them.
func (m *metadata) readable() *metadata {
	if !m.isEncrypted() {
		return m
	}
	rest := &metadata{m.Tags, maps.Clone(m.Properties), m.Sensitive}
	delete(rest.Properties, encryptedProperty)
	for _, name := range m.Sensitive {
		delete(rest.Properties, name)
	}
	return rest
}

// isPlaintextOf reports whether e has m in encrypted form. The GUID tells, because it was computed before the encryption.
func (m *metadata) isPlaintextOf(e *entry) bool {
	if m == nil || !e.metadata.isEncrypted() {
		return false
	}
	if version, ok := e.metadata.property(versionProperty); ok {
		m = (&metadata{Properties: textMap{versionProperty: version}}).merge(m)
	}
	return e.withMetadata(m).guid == e.guid
}

// Unsupported returns what the log holds and this registry cannot act on: for each consequence, where it applies.
func (c *Catalog) Unsupported() map[string][]string {
	places := map[string][]string{}
	for item := range c.unsupported.all() {
		consequence, place, _ := strings.Cut(item, "\n")
		places[consequence] = append(places[consequence], place)
	}
	return places
}

// UnsupportedCount returns the number of places in Unsupported, in constant time.
func (c *Catalog) UnsupportedCount() int { return c.unsupported.rows.len }

// replaceUnsupported updates c.unsupported with the results of one of the functions below.
func (c *Catalog) replaceUnsupported(before, after []string) {
	for _, item := range before {
		c.unsupported.delete(c.owner, item)
	}
	for _, item := range after {
		c.unsupported.set(c.owner, item, struct{}{})
	}
}

func (e *entry) unsupported() (items []string) {
	note := func(consequence string) {
		items = append(items, fmt.Sprintf("%s\nversion %d of %s", consequence, e.version, scopeName(e.subject)))
	}
	if e.metadata.isEncrypted() {
		note("encrypted metadata properties cannot be read, and are left out")
	}
	if v := (Version{ruleSet: e.ruleSet}); v.HasRule("ENCRYPT") || v.HasRule("ENCRYPT_PAYLOAD") {
		note("clients cannot run encryption rules, because the DEK registry is missing")
	}
	return items
}

// unsupported returns one item at most, because a record may have any number of settings.
func (config Config) unsupported(scope string) []string {
	var fields []string
	for field, value := range config {
		if _, err := checkSetting(scope, field, value); err != nil && string(value) != `""` {
			fields = append(fields, field)
		}
	}
	if slices.Sort(fields); fields == nil {
		return nil
	}
	return []string{fmt.Sprintf("settings are not supported\n%.200s of %s", strings.Join(fields, ", "), scopeName(scope))}
}

func (m Mode) unsupported(scope string) []string {
	if m.known() {
		return nil
	}
	return []string{fmt.Sprintf("unknown modes act as READONLY\n%.40s of %s", m, scopeName(scope))}
}

func scopeName(scope string) string {
	if scope == "" {
		return "the registry"
	}
	return "'" + scope + "'"
}
