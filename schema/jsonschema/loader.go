package jsonschema

import (
	"fmt"
	"net/url"
	"strings"

	"kserver/schema/format"
)

// rootURL is the base URL of a schema without $id.
const rootURL = "registry:///"

// loader gives the library the schema and its dependencies, and nothing else. The meta-schemas are built
// into the library.
type loader struct {
	// documents holds each document under all the URLs that it is known by.
	documents map[string]any
	// loaded holds those that the library has asked for. It never asks for the URL of a meta-schema.
	loaded map[string]any
	// urls has the URL of each reference name.
	urls map[string]string

	// unknownDraft is a $schema that was neither built in nor a dependency.
	unknownDraft string

	size size
}

func newLoader(root any, dependencies []format.Dependency) (*loader, error) {
	l := &loader{documents: map[string]any{}, loaded: map[string]any{}, urls: map[string]string{}}
	l.size.unusualRefs = map[reference]bool{}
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
	if err := l.prepare(document, place{pathBytes: len(u), isRoot: true}); err != nil {
		return nil, err
	}
	l.loaded[u] = document
	return document, l.size.check()
}
