package jsonschema

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
)

// node is a schema or subschema, in one form for all drafts. Nodes form a graph, in which every cycle
// passes through a property or an item. A nil *node accepts everything.
type node struct {
	// path locates the node for messages.
	path string
	// shape is a digest of the node's own keywords, and edges are its subschemas in a fixed order. Two
	// nodes mean the same if their shapes are equal and their edges mean the same.
	shape [16]byte
	edges []*node
	// meaning is the node itself, or its target if it has no keyword but $ref.
	meaning *node
	// hash covers the shapes of the first levels. It differs for most nodes that do not mean the same.
	hash uint64
	// possible includes the type of every valid value. Unlike types, it takes all keywords into account.
	possible typeSet
	// conjuncts holds ref and allOf: the subschemas that every valid value satisfies, too.
	conjuncts []*node
	// acceptsAll is set if the node has only annotations.
	acceptsAll bool

	keywords
	enum         *enum
	checkFormat  func(any) error // nil if format is only an annotation
	hasDefault   bool
	connectBytes bool // connect.type is bytes

	ref                 *node
	allOf, anyOf, oneOf []*node // allOf includes the targets of dynamic references
	not                 *node
	when, then, orElse  *node // if, then, else

	properties            map[string]*node
	names                 []string // the sorted keys of properties
	patterns              []entry  // patternProperties
	additional            *node
	unevaluatedProperties *node
	propertyNames         *node
	dependents            []entry // dependencies, dependentRequired and dependentSchemas

	prefix           []*node // the items of a tuple
	rest             *node   // the items after prefix
	unevaluatedItems *node
	contains         *node
	// idleItems is an additionalItems without items. Validators ignore it, but Confluent compares it.
	idleItems *node

	// prefixKeyword is what the node's draft calls prefix.
	prefixKeyword string
	// isList marks a node that stands for a list of dependent properties.
	isList bool
}

// keywords are the constraints of a node that hold neither subschemas nor arbitrary values.
type keywords struct {
	types                    typeSet
	minimum, maximum         bound
	multipleOf               *big.Rat
	length, items, size      span // of a string, an array, and an object
	matches                  span // minContains and maxContains
	pattern, format          string
	required                 []string // sorted
	unique, containsEvaluate bool     // since 2020-12, unevaluatedItems skips the items that contains matches
}

// entry is a subschema for a pattern or a property name.
type entry struct {
	key    string
	schema *node
}

// enum holds the values that enum and const allow, by their identity.
type enum struct {
	keyword string
	values  []any
	has     map[string]bool
}

// bound is a minimum or maximum. Its value is nil if there is none.
type bound struct {
	value     *big.Rat
	exclusive bool
}

// The sides of a bound, as the result of comparing it with a value that it allows.
const (
	lower = -1
	upper = +1
)

// includes reports whether b allows every number that other allows.
func (b bound) includes(other bound, side int) bool {
	if b.value == nil || other.value == nil {
		return b.value == nil
	}
	order := b.value.Cmp(other.value)
	return order == side || order == 0 && (other.exclusive || !b.exclusive)
}

// keyword returns the name of the keyword that sets b.
func (b bound) keyword(side int) string {
	switch {
	case side == lower && b.exclusive:
		return "exclusiveMinimum"
	case side == lower:
		return "minimum"
	case b.exclusive:
		return "exclusiveMaximum"
	}
	return "maximum"
}

// span is an inclusive range of counts.
type span struct{ min, max int }

const unlimited = math.MaxInt

func (s span) intersect(other span) span { return span{max(s.min, other.min), min(s.max, other.max)} }

// newNode returns a node without constraints.
func newNode(path string) *node {
	all := span{0, unlimited}
	n := &node{path: path, possible: anyType, keywords: keywords{types: anyType, length: all, items: all, size: all, matches: all}}
	n.meaning = n
	return n
}

// at returns the path of a keyword of n, or of a place within that keyword.
func (n *node) at(tokens ...string) string {
	path := n.path
	for _, token := range tokens {
		quoted := strconv.Quote(fmt.Sprintf("%.200s", token)) // no control characters
		path += "/" + pointerEscaper.Replace(quoted[1:len(quoted)-1])
	}
	if path == "#" {
		return "#/"
	}
	return path
}

// memory estimates the bytes that n holds.
func (n *node) memory() int {
	const perNode, perEdge, perValue = 700, 80, 100
	bytes := perNode + len(n.path) + perEdge*(len(n.edges)+len(n.required))
	if n.enum != nil {
		for id := range n.enum.has {
			bytes += perValue + 2*len(id)
		}
	}
	return bytes
}

func (n *node) isTrue() bool  { return n == nil || n.acceptsAll }
func (n *node) isFalse() bool { return n != nil && n.possible == 0 }

func (n *node) requires(name string) bool {
	_, found := slices.BinarySearch(n.required, name)
	return found
}

// inPlace returns the subschemas that apply to the value itself, and not to a part of it.
func (n *node) inPlace() []*node {
	all := slices.Concat(n.conjuncts, n.anyOf, n.oneOf, []*node{n.not, n.when, n.then, n.orElse})
	for _, d := range n.dependents {
		all = append(all, d.schema)
	}
	return slices.DeleteFunc(all, func(n *node) bool { return n == nil })
}

// item returns the subschema for the item at index i.
func (n *node) item(i int) *node {
	if i < len(n.prefix) {
		return n.prefix[i]
	}
	return n.rest
}

// typeSet is a set of JSON types, in which numbers are divided into integers and fractions.
type typeSet uint8

const (
	nullType typeSet = 1 << iota
	booleanType
	integerType
	fractionType
	stringType
	arrayType
	objectType

	numberType = integerType | fractionType
	anyType    = objectType<<1 - 1
)

var typeNames = [...]struct {
	name  string
	types typeSet
}{
	{"null", nullType}, {"boolean", booleanType}, {"number", numberType}, {"integer", integerType}, {"number", fractionType},
	{"string", stringType}, {"array", arrayType}, {"object", objectType},
}

func typeNamed(name string) typeSet {
	for _, t := range typeNames {
		if t.name == name {
			return t.types
		}
	}
	return 0
}

func typeOf(v any) typeSet {
	switch v := v.(type) {
	case bool:
		return booleanType
	case json.Number:
		if _, _, exponent := splitNumber(v); exponent < 0 {
			return fractionType
		}
		return integerType
	case string:
		return stringType
	case []any:
		return arrayType
	case map[string]any:
		return objectType
	}
	return nullType
}

func (s typeSet) String() string {
	switch s {
	case 0:
		return "no value"
	case anyType:
		return "any type"
	}
	var names []string
	for _, t := range typeNames {
		if s&t.types == t.types {
			names, s = append(names, t.name), s&^t.types
		}
	}
	return strings.Join(names, " or ")
}
