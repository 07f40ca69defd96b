package jsonschema

import (
	"fmt"
	"net/url"
	"strings"

	"kserver/schema/format"
)

// rootURL is the base URL of a schema without $id.
const rootURL = "registry:///"

// The library cannot be interrupted, and its time to compile is quadratic, so the loader estimates that
// time in advance, as subschemas × weight. These limits allow about two seconds.
const (
	maxSubschemas  = 30_000
	maxPathBytes   = 16 << 20 // the library keeps the whole JSON pointer of every subschema
	maxCompileWork = 600_000_000

	pathBytesPerWeight = 100
	resourceWeight     = 10 // for each subschema, the library searches all resources
	unusualRefWeight   = 20 // it copies its index for a $ref to a place where it expects no schema
)

// loader gives the library the schema and its dependencies, and nothing else. The meta-schemas are built
// into the library.
type loader struct {
	// documents holds each document under all the URLs that it is known by.
	documents map[string]any
	// urls has the URL of each reference name.
	urls map[string]string

	subschemas, pathBytes, resources int
	unusualRefs                      map[string]bool
}

func newLoader(root any, dependencies []format.Dependency) (*loader, error) {
	l := &loader{documents: map[string]any{}, urls: map[string]string{}, unusualRefs: map[string]bool{}}
	base := join(rootURL, idOf(root))
	if len(base) > maxURLBytes {
		return nil, errLongURL
	}
	named := map[string]any{}
	for _, d := range dependencies {
		document, _, err := decode(d.Text)
		if err != nil {
			return nil, fmt.Errorf("reference %.200q: %w", d.Name, err)
		}
		name := strings.TrimSuffix(d.Name, "#")
		if name != "" {
			l.urls[name] = join(rootURL, name)
			named[l.urls[name]] = document
		}
		l.documents[join(base, name)] = document
		if id := idOf(document); id != "" {
			l.documents[join(base, id)], l.documents[join(rootURL, id)] = document, document
		}
	}
	l.documents[base] = root
	for u, document := range named { // a reference name takes precedence over an $id
		l.documents[u] = document
	}
	l.documents[rootURL] = root
	return l, nil
}

// maxURLBytes limits an $id, which the library parses again for every $ref below it.
const maxURLBytes = 2048

var errLongURL = fmt.Errorf("%w: an $id is longer than %d bytes", format.ErrTooComplex, maxURLBytes)

func idOf(schema any) string {
	object, _ := schema.(map[string]any)
	id, ok := object["$id"].(string)
	if !ok {
		id, _ = object["id"].(string)
	}
	id, _, _ = strings.Cut(id, "#")
	return id
}

// join resolves a URL against a base. A reference name need not be a valid URL.
func join(base, reference string) string {
	u, err := url.Parse(reference)
	if err != nil || u.Fragment != "" {
		u = &url.URL{Path: reference}
	}
	b, err := url.Parse(base)
	if err != nil {
		return reference
	}
	return b.ResolveReference(u).String()
}

// Load implements the library's URLLoader.
func (l *loader) Load(u string) (any, error) {
	document, ok := l.documents[u]
	if !ok {
		return nil, fmt.Errorf("%.200q is not among the schema's references; files and URLs are never read, "+
			"so register that schema and add a reference with this name", strings.TrimPrefix(u, rootURL))
	}
	object, _ := document.(map[string]any)
	draft, _ := object["$schema"].(string)
	if err := l.prepare(document, len(u), 0, strings.Contains(draft, "json-schema.org/draft/")); err != nil {
		return nil, err
	}
	weight := l.subschemas + l.pathBytes/pathBytesPerWeight + l.resources*resourceWeight + len(l.unusualRefs)*unusualRefWeight
	if l.subschemas > maxSubschemas || l.pathBytes > maxPathBytes || l.subschemas*weight > maxCompileWork {
		return nil, fmt.Errorf("%w: with its references, it has %d subschemas, whose paths have %d bytes",
			format.ErrTooComplex, l.subschemas, l.pathBytes)
	}
	return document, nil
}

// prepare measures v, and replaces the reference names in it by their URLs, so that a name means the same
// under any $id. hasDefs tells whether the draft knows $defs.
func (l *loader) prepare(v any, pathBytes, idBytes int, hasDefs bool) error {
	if _, ok := v.(bool); ok {
		l.subschemas++
		l.pathBytes += pathBytes
	}
	object, ok := v.(map[string]any)
	if ok {
		l.subschemas++
		l.pathBytes += pathBytes
		if id := idOf(object); id != "" {
			l.resources++
			if idBytes += len(id); idBytes > maxURLBytes {
				return errLongURL
			}
		}
		for _, keyword := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
			if ref, ok := object[keyword].(string); ok {
				object[keyword] = l.prepareRef(ref, hasDefs)
			}
		}
	}
	for step, child := range children(v) {
		if err := l.prepare(child, pathBytes+len(step), idBytes, hasDefs); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) prepareRef(ref string, hasDefs bool) string {
	name, fragment, _ := strings.Cut(ref, "#")
	usual := strings.HasPrefix(fragment, "/definitions/") || hasDefs && strings.HasPrefix(fragment, "/$defs/")
	if strings.HasPrefix(fragment, "/") && (!usual || strings.Count(fragment, "/") > 2 || l.resources > 1) {
		l.unusualRefs[ref] = true
	}
	if u, ok := l.urls[name]; ok {
		return u + "#" + fragment
	}
	return ref
}

// children yields the values in a schema, or in an array of schemas, that may be schemas, each with the
// JSON pointer that leads to it. A $ref may point into unknown keywords, so these are included.
func children(v any) func(yield func(step string, child any) bool) {
	return func(yield func(string, any) bool) {
		array, _ := v.([]any)
		for i, item := range array {
			if !yield(fmt.Sprint("/", i), item) {
				return
			}
		}
		object, _ := v.(map[string]any)
		for keyword, value := range object {
			switch keyword {
			case "const", "default", "enum", "examples":
			case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
				named, _ := value.(map[string]any)
				for name, child := range named {
					if !yield("/"+keyword+"/"+pointerEscaper.Replace(name), child) {
						return
					}
				}
			default:
				if !yield("/"+pointerEscaper.Replace(keyword), value) {
					return
				}
			}
		}
	}
}
