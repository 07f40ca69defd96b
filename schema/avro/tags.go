package avro

import (
	"encoding/json"
	"slices"

	"kserver/schema/format"
)

// WithTagsOf returns the text of s with the inline tags that previous has on records and fields of the same names.
// previous is a *Schema.
func (s *Schema) WithTagsOf(previous format.Schema) (string, error) {
	old, own := previous.(*Schema), make(map[name]*node)
	for _, n := range s.defined {
		own[n.name] = n
	}
	records := slices.Clone(old.defined)
	for full, n := range old.inherited {
		if own[full] != nil { // s has a referenced type written out
			records = append(records, n)
		}
	}
	retagged := make(map[*annotation][]property)
	for _, from := range records {
		if from.kind != "record" || s.inherited[from.name] != nil {
			continue
		}
		to := own[from.name]
		if to == nil {
			to = new(node)
		}
		if tags := from.tags(); len(tags) > 0 {
			if to.kind != "record" {
				return "", format.NoPlaceForTags(from.name.String())
			}
			retagged[&to.annotation] = to.withTags(tags)
		}
		for _, f := range from.fields {
			if tags := f.tags(); len(tags) > 0 {
				i, ok := to.index[f.name]
				if !ok || to.kind != "record" {
					return "", format.NoPlaceForTags(from.name.String() + "." + f.name)
				}
				retagged[&to.fields[i].annotation] = to.fields[i].withTags(tags)
			}
		}
	}
	return s.printWith(printer{style: stored, retagged: retagged})
}

func isTags(p property) bool { return p.key == format.TagsProperty }

func (a annotation) tags() (tags []string) {
	if i := slices.IndexFunc(a.properties, isTags); i >= 0 {
		for _, item := range reparse(a.properties[i].raw).items {
			if item.isString() {
				tags = append(tags, item.text())
			}
		}
	}
	return tags
}

// withTags returns the properties of a, with more tags.
func (a annotation) withTags(tags []string) []property {
	missing := format.MissingTags(a.tags(), tags)
	if len(missing) == 0 {
		return a.properties
	}
	raw, _ := json.Marshal(append(a.tags(), missing...)) // every string has a JSON form
	properties, tagged := slices.Clone(a.properties), property{format.TagsProperty, string(raw)}
	if i := slices.IndexFunc(properties, isTags); i >= 0 {
		properties[i] = tagged
		return properties
	}
	return append(properties, tagged)
}
