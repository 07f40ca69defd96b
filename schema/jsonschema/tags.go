package jsonschema

import (
	"bytes"
	"encoding/json"
	"maps"
	"strconv"

	"kserver/schema/format"
)

// tagTree holds the inline tags of a JSON value, and those below it by key or index. It has no branch without tags.
type tagTree struct {
	tags  []string
	below map[string]*tagTree
}

// findTags returns nil if there are none.
func findTags(v any) *tagTree {
	t := tagTree{below: map[string]*tagTree{}}
	switch v := v.(type) {
	case map[string]any:
		t.tags = tagsIn(v[format.TagsProperty])
		for key, member := range v {
			t.below[key] = findTags(member)
		}
	case []any:
		for i, item := range v {
			t.below[strconv.Itoa(i)] = findTags(item)
		}
	}
	if maps.DeleteFunc(t.below, func(_ string, b *tagTree) bool { return b == nil }); len(t.tags)+len(t.below) == 0 {
		return nil
	}
	return &t
}

func tagsIn(list any) (tags []string) {
	items, _ := list.([]any)
	for _, item := range items {
		if tag, ok := item.(string); ok {
			tags = append(tags, tag)
		}
	}
	return tags
}

// WithTagsOf returns the text of s with the inline tags that previous, a JSON schema, has in the same places.
func (s *schema) WithTagsOf(previous format.Schema) (string, error) {
	document, _, _ := decode(previous.Text()) // Parse has decoded it
	text, err := findTags(document).addTo([]byte(s.text), "#")
	return string(text), err
}

// addTo returns compact JSON with the tags. It keeps the order of keys, which is part of a schema's identity.
func (t *tagTree) addTo(text []byte, path string) ([]byte, error) {
	if t == nil {
		return text, nil
	}
	isObject := text[0] == '{'
	if !isObject && (text[0] != '[' || len(t.tags) > 0) {
		return nil, format.NoPlaceForTags(path)
	}
	var members [][]byte
	in, tags, unplaced := json.NewDecoder(bytes.NewReader(text)), t.tags, maps.Clone(t.below)
	for _, _ = in.Token(); in.More(); { // Parse has decoded the text, so the decoder does not fail
		key, label := strconv.Itoa(len(members)), []byte(nil)
		if isObject {
			token, _ := in.Token()
			key, _ = token.(string)
			label = append(appendString(nil, key), ':')
		}
		var member json.RawMessage
		err := in.Decode(&member)
		if key == format.TagsProperty && tags != nil {
			member, tags = mergeTags(member, tags), nil
		} else if below := t.below[key]; below != nil {
			member, err = below.addTo(member, path+"/"+pointerEscaper.Replace(key))
		}
		if err != nil {
			return nil, err
		}
		delete(unplaced, key)
		members = append(members, append(label, member...))
	}
	if len(unplaced) > 0 {
		return nil, format.NoPlaceForTags(path + "/" + pointerEscaper.Replace(sortedKeys(unplaced)[0]))
	}
	if tags != nil {
		members = append(members, append(append(appendString(nil, format.TagsProperty), ':'), mergeTags(nil, tags)...))
	}
	return append(append([]byte{text[0]}, bytes.Join(members, []byte(","))...), text[len(text)-1]), nil
}

// mergeTags returns the JSON of a list, which may be missing, with more tags.
func mergeTags(text []byte, tags []string) []byte {
	own, _, _ := decode(string(text))
	list, _ := own.([]any)
	for _, tag := range format.MissingTags(tagsIn(own), tags) {
		list = append(list, tag)
	}
	return appendSorted(nil, list, json.Number.String)
}
