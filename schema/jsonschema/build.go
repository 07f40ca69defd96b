package jsonschema

import (
	"encoding/json"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strconv"
	"strings"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"kserver/schema/format"
)

// builder turns the library's compiled schemas into nodes.
type builder struct {
	*job
	compiler *library.Compiler
	loader   *loader
	// A schema has one node for each dynamic scope in which it is used. nodes has them in order.
	built map[scoped]*node
	nodes []*node
	// pending holds the nodes whose keywords are not yet filled in.
	pending []scoped
	// anchors caches the locations of the dynamic anchors in each resource.
	anchors map[string][]anchor
}

type scoped struct {
	schema *library.Schema
	scope  *scope
}

// build returns the nodes of a compiled schema. The first is its root.
func build(compiler *library.Compiler, loader *loader, compiled *library.Schema) (_ []*node, err error) {
	defer catchTooComplex(&err)
	b := &builder{job: newJob(maxSteps), compiler: compiler, loader: loader, built: map[scoped]*node{}, anchors: map[string][]anchor{}}
	b.node(compiled, &scope{})
	for i := 0; i < len(b.pending); i++ {
		if len(b.nodes) > 2*maxSubschemas {
			return nil, format.ErrTooComplex
		}
		if err := b.fill(b.pending[i]); err != nil {
			return nil, err
		}
	}
	return b.nodes, finish(b.nodes)
}

// node returns the node for a subschema, which is nil or a *library.Schema.
func (b *builder) node(subschema any, outer *scope) *node {
	s, _ := subschema.(*library.Schema)
	if s == nil {
		return nil
	}
	key := scoped{s, b.extend(outer, s)}
	if b.built[key] == nil {
		path := strings.TrimPrefix(s.Location, rootURL)
		if decoded, err := url.PathUnescape(path); err == nil && !strings.ContainsFunc(decoded, func(r rune) bool { return r < ' ' }) {
			path = decoded
		}
		b.built[key] = b.add(fmt.Sprintf("%.1000s", path))
		b.pending = append(b.pending, key)
	}
	return b.built[key]
}

// additional is like node for additionalProperties and additionalItems, which may also be a bool.
func (b *builder) additional(subschema any, path string, in *scope) *node {
	allowed, ok := subschema.(bool)
	if !ok {
		return b.node(subschema, in)
	}
	n := b.add(path)
	if !allowed {
		n.types = 0
	}
	return n
}

func (b *builder) add(path string) *node {
	b.nodes = append(b.nodes, newNode(path))
	return b.nodes[len(b.nodes)-1]
}

func (b *builder) list(schemas []*library.Schema, in *scope) (nodes []*node) {
	for _, s := range schemas {
		nodes = append(nodes, b.node(s, in))
	}
	return nodes
}

func (b *builder) fill(key scoped) error {
	n, s, in := b.built[key], key.schema, key.scope
	if s.Bool != nil {
		if !*s.Bool {
			n.types = 0
		}
		return nil
	}
	source, _, _ := b.source(s.Location)
	_, n.hasDefault = source["default"]
	n.connectBytes = source["connect.type"] == "bytes"
	if n.ref = b.node(s.Ref, in); n.ref != nil && s.DraftVersion < 2019 {
		return nil // these drafts ignore the keywords beside $ref
	}
	b.fillValues(n, s, source)
	fillLimits(n, s, source)
	b.spend((len(n.pattern) + len(n.format)) / 4)
	b.fillObject(n, s, in)
	b.fillArray(n, s, in)
	if _, ok := source["additionalItems"]; ok && s.Items == nil && s.DraftVersion < 2020 {
		idle, err := b.compiler.Compile(s.Location + "/additionalItems")
		if err != nil {
			return explain(err)
		}
		n.idleItems = b.node(idle, in)
	}
	dynamic, err := b.dynamicTargets(s, in)
	n.allOf, n.anyOf, n.oneOf = b.list(slices.Concat(s.AllOf, dynamic), in), b.list(s.AnyOf, in), b.list(s.OneOf, in)
	n.not, n.when, n.then, n.orElse = b.node(s.Not, in), b.node(s.If, in), b.node(s.Then, in), b.node(s.Else, in)
	return err
}

// source returns the JSON object at a location, and the location and the JSON of the resource around it.
// Both are nil in a meta-schema.
func (b *builder) source(location string) (object map[string]any, resourceLocation string, resource any) {
	b.spend(len(location) / 4)
	document, pointer, _ := strings.Cut(location, "#")
	v, end := b.loader.loaded[document], len(document)+1
	resourceLocation, resource = location[:end], v
	for _, token := range strings.Split(pointer, "/")[1:] {
		end += 1 + len(token)
		token, _ = url.PathUnescape(token)
		switch parent := v.(type) {
		case map[string]any:
			v = parent[pointerUnescaper.Replace(token)]
		case []any:
			i, _ := strconv.Atoi(token) // the library has found this item
			v = parent[i]
		}
		if isResource(v) {
			resourceLocation, resource = location[:end], v
		}
	}
	object, _ = v.(map[string]any)
	return object, resourceLocation, resource
}

func (b *builder) fillValues(n *node, s *library.Schema, source map[string]any) {
	if s.Types != nil {
		n.types = 0
		for _, name := range s.Types.ToStrings() {
			n.types |= typeNamed(name)
		}
	}
	if values, ok := source[hiddenEnumKey].(hiddenEnum); ok {
		n.enum = b.newEnum("enum", values)
	} else if s.Enum != nil {
		n.enum = b.newEnum("enum", s.Enum.Values)
	}
	if s.Const != nil {
		if n.enum == nil || n.enum.has[identity(*s.Const)] {
			n.enum = b.newEnum("const", []any{*s.Const})
		} else {
			n.types = 0
		}
	}
}

func (b *builder) newEnum(keyword string, values []any) *enum {
	e := &enum{keyword, values, make(map[string]bool, len(values))}
	for _, v := range values {
		e.has[b.identity(v)] = true
	}
	return e
}

func fillLimits(n *node, s *library.Schema, source map[string]any) {
	tighter := func(inclusive, exclusive *big.Rat, side int) bound {
		a, b := bound{inclusive, false}, bound{exclusive, exclusive != nil}
		if a.includes(b, side) {
			return b
		}
		return a
	}
	n.minimum, n.maximum = tighter(s.Minimum, s.ExclusiveMinimum, lower), tighter(s.Maximum, s.ExclusiveMaximum, upper)
	n.multipleOf = s.MultipleOf

	count := func(keyword string, compiled *int, absent int) int {
		if compiled == nil {
			return absent
		}
		if number, ok := source[keyword].(json.Number); ok && !rational(number).Num().IsInt64() {
			return unlimited // the library's int has overflowed
		}
		return *compiled
	}
	n.length = span{count("minLength", s.MinLength, 0), count("maxLength", s.MaxLength, unlimited)}
	n.items = span{count("minItems", s.MinItems, 0), count("maxItems", s.MaxItems, unlimited)}
	n.size = span{count("minProperties", s.MinProperties, 0), count("maxProperties", s.MaxProperties, unlimited)}
	if s.Contains != nil {
		n.matches = span{count("minContains", s.MinContains, 1), count("maxContains", s.MaxContains, unlimited)}
	}

	if s.Pattern != nil {
		n.pattern = s.Pattern.String()
	}
	if n.format, _ = source["format"].(string); s.Format != nil {
		n.format, n.checkFormat = s.Format.Name, s.Format.Validate
	}
}

func (b *builder) fillObject(n *node, s *library.Schema, in *scope) {
	n.required = b.sortedSet(s.Required)
	if n.names = sortedKeys(s.Properties); len(n.names) > 0 {
		n.properties = make(map[string]*node, len(n.names))
	}
	for _, name := range n.names {
		n.properties[name] = b.node(s.Properties[name], in)
	}
	patterns := map[string]*library.Schema{}
	for pattern, schema := range s.PatternProperties {
		patterns[pattern.String()] = schema
	}
	for _, pattern := range sortedKeys(patterns) {
		n.patterns = append(n.patterns, entry{pattern, b.node(patterns[pattern], in)})
	}
	n.additional, n.propertyNames = b.additional(s.AdditionalProperties, n.at("additionalProperties"), in), b.node(s.PropertyNames, in)
	if n.additional == nil {
		n.unevaluatedProperties = b.node(s.UnevaluatedProperties, in)
	}
	addDependents(b, n, "dependencies", s.Dependencies, in)
	addDependents(b, n, "dependentRequired", s.DependentRequired, in)
	addDependents(b, n, "dependentSchemas", s.DependentSchemas, in)
}

func addDependents[V any](b *builder, n *node, keyword string, dependents map[string]V, in *scope) {
	for _, name := range sortedKeys(dependents) {
		b.spend(len(name) / 4)
		var schema *node
		if names, ok := any(dependents[name]).([]string); ok {
			schema = b.add(n.at(keyword, name))
			schema.required, schema.isList = b.sortedSet(names), true
		} else {
			schema = b.node(dependents[name], in)
		}
		n.dependents = append(n.dependents, entry{name, schema})
	}
}

func (b *builder) sortedSet(names []string) []string {
	for _, name := range names {
		b.spend(4 + len(name)/bytesPerStep)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func (b *builder) fillArray(n *node, s *library.Schema, in *scope) {
	n.prefixKeyword = "items"
	if s.DraftVersion >= 2020 {
		n.prefix, n.rest, n.prefixKeyword = b.list(s.PrefixItems, in), b.node(s.Items2020, in), "prefixItems"
	} else if tuple, ok := s.Items.([]*library.Schema); ok {
		n.prefix, n.rest = b.list(tuple, in), b.additional(s.AdditionalItems, n.at("additionalItems"), in)
	} else {
		n.rest = b.node(s.Items, in)
	}
	if n.rest == nil {
		n.unevaluatedItems = b.node(s.UnevaluatedItems, in)
	}
	n.unique, n.contains = s.UniqueItems, b.node(s.Contains, in)
	n.containsEvaluate = n.contains != nil && s.DraftVersion >= 2020
}
