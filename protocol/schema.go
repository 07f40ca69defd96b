package protocol

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
)

// Limits on the contents of one request. They bound the memory used for decoding: kmsg allocates
// slices from the element counts that it reads, and a map entry for every unknown tag.
const (
	// MaxElements is the maximum number of array elements in a request, including nested ones.
	MaxElements = 1 << 18
	// MaxStringBytes is the maximum length of a string. Kafka applies this 16-bit limit to compact
	// strings too, so a string that was read in one version can be written in any other.
	MaxStringBytes = math.MaxInt16
	// A name applies to all entries that follow it in its structure: a group ID to the topics, a
	// topic name to the partitions. Handlers copy the name into a key, record or message for each
	// entry, so the cost is the name's length times the number of entries. maxRepeatedBytes bounds
	// this product for strings longer than longNameBytes, which is far above the names that real
	// clients use.
	maxRepeatedBytes = 16 << 20
	longNameBytes    = 4096
	// maxUnknownTags is the maximum number of unknown tagged fields in a request.
	maxUnknownTags = 1000
)

// shape describes the body of one request API; see shapes.
type shape struct {
	key, min, max int16
	flexible      int16 // first flexible version
	fields        string
}

// layout is a shape compiled for one version.
type layout struct {
	fields   []node
	flexible bool
	hasBytes bool // some field aliases the body after kmsg decoded it
}

// nodeKind says what a node of a layout is.
type nodeKind uint8

const (
	kindFixed nodeKind = iota
	kindString
	kindBytes
	kindArray
	kindStruct
	kindNullableStruct
)

// node is one field, or a run of fields of fixed size.
type node struct {
	kind nodeKind
	size int    // kindFixed: bytes
	min  int    // smallest encoding in bytes
	held int    // size of the decoded value in bytes, excluding memory that it points to
	sub  []node // the fields of a struct, or the element type of an array
	tags []tag  // structs: the tagged fields
}

type tag struct {
	number uint32
	field  []node // exactly one
}

// maxKey is the largest API key with a shape.
const maxKey = KeyRaftMessages

// layouts holds the compiled layouts by key and version; they are made on first
// use.
var layouts = func() (t [maxKey + 1]struct {
	shape    *shape
	compiled []atomic.Pointer[layout]
}) {
	for i := range shapes {
		s := &shapes[i]
		t[s.key].shape = s
		t[s.key].compiled = make([]atomic.Pointer[layout], s.max-s.min+1)
	}
	return t
}()

// shapeOf returns the shape of an API, or nil.
func shapeOf(key int16) *shape {
	if key < 0 || key > maxKey {
		return nil
	}
	return layouts[key].shape
}

// layoutOf returns the layout of a request, or nil if the key or version is unknown.
func layoutOf(key, version int16) *layout {
	s := shapeOf(key)
	if s == nil || version < s.min || version > s.max {
		return nil
	}
	p := &layouts[key].compiled[version-s.min]
	if l := p.Load(); l != nil {
		return l
	}
	l := s.compile(version)
	p.Store(l)
	return l
}

func (s *shape) compile(version int16) *layout {
	c := compiler{text: s.fields, version: version, flexible: version >= s.flexible}
	return &layout{
		fields:   []node{c.structure(kindStruct, 0)},
		flexible: c.flexible,
		hasBytes: strings.Contains(s.fields, "y"),
	}
}

// compiler turns the text of a shape into nodes for one version.
type compiler struct {
	text     string
	at       int
	version  int16
	flexible bool
}

// structure compiles the fields up to the closing byte end (0: the end of the text), and consumes
// that byte.
func (c *compiler) structure(kind nodeKind, end byte) node {
	nodes, tags, held := c.fields(end)
	n := node{kind: kind, sub: nodes, tags: tags, held: held + tagsBytes}
	for i := range nodes {
		n.min += nodes[i].min
	}
	if c.flexible {
		n.min++ // the number of tagged fields
	}
	return n
}

// fields compiles the fields of a structure. held is the size of the decoded Go struct, which has
// the fields of all versions.
func (c *compiler) fields(end byte) (nodes []node, tags []tag, held int) {
	for {
		for c.peek() == ' ' {
			c.at++
		}
		if c.peek() == end {
			c.at++
			return nodes, tags, held
		}
		number := -1
		if c.peek() == '#' {
			c.at++
			number = c.number()
		}
		n := c.field()
		held += n.held
		present := c.present()
		switch last := len(nodes) - 1; {
		case number >= 0: // kmsg decodes tagged fields in every version
			tags = append(tags, tag{uint32(number), []node{n}})
		case !present:
		case n.kind == kindFixed && last >= 0 && nodes[last].kind == kindFixed:
			nodes[last].size += n.size
			nodes[last].min += n.min
			nodes[last].held += n.held
		default:
			nodes = append(nodes, n)
		}
	}
}

func (c *compiler) field() node {
	kind := c.peek()
	c.at++
	lengthSize := func(classic int) int {
		if c.flexible {
			return 1
		}
		return classic
	}
	switch kind {
	case 'b', 'h', 'i', 'l', 'u':
		size := map[byte]int{'b': 1, 'h': 2, 'i': 4, 'l': 8, 'u': 16}[kind]
		return node{kind: kindFixed, size: size, min: size, held: max(size, wordBytes)}
	case 's':
		return node{kind: kindString, min: lengthSize(2), held: stringBytes}
	case 'y':
		return node{kind: kindBytes, min: lengthSize(4), held: sliceBytes}
	case '[':
		elem := c.field()
		c.at++ // ]
		return node{kind: kindArray, min: lengthSize(4), held: sliceBytes, sub: []node{elem}}
	case '{':
		return c.structure(kindStruct, '}')
	case '?':
		n := c.field()
		n.kind, n.min, n.held = kindNullableStruct, 1, n.held+wordBytes
		return n
	}
	panic(fmt.Sprintf("protocol: shape %q: unknown field %q at %d", c.text, kind, c.at-1))
}

// present consumes a field's version range and reports whether it includes c.version.
func (c *compiler) present() bool {
	if c.peek() != '@' {
		return true
	}
	c.at++
	from, to := 0, -1
	if c.peek() != '-' {
		from = c.number()
	}
	switch c.peek() {
	case '+':
		c.at++
		to = 1 << 14
	case '-':
		c.at++
		to = c.number()
	}
	return int(c.version) >= from && int(c.version) <= to
}

func (c *compiler) peek() byte {
	if c.at < len(c.text) {
		return c.text[c.at]
	}
	return 0
}

func (c *compiler) number() int {
	start := c.at
	for c.peek() >= '0' && c.peek() <= '9' {
		c.at++
	}
	n, err := strconv.Atoi(c.text[start:c.at])
	if err != nil {
		panic(fmt.Sprintf("protocol: shape %q: number expected at %d", c.text, start))
	}
	return n
}

// Estimated sizes of decoded values, in bytes. A struct field is counted as at least one word, and
// a string includes the pointer that a nullable string needs.
const (
	wordBytes       = 8
	stringBytes     = 3 * wordBytes
	sliceBytes      = 3 * wordBytes
	tagsBytes       = wordBytes
	unknownTagBytes = 512 // a map and its first entry; more entries take less
)

// allocated estimates the memory that Go's allocator uses for n bytes. Its size classes are about
// an eighth apart, and above 32 KiB it rounds up to whole pages.
func allocated(n int) int { return n + min(n/8, 8<<10) + 2*wordBytes }

// checker validates a body against its layout without allocating.
type checker struct {
	flexible      bool
	longStrings   bool // MaxStringBytes and maxRepeatedBytes do not apply
	elements      int  // array elements so far
	extraElements int  // allowed beyond MaxElements
	unknownTags   int
	extraTags     int  // allowed beyond maxUnknownTags
	held          int  // bytes that the decoded values point to so far
	longName      int  // bytes of the longest name that applies here, 0 if none is above longNameBytes
	repeated      int  // longName, summed over the elements so far
	tooLong       bool // a string is above MaxStringBytes
}

// failure says why a request body has been rejected.
func (c *checker) failure(key, version int16) error {
	var limit string
	switch {
	case c.elements > MaxElements:
		limit = fmt.Sprintf("more than %d array elements, such as topics and partitions", MaxElements)
	case c.tooLong:
		limit = fmt.Sprintf("a string of more than %d bytes", MaxStringBytes)
	case c.repeated > maxRepeatedBytes:
		limit = fmt.Sprintf("a name of more than %d bytes, which its entries repeat to more than %d bytes", longNameBytes, maxRepeatedBytes)
	case c.unknownTags > maxUnknownTags:
		limit = fmt.Sprintf("more than %d unknown tagged fields", maxUnknownTags)
	default:
		return fmt.Errorf("%w: invalid body for API key %d version %d", ErrMalformed, key, version)
	}
	return fmt.Errorf("%w: %s version %d has %s", ErrLimit, APIName(key), version, limit)
}

// addString records a string's size and reports whether it is within the limits.
func (c *checker) addString(size int) bool {
	if size <= longNameBytes || c.longStrings {
		return true
	}
	c.longName = max(c.longName, size)
	c.tooLong = size > MaxStringBytes
	return !c.tooLong
}

// addElements counts the elements of an array, and reports whether they and the long names that apply to them
// stay within the limits.
func (c *checker) addElements(count int) bool {
	c.elements += count
	c.repeated += count * c.longName
	return c.elements <= MaxElements+c.extraElements && c.repeated <= maxRepeatedBytes
}

// check reports whether body matches l within the request limits, and returns the checker with its
// counts. Bytes after the last field are ignored.
func (l *layout) check(body []byte) (c checker, ok bool) {
	c = checker{flexible: l.flexible, held: allocated(wordBytes + l.fields[0].held)} // includes the version field
	_, ok = c.fields(l.fields, body)
	return c, ok
}

func (c *checker) fields(nodes []node, b []byte) (rest []byte, ok bool) {
	for i := range nodes {
		if b, ok = c.field(&nodes[i], b); !ok {
			return nil, false
		}
	}
	return b, true
}

func (c *checker) field(n *node, b []byte) (rest []byte, ok bool) {
	switch n.kind {
	case kindFixed:
		return skip(b, n.size)
	case kindString:
		size, b, ok := c.length(b, 2)
		if !ok || size > len(b) || !c.addString(size) {
			return nil, false
		}
		if size > 0 {
			c.held += allocated(size)
		}
		return skip(b, max(size, 0))
	case kindBytes:
		size, b, ok := c.length(b, 4)
		if !ok {
			return nil, false
		}
		return skip(b, max(size, 0))
	case kindArray:
		return c.array(&n.sub[0], b)
	case kindNullableStruct:
		if len(b) == 0 {
			return nil, false
		}
		if int8(b[0]) == -1 {
			return b[1:], true
		}
		b = b[1:]
	}
	if b, ok = c.fields(n.sub, b); !ok || !c.flexible {
		return b, ok
	}
	return c.tags(n.tags, b)
}

func (c *checker) array(elem *node, b []byte) (rest []byte, ok bool) {
	count, b, ok := c.length(b, 4)
	if !ok {
		return nil, false
	}
	if count <= 0 {
		return b, true
	}
	// elem.min is never 0: every field takes at least one byte, and no structure is empty.
	if count > len(b)/elem.min || !c.addElements(count) {
		return nil, false
	}
	if elem.kind == kindFixed {
		c.held += allocated(count * elem.size)
		return skip(b, count*elem.size)
	}
	c.held += allocated(count * elem.held)
	outer := c.longName
	for range count {
		if b, ok = c.field(elem, b); !ok {
			return nil, false
		}
		c.longName = outer
	}
	return b, true
}

func (c *checker) tags(known []tag, b []byte) (rest []byte, ok bool) {
	count, b, ok := uvarint(b)
	if !ok || int(count) > len(b)/2 {
		return nil, false
	}
	for range count {
		var number, size uint32
		if number, b, ok = uvarint(b); !ok {
			return nil, false
		}
		if size, b, ok = uvarint(b); !ok || int(size) > len(b) {
			return nil, false
		}
		value := b[:size]
		b = b[size:]
		field := findTag(known, number)
		if field == nil {
			if c.unknownTags++; c.unknownTags > maxUnknownTags+c.extraTags {
				return nil, false
			}
			c.held += unknownTagBytes
			continue
		}
		if left, ok := c.fields(field, value); !ok || len(left) != 0 {
			return nil, false
		}
	}
	return b, true
}

func findTag(known []tag, number uint32) []node {
	for i := range known {
		if known[i].number == number {
			return known[i].field
		}
	}
	return nil
}

// length reads the length of a string, bytes or array; -1 is null. classic is the
// size of the length field in versions that are not flexible.
func (c *checker) length(b []byte, classic int) (n int, rest []byte, ok bool) {
	if c.flexible {
		u, rest, ok := uvarint(b)
		return int(u) - 1, rest, ok
	}
	if len(b) < classic {
		return 0, nil, false
	}
	if classic == 2 {
		n = int(int16(binary.BigEndian.Uint16(b)))
	} else {
		n = int(int32(binary.BigEndian.Uint32(b)))
	}
	return n, b[classic:], true
}

// uvarint reads an unsigned varint of at most 5 bytes.
func uvarint(b []byte) (u uint32, rest []byte, ok bool) {
	for i := 0; i < len(b) && i < 5; i++ {
		u |= uint32(b[i]&0x7f) << (7 * i)
		if i == 4 && b[i] > 0x0f { // more than 32 bits
			break
		}
		if b[i] < 0x80 {
			return u, b[i+1:], true
		}
	}
	return 0, nil, false
}

func skip(b []byte, n int) (rest []byte, ok bool) {
	if n > len(b) {
		return nil, false
	}
	return b[n:], true
}
