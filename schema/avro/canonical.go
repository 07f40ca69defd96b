package avro

import (
	"encoding/binary"
	"hash/crc64"
	"strconv"

	"kserver/schema/format"
)

// Fingerprint returns the CRC-64-AVRO of the schema's canonical form, little-endian, as in the single
// object encoding. It is zero if that form is too large.
func (s *Schema) Fingerprint() (fingerprint [8]byte) {
	const empty = 0xc15d213aa4d7a795
	c := canonical{printer: printer{known: make(map[name]bool)}}
	if c.node(s.root, 0); c.err != nil {
		return fingerprint
	}
	// Package crc64 inverts the sum before and after.
	binary.LittleEndian.PutUint64(fingerprint[:], ^crc64.Update(^uint64(empty), crc64.MakeTable(empty), c.out))
	return fingerprint
}

// outline returns the canonical form with a stand-in for each type of the dependencies, which were
// checked when they were registered.
func (s *Schema) outline() (string, error) {
	c := canonical{printer: printer{known: make(map[name]bool)}, only: make(map[*node]bool)}
	for _, n := range s.defined {
		c.only[n] = true
	}
	c.node(s.root, 0)
	return string(c.out), c.err
}

// canonical writes the Parsing Canonical Form, as the Avro specification defines it.
type canonical struct {
	printer
	// only is nil, or holds the named types that are not replaced by a stand-in.
	only map[*node]bool
}

func (c *canonical) node(n *node, depth int) {
	switch {
	case depth > maxWalkDepth || len(c.out) > format.MaxTotalBytes:
		c.err = format.ErrTooComplex
	case n.kind == "union":
		c.array(len(n.branches), func(i int) { c.node(n.branches[i], depth+1) })
	case n.elements != nil:
		c.open("type", n.kind)
		c.key(elementsAttribute(n.kind))
		c.node(n.elements, depth+1)
		c.out = append(c.out, '}')
	case !n.named() || c.known[n.name]:
		c.out = appendString(c.out, n.tag())
	case c.only != nil && !c.only[n]:
		c.definition(&node{kind: "record", name: n.name}, depth)
	default:
		c.definition(n, depth)
	}
}

func (c *canonical) definition(n *node, depth int) {
	c.known[n.name] = true
	c.open("name", n.name.String())
	if c.only != nil && n.name.space == "" {
		c.text("namespace", "") // the canonical form would let the type inherit a namespace
	}
	c.text("type", n.kind)
	switch n.kind {
	case "record":
		c.key("fields")
		c.array(len(n.fields), func(i int) {
			c.open("name", n.fields[i].name)
			c.key("type")
			c.node(n.fields[i].node, depth+1)
			c.out = append(c.out, '}')
		})
	case "enum":
		c.texts("symbols", n.symbols)
	case "fixed":
		c.key("size")
		c.out = strconv.AppendInt(c.out, int64(n.size), 10)
	}
	c.out = append(c.out, '}')
}
