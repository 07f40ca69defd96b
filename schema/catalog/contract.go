package catalog

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"kserver/schema"
)

// metadata and ruleSet are the parts of a data contract beside the schema. The registry stores them, and clients
// act on them. Both are immutable, and nil differs from empty.
type metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties textMap             `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

type ruleSet struct {
	MigrationRules []rule `json:"migrationRules,omitempty"`
	DomainRules    []rule `json:"domainRules,omitempty"`
	EncodingRules  []rule `json:"encodingRules,omitempty"`
	EnableAt       string `json:"enableAt,omitempty"`
}

type rule struct {
	Name      string   `json:"name,omitempty"`
	Doc       string   `json:"doc,omitempty"`
	Kind      string   `json:"kind"`
	Mode      string   `json:"mode"`
	Type      string   `json:"type,omitempty"`
	Tags      []string `json:"tags,omitempty"`
	Params    textMap  `json:"params,omitempty"`
	Expr      string   `json:"expr,omitempty"`
	OnSuccess string   `json:"onSuccess,omitempty"`
	OnFailure string   `json:"onFailure,omitempty"`
	Disabled  bool     `json:"disabled"`
}

// textMap takes a number or a boolean for its text, as Confluent's registry does.
type textMap map[string]string

func (m *textMap) UnmarshalJSON(text []byte) error {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(text, &values); err != nil || values == nil {
		*m = nil
		return err
	}
	if *m == nil {
		*m = make(textMap, len(values))
	}
	for key, raw := range values {
		var value string
		if err := json.Unmarshal(raw, &value); err != nil && (raw[0] == '{' || raw[0] == '[') {
			return err
		} else if err != nil {
			value = string(raw)
		}
		(*m)[key] = value
	}
	return nil
}

const (
	// versionProperty is the property in which a registry records the version that a client asked for.
	versionProperty = "confluent:version"

	// maxContractBytes limits the metadata of a request, and its rule set.
	maxContractBytes = 256 << 10
)

func parseMetadata(raw json.RawMessage) (m *metadata, _ error) {
	if err := parseContract("metadata", raw, &m); err != nil {
		return nil, err
	}
	m.normalize()
	return m, nil
}

func parseRuleSet(raw json.RawMessage) (s *ruleSet, _ error) {
	if err := parseContract("rule set", raw, &s); err != nil || s == nil {
		return nil, err
	}
	s.normalize()
	for i, rules := range s.lists() {
		modes := []string{"WRITE", "READ", "WRITEREAD"}
		if i == 0 {
			modes = []string{"UPGRADE", "DOWNGRADE", "UPDOWN"}
		}
		names := map[string]bool{}
		for _, r := range rules {
			switch {
			case r.Name == "" || r.Type == "":
				return nil, refuse(InvalidRuleSet, "Each rule needs a name and a type.")
			case names[r.Name]:
				return nil, refuse(InvalidRuleSet, "Two rules have the name %q.", r.Name)
			case r.Kind != "TRANSFORM" && r.Kind != "CONDITION":
				return nil, refuse(InvalidRuleSet, "Rule %q has the kind %q: use TRANSFORM or CONDITION.", r.Name, r.Kind)
			case !slices.Contains(modes, r.Mode):
				return nil, refuse(InvalidRuleSet, "Rule %q has the mode %q: in its list, use one of %v.", r.Name, r.Mode, modes)
			}
			names[r.Name] = true
		}
	}
	return s, nil
}

func parseContract(what string, raw json.RawMessage, into any) error {
	switch {
	case len(raw) == 0:
		return nil
	case len(raw) > maxContractBytes:
		return refuse(TooLarge, "The %s has %d bytes, and the limit is %d.", what, len(raw), maxContractBytes)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return refuse(InvalidSchema, "Invalid %s: %s.", what, describe(err))
	}
	return nil
}

// describe avoids the names of Go types.
func describe(err error) string {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Sprintf("%.100s cannot be a JSON %.100s", cmp.Or(wrong.Field, "it"), wrong.Value)
	}
	return err.Error()
}

func (m *metadata) normalize() {
	if m == nil {
		return
	}
	for path, tags := range m.Tags {
		m.Tags[path] = sortedSet(tags)
	}
	m.Sensitive = sortedSet(m.Sensitive)
}

func (s *ruleSet) normalize() {
	if s == nil {
		return
	}
	// A list has the room of a longer one if its JSON key was repeated.
	s.MigrationRules, s.DomainRules, s.EncodingRules = trimmed(s.MigrationRules), trimmed(s.DomainRules), trimmed(s.EncodingRules)
	for _, rules := range s.lists() {
		for i := range rules {
			r := &rules[i]
			r.Kind, r.Mode, r.Tags = cmp.Or(r.Kind, "TRANSFORM"), cmp.Or(r.Mode, "WRITEREAD"), sortedSet(r.Tags)
		}
	}
}

func (s *ruleSet) lists() [3][]rule {
	return [3][]rule{s.MigrationRules, s.DomainRules, s.EncodingRules}
}

// HasRule reports whether the version has a rule of a type.
func (v Version) HasRule(ruleType string) bool {
	if v.ruleSet == nil {
		return false
	}
	lists := v.ruleSet.lists()
	return slices.ContainsFunc(lists[:], func(rules []rule) bool {
		return slices.ContainsFunc(rules, func(r rule) bool { return r.Type == ruleType })
	})
}

// equal ignores encrypted values, which differ even if their plaintexts are equal.
func (m *metadata) equal(n *metadata) bool {
	m, n = m.readable(), n.readable()
	return m == n || m != nil && n != nil && maps.Equal(m.Properties, n.Properties) &&
		maps.EqualFunc(m.Tags, n.Tags, slices.Equal) && slices.Equal(m.Sensitive, n.Sensitive)
}

func (s *ruleSet) equal(t *ruleSet) bool {
	return s == t || s != nil && t != nil && bytes.Equal(marshal(s), marshal(t))
}

func (m *metadata) property(name string) (value string, ok bool) {
	if m != nil {
		value, ok = m.Properties[name]
	}
	return value, ok
}

func (m *metadata) withVersion(version int32) *metadata {
	return m.merge(&metadata{Properties: map[string]string{versionProperty: strconv.Itoa(int(version))}})
}

// withoutVersion also reports whether m has the version property.
func (m *metadata) withoutVersion() (*metadata, bool) {
	if _, has := m.property(versionProperty); !has {
		return m, false
	}
	rest := &metadata{m.Tags, maps.Clone(m.Properties), m.Sensitive}
	delete(rest.Properties, versionProperty)
	return rest, true
}

// finds reports whether a request with this metadata means the stored version. A request need not repeat the
// version property.
func (m *metadata) finds(e *entry) bool {
	asked, isAsked := m.property(versionProperty)
	stored, isStored := e.metadata.property(versionProperty)
	switch {
	case isStored && !isAsked:
		return m.merge(&metadata{Properties: map[string]string{versionProperty: stored}}).equal(e.metadata)
	case isAsked && !isStored:
		return asked == strconv.Itoa(int(e.version)) && m.equal(e.metadata.withVersion(e.version))
	}
	return m.equal(e.metadata)
}

// merge returns m with the entries of over on top.
func (m *metadata) merge(over *metadata) *metadata {
	if m == nil || over == nil {
		return cmp.Or(m, over)
	}
	return &metadata{
		Tags: mergeMaps(m.Tags, over.Tags), Properties: mergeMaps(m.Properties, over.Properties),
		Sensitive: sortedSet(slices.Concat(m.Sensitive, over.Sensitive)),
	}
}

// merge returns the rules of s that over does not have by name, followed by those of over.
func (s *ruleSet) merge(over *ruleSet) *ruleSet {
	if s == nil || over == nil {
		return cmp.Or(s, over)
	}
	lists := s.lists()
	for i, rules := range over.lists() {
		names := map[string]bool{}
		for _, r := range rules {
			names[r.Name] = true
		}
		lists[i] = append(slices.DeleteFunc(slices.Clone(lists[i]), func(r rule) bool { return names[r.Name] }), rules...)
	}
	return &ruleSet{lists[0], lists[1], lists[2], cmp.Or(over.EnableAt, s.EnableAt)}
}

func mergeMaps[M ~map[string]V, V any](under, over M) M {
	merged := make(M, len(under)+len(over))
	maps.Copy(merged, under)
	maps.Copy(merged, over)
	return merged
}

// withGUID returns the schema with the GUID that Confluent's registry would give it: the MD5 of all its strings,
// without separators. Records name schemas by it, so it must never change.
func (s content) withGUID() *content {
	b := []byte(s.text)
	add := func(strings ...string) {
		for _, s := range strings {
			b = append(b, s...)
		}
	}
	addMap := func(m map[string]string) {
		for _, key := range slices.SortedFunc(maps.Keys(m), compareUTF16) {
			add(key, m[key])
		}
	}
	for _, r := range s.references {
		add(r.Name, r.Subject)
		b = binary.BigEndian.AppendUint32(b, uint32(r.Version))
	}
	if m := s.metadata; m != nil {
		add("\x01")
		for _, path := range slices.SortedFunc(maps.Keys(m.Tags), compareUTF16) {
			add(path)
			add(m.Tags[path]...)
		}
		addMap(m.Properties)
		add(m.Sensitive...)
	}
	if s.ruleSet != nil {
		add("\x01")
		for _, r := range slices.Concat(s.ruleSet.MigrationRules, s.ruleSet.DomainRules, s.ruleSet.EncodingRules) {
			add(r.Name, r.Doc, r.Kind, r.Mode, r.Type)
			add(r.Tags...)
			addMap(r.Params)
			add(r.Expr, r.OnSuccess, r.OnFailure)
			if r.Disabled {
				add("\x01")
			}
		}
		add(s.ruleSet.EnableAt)
	}
	s.guid = schema.GUID(md5.Sum(b))
	return &s
}

func sortedSet(set []string) []string {
	slices.SortFunc(set, compareUTF16)
	return trimmed(slices.Compact(set))
}

// trimmed returns a copy of s that does not keep its array in memory, as slices.Clone does for an empty s.
func trimmed[E any](s []E) []E { return append([]E(nil), s...) }

// compareUTF16 orders strings as Java does.
func compareUTF16(a, b string) int {
	for a != "" && b != "" {
		r, n := utf8.DecodeRuneInString(a)
		q, m := utf8.DecodeRuneInString(b)
		if r != q {
			return cmp.Or(cmp.Compare(firstUnit(r), firstUnit(q)), cmp.Compare(r, q))
		}
		a, b = a[n:], b[m:]
	}
	return cmp.Compare(len(a), len(b))
}

func firstUnit(r rune) rune {
	if utf16.RuneLen(r) == 2 {
		r, _ = utf16.EncodeRune(r)
	}
	return r
}
