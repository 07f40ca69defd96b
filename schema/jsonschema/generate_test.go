package jsonschema

import (
	"encoding/json"
	"math/rand/v2"
	"strconv"
)

type object = map[string]any

// generator makes schemas and values from few names, numbers and strings, so that they often meet.
type generator struct {
	*rand.Rand
	draft string
}

var (
	someNames    = []string{"a", "b", "xa", "yb"}
	somePatterns = []string{"^x", "^y", "a$", "b"}
	someTypes    = []string{"null", "boolean", "integer", "number", "string", "array", "object"}
	someStrings  = []string{"", "a", "b", "xa", "yb", "xab", "2020-01-01"}
	someNumbers  = []json.Number{"-1.5", "-1", "0", "0.5", "1", "1.5", "2", "3", "4", "6"}

	// keywordGroups are the keywords of numbers, strings, arrays, objects, and any type.
	keywordGroups = [][]string{
		{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"},
		{"minLength", "maxLength", "pattern"},
		{"items", "items", "prefixItems", "additionalItems", "minItems", "maxItems", "uniqueItems", "contains", "minContains",
			"maxContains", "unevaluatedItems"},
		{"properties", "properties", "properties", "required", "additionalProperties", "patternProperties", "propertyNames",
			"minProperties", "maxProperties", "dependencies", "dependentRequired", "dependentSchemas", "unevaluatedProperties"},
		{"type", "enum", "const", "allOf", "anyOf", "oneOf", "not", "if", "then", "else"},
	}
	groupTypes = [][]string{{"integer", "number"}, {"string"}, {"array"}, {"object"}}
)

func pick[T any](g generator, list []T) T { return list[g.IntN(len(list))] }

func (g generator) subset(list []string) []any {
	var subset []any
	for _, i := range g.Perm(len(list))[:1+g.IntN(2)] {
		subset = append(subset, list[i])
	}
	return subset
}

// schema returns a schema with keywords of a group. nested tells whether it is below a property or an item.
func (g generator) schema(depth, group int, nested bool) any {
	switch n := g.IntN(20); {
	case n < 2:
		return n == 0
	case n == 2 && nested:
		return object{"$ref": "#"}
	}
	s := object{}
	if g.IntN(2) == 0 {
		s["type"] = pick(g, groupTypes[group])
	}
	for range g.IntN(2 + max(depth, 0)*2) {
		g.addKeyword(s, depth, group, nested)
	}
	return s
}

func (g generator) addKeyword(s object, depth, group int, nested bool) {
	keyword := pick(g, keywordGroups[group])
	if g.IntN(3) == 0 {
		keyword = pick(g, keywordGroups[4])
	}
	part := func() any { return g.schema(depth-1, g.IntN(4), true) }
	inPlace := func() any { return g.schema(depth-1, group, nested) }
	list := func(item func() any) (items []any) {
		for range 1 + g.IntN(3) {
			items = append(items, item())
		}
		return items
	}
	named := func(names []string, item func() any) object {
		m := object{}
		for _, name := range g.subset(names) {
			m[name.(string)] = item()
		}
		return m
	}
	switch keyword {
	case "type":
		s[keyword] = g.subset(someTypes)
	case "enum":
		s[keyword] = []any{pick(g, someNumbers), pick(g, someStrings), nil}[g.IntN(2) : 2+g.IntN(2)]
	case "const":
		s[keyword] = g.value(nil, nil, 1)
	case "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum":
		s[keyword] = pick(g, someNumbers)
	case "multipleOf":
		s[keyword] = pick(g, someNumbers[3:])
	case "pattern":
		s[keyword] = pick(g, somePatterns)
	case "uniqueItems":
		s[keyword] = true
	case "required":
		s[keyword] = g.subset(someNames)
	case "dependentRequired":
		s[keyword] = named(someNames, func() any { return g.subset(someNames) })
	case "propertyNames":
		s[keyword] = g.schema(0, 1, false)
	case "properties":
		s[keyword] = named(someNames, part)
	case "patternProperties":
		s[keyword] = named(somePatterns, part)
	case "dependencies", "dependentSchemas":
		s[keyword] = named(someNames, inPlace)
	case "allOf", "anyOf", "oneOf":
		s[keyword] = list(inPlace)
	case "if":
		s[keyword], s[pick(g, []string{"then", "else"})] = inPlace(), inPlace()
	case "not", "then", "else":
		s[keyword] = inPlace()
	case "prefixItems":
		s[map[bool]string{true: keyword, false: "items"}[g.draft == "2020"]] = list(part)
	case "items", "contains":
		s[keyword] = part()
	case "additionalItems", "additionalProperties", "unevaluatedItems", "unevaluatedProperties":
		s[keyword] = pick(g, []any{false, part()})
	default: // a count
		s[keyword] = json.Number(strconv.Itoa(g.IntN(4)))
	}
}

// mutate adds, replaces or removes a keyword somewhere in s.
func (g generator) mutate(s object, group int) {
	places := []object{}
	var visit func(v any)
	visit = func(v any) {
		if s, ok := v.(object); ok && s["$ref"] == nil {
			places = append(places, s)
		}
		steps := object{}
		for step, child := range children(v) {
			steps[step] = child
		}
		for _, step := range sortedKeys(steps) {
			if step != "/dependentRequired" {
				visit(steps[step])
			}
		}
	}
	visit(s)
	place := pick(g, append(places, s))
	if place["type"] == "integer" && g.IntN(2) == 0 {
		place["type"] = "number"
	} else if keywords := sortedKeys(place); len(keywords) > 0 && g.IntN(2) == 0 {
		delete(place, pick(g, keywords))
	} else {
		g.addKeyword(place, 1, pick(g, []int{group, group, g.IntN(4)}), false)
	}
}

// value returns a value that follows some of the keywords of a schema. A validator has to confirm it.
func (g generator) value(root, schema any, depth int) any {
	s, _ := schema.(object)
	if s["$ref"] != nil {
		s, _ = root.(object)
	}
	if v, ok := s["const"]; ok {
		return v
	}
	if values, ok := s["enum"].([]any); ok {
		return pick(g, values)
	}
	for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
		if branches, ok := s[keyword].([]any); ok && g.IntN(2) == 0 {
			return g.value(root, pick(g, branches), depth)
		}
	}
	kind := pick(g, someTypes)
	if depth > 1 && g.IntN(2) == 0 {
		kind = pick(g, someTypes[5:])
	}
	switch t := s["type"].(type) {
	case string:
		kind = t
	case []any:
		kind = pick(g, t).(string)
	}
	switch kind {
	case "boolean":
		return g.IntN(2) == 0
	case "integer", "number":
		return pick(g, someNumbers)
	case "string":
		return pick(g, someStrings)
	case "array":
		return g.array(root, s, depth)
	case "object":
		v := object{}
		properties, _ := s["properties"].(object)
		for _, name := range append(someNames[:4:4], "c", "xc") {
			if depth > 0 && (g.IntN(5) == 0 || properties[name] != nil && g.IntN(2) == 0) {
				v[name] = g.value(root, properties[name], depth-1)
			}
		}
		return v
	}
	return nil
}

func (g generator) array(root any, s object, depth int) []any {
	tuple, ok := s["items"].([]any)
	if !ok {
		tuple, _ = s["prefixItems"].([]any)
	}
	array := []any{}
	for i := range g.IntN(5) * min(depth, 1) {
		item := s["items"]
		if i < len(tuple) {
			item = tuple[i]
		}
		array = append(array, g.value(root, item, depth-1))
	}
	return array
}
