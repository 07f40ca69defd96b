package jsonschema

import (
	"net/url"
	"slices"
	"strings"

	library "github.com/santhosh-tekuri/jsonschema/v6"
)

// scope is the dynamic scope in which $dynamicRef and $recursiveRef are resolved: a list of the outermost
// anchor of each name. Equal lists are the same pointer. The empty list has no outer.
type scope struct {
	anchor
	outer *scope
	inner map[anchor]*scope
}

// anchor is a $dynamicAnchor, or a $recursiveAnchor if its name is empty.
type anchor struct{ name, location string }

func (b *builder) find(in *scope, name string) (location string, ok bool) {
	for ; in.outer != nil; in = in.outer {
		if b.spend(1 + len(name)/bytesPerStep); in.name == name {
			return in.location, true
		}
	}
	return "", false
}

// extend returns the scope inside s.
func (b *builder) extend(in *scope, s *library.Schema) *scope {
	if s.DraftVersion < 2019 {
		return in
	}
	_, location, resource := b.source(s.Location)
	anchors, ok := b.anchors[location]
	if !ok {
		object, _ := resource.(map[string]any)
		if object["$recursiveAnchor"] == true || s.RecursiveAnchor && s.Location == location {
			anchors = append(anchors, anchor{"", location})
		}
		if resource == nil && s.DynamicAnchor != "" { // a meta-schema
			anchors = append(anchors, anchor{s.DynamicAnchor, location})
		}
		anchors = appendAnchors(anchors, resource, location)
		slices.SortFunc(anchors, func(a, b anchor) int { return strings.Compare(a.name+" "+a.location, b.name+" "+b.location) })
		b.anchors[location] = anchors
	}
	for _, a := range anchors {
		if _, bound := b.find(in, a.name); bound {
			continue
		}
		if in.inner == nil {
			in.inner = map[anchor]*scope{}
		}
		if in.inner[a] == nil {
			b.spend(50)
			in.inner[a] = &scope{anchor: a, outer: in}
		}
		in = in.inner[a]
	}
	return in
}

// appendAnchors appends the dynamic anchors in v, except those of the resources within it.
func appendAnchors(anchors []anchor, v any, location string) []anchor {
	object, _ := v.(map[string]any)
	if name, _ := object["$dynamicAnchor"].(string); name != "" {
		anchors = append(anchors, anchor{name, location})
	}
	for step, child := range children(v) {
		if t := typeOf(child); (t == objectType || t == arrayType) && !isResource(child) {
			anchors = appendAnchors(anchors, child, location+strings.ReplaceAll(url.PathEscape(step), "%2F", "/"))
		}
	}
	return anchors
}

func isResource(v any) bool {
	object, _ := v.(map[string]any)
	id, _ := object["$id"].(string)
	return id != "" && id[0] != '#'
}

// dynamicTargets returns the schemas that the dynamic references of s lead to.
func (b *builder) dynamicTargets(s *library.Schema, in *scope) ([]*library.Schema, error) {
	target, name, dynamic := s.RecursiveRef, "", s.RecursiveRef != nil && s.RecursiveRef.RecursiveAnchor
	var targets []*library.Schema
	if ref := s.DynamicRef; ref != nil {
		if target != nil { // 2020-12 has no $recursiveAnchor
			targets = append(targets, target)
		}
		target, name, dynamic = ref.Ref, ref.Anchor, ref.Anchor != "" && ref.Ref.DynamicAnchor == ref.Anchor
	}
	if target == nil {
		return nil, nil
	}
	if location, ok := b.find(in, name); ok && dynamic {
		var err error
		if target, err = b.compiler.Compile(location); err != nil {
			return nil, explain(err)
		}
	}
	return append(targets, target), nil
}
