package jsonschema

import (
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"

	"kserver/schema/format"
)

// The library cannot be interrupted, and its time to compile is quadratic, so the loader estimates that
// time in advance, as subschemas × weight. These limits allow about three seconds.
const (
	maxSubschemas  = 30_000
	maxPathBytes   = 16 << 20 // the library keeps the whole JSON pointer of every subschema
	maxCompileWork = 250_000_000

	pathBytesPerWeight = 100
	resourceWeight     = 10 // for each subschema, the library searches all resources
	unusualRefWeight   = 20 // it copies its index for a $ref to a place where it expects no schema
	// It also validates the target of such a $ref, even if it has validated parts of it for another.
	passWeight            = 200
	passWeightPerPathByte = 10
)

// size holds what the library's time and memory depend on.
type size struct {
	subschemas, resources int
	// These are the lengths of the JSON pointers of the subschemas, and of all values.
	pathBytes, allPathBytes int
	unusualRefs             map[reference]bool
	// longestRef counts the tokens of the longest of those. It limits how many of their targets can contain each other.
	longestRef int
}

// reference is a $ref with the number of the resource that it is in.
type reference struct {
	resource int
	text     string
}

func (s *size) check() error {
	weight := s.subschemas + s.pathBytes/pathBytesPerWeight + s.resources*resourceWeight + len(s.unusualRefs)*unusualRefWeight
	passes := min(len(s.unusualRefs), s.longestRef)
	work := s.subschemas*weight + passes*(s.subschemas*passWeight+s.pathBytes*passWeightPerPathByte)
	if s.subschemas > maxSubschemas || s.allPathBytes > maxPathBytes || work > maxCompileWork {
		return fmt.Errorf("%w: with its references, it has %d subschemas, whose paths have %d bytes",
			format.ErrTooComplex, s.subschemas, s.allPathBytes)
	}
	return nil
}

// place describes where a value is in its document.
type place struct {
	pathBytes, idBytes int
	resource           int // a number for the document, or for the innermost schema with an $id
	isRoot             bool
	hasDefs            bool // the draft knows $defs
	isMember           bool // the value is in a list or a map of schemas
	inNames            bool // the value is, or is in, a list of names
}

// prepare adds v to l.size, and adapts it for the library. It may run several times on a document.
func (l *loader) prepare(v any, at place) error {
	t := typeOf(v)
	l.size.allPathBytes += at.pathBytes
	if t == objectType || t == booleanType || at.isMember && !(at.inNames && t == stringType) {
		l.size.subschemas++
		l.size.pathBytes += at.pathBytes
	}
	if object, ok := v.(map[string]any); ok {
		if id := idOf(object); id != "" || at.isRoot {
			l.size.resources++
			at.resource = l.size.resources
			if at.idBytes += len(id); at.idBytes > maxURLBytes {
				return errLongURL
			}
		}
		l.prepareDraft(object)
		if draft, ok := object["$schema"].(string); ok {
			at.hasDefs = (at.hasDefs || at.isRoot) && strings.Contains(draft, "json-schema.org/draft/")
		}
		if err := l.prepareRefs(object, at); err != nil {
			return err
		}
		forgive(object)
		hideEnum(object)
	}
	for step, child := range children(v) {
		inner := place{pathBytes: at.pathBytes + len(step), idBytes: at.idBytes, resource: at.resource, hasDefs: at.hasDefs}
		inner.isMember = t == arrayType || strings.Count(step, "/") > 1
		inner.inNames = t == arrayType && at.inNames && !at.isMember || step == "/required" || step == "/type"
		if err := l.prepare(child, inner); err != nil {
			return err
		}
	}
	return nil
}

// prepareRefs replaces reference names by their URLs, so that a name means the same under any $id.
func (l *loader) prepareRefs(object map[string]any, at place) error {
	for _, keyword := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
		ref, ok := object[keyword].(string)
		if !ok {
			continue
		}
		name, fragment, _ := strings.Cut(ref, "#")
		if u, ok := l.urls[name]; ok {
			object[keyword] = u + "#" + fragment
		}
		pointer, _ := url.PathUnescape(fragment) // the library reports the error
		if !strings.HasPrefix(pointer, "/") {
			continue
		}
		tokens := strings.Split(pointer, "/")[1:]
		if !leadsToChild(tokens) {
			return fmt.Errorf("%s %.200q does not point to a schema", keyword, ref)
		}
		if usual := len(tokens) == 2 && (tokens[0] == "definitions" || tokens[0] == "$defs" && at.hasDefs && name == ""); !usual {
			key := reference{at.resource, ref}
			if _, isName := l.urls[name]; isName {
				key.resource = 0 // it means the same everywhere
			}
			l.size.unusualRefs[key], l.size.longestRef = true, max(l.size.longestRef, len(tokens))
		}
	}
	return nil
}

// prepareDraft removes a $schema that cannot be resolved, so that the default draft applies.
func (l *loader) prepareDraft(object map[string]any) {
	draft, ok := object["$schema"].(string)
	name := strings.TrimSuffix(draft, "#")
	if !ok || slices.Contains(drafts, strings.TrimPrefix(strings.TrimPrefix(name, "http://"), "https://")) {
		return
	}
	if u, ok := l.urls[name]; ok {
		object["$schema"] = u
	} else if l.documents[name] == nil {
		delete(object, "$schema")
		l.unknownDraft = max(l.unknownDraft, draft) // the same in any order
	}
}

var drafts = []string{
	"json-schema.org/draft-04/schema", "json-schema.org/draft-06/schema", "json-schema.org/draft-07/schema",
	"json-schema.org/draft/2019-09/schema", "json-schema.org/draft/2020-12/schema", "json-schema.org/schema",
}

// forgive repairs what a meta-schema forbids, although its meaning is clear and Confluent accepts it.
func forgive(object map[string]any) {
	if typeOf(object["examples"]) != arrayType {
		delete(object, "examples")
	}
	if typeOf(object["$comment"]) == arrayType {
		delete(object, "$comment")
	}
	if names, ok := object["required"].([]any); ok && len(names) == 0 {
		delete(object, "required")
	}
	for _, keyword := range []string{"required", "type"} {
		if names, ok := object[keyword].([]any); ok {
			seen := map[string]bool{}
			object[keyword] = slices.DeleteFunc(names, func(v any) bool {
				name, isName := v.(string)
				repeated := isName && seen[name]
				seen[name] = true
				return repeated
			})
		}
	}
}

// hiddenEnum holds the values of an enum under hiddenEnumKey, which no UTF-8 text can have.
type hiddenEnum []any

const hiddenEnumKey = "\xff"

// hideEnum keeps an enum from the library, whose search for duplicates can take quadratic time.
func hideEnum(object map[string]any) {
	if values, ok := object["enum"].([]any); ok {
		object[hiddenEnumKey] = hiddenEnum(values)
		delete(object, "enum")
	}
}

// holdsData and holdsNames tell the keywords whose values are no schemas: data, and objects whose keys are names.
func holdsData(keyword string) bool {
	return slices.Contains([]string{"const", "default", "enum", "examples"}, keyword)
}

func holdsNames(keyword string) bool {
	return slices.Contains([]string{
		"properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas", "dependentRequired",
	}, keyword)
}

// children yields the values in a schema, or in an array of schemas, that may be schemas, each with the
// JSON pointer that leads to it. A $ref may point into unknown keywords, so these are included.
func children(v any) iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		array, _ := v.([]any)
		for i, item := range array {
			if !yield(fmt.Sprint("/", i), item) {
				return
			}
		}
		object, _ := v.(map[string]any)
		for keyword, value := range object {
			named, isObject := value.(map[string]any)
			if !isObject || !holdsNames(keyword) {
				if !holdsData(keyword) && !yield("/"+pointerEscaper.Replace(keyword), value) {
					return
				}
				continue
			}
			for name, child := range named {
				if !yield("/"+keyword+"/"+pointerEscaper.Replace(name), child) {
					return
				}
			}
		}
	}
}

// leadsToChild reports whether children reaches the target of a JSON pointer, so that prepare has seen it.
func leadsToChild(tokens []string) bool {
	i := 0
	for ; i < len(tokens); i++ {
		if holdsData(tokens[i]) {
			return false
		}
		if holdsNames(tokens[i]) {
			i++
		}
	}
	return i == len(tokens)
}
