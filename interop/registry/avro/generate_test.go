package avro

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// dependency is the schema that some pairs refer to, by its own name and by that of its inner type.
const dependency = `{"type":"record","name":"shared.Money","fields":[
	{"name":"currency","type":{"type":"enum","name":"Currency","symbols":["EUR","USD"]}},{"name":"cents","type":"long"}]}`

// mutation is the probability that a choice is random. It applies to the choices with these names, or to all.
type mutation struct {
	probability float64
	choices     []string
}

var mutations = []mutation{
	{0.02, nil}, {0.05, nil}, {0.2, nil},
	{1, []string{"symbols", "default", "size"}},
	{0.7, []string{"name", "namespace", "aliases"}},
	{0.7, []string{"fields", "default"}},
	{0.7, []string{"type", "logical"}},
	{0.7, []string{"branches", "slot"}},
}

// generatePair returns a schema and a mutation of it. Either may be the reader.
func generatePair(seed uint64) question {
	random := rand.New(rand.NewPCG(seed, 0))
	var q question
	if seed%5 == 0 {
		q.Dependency = dependency
	}
	generate := func(m mutation) string {
		g := generator{seed: seed, random: random, mutation: m, shared: q.Dependency != "", defined: make(map[string]string)}
		if seed%4 == 0 {
			return g.anyType("root", "", 0).text
		}
		return g.named("Order", "").text
	}
	q.Reader, q.Writer = generate(mutation{}), generate(mutations[random.IntN(len(mutations))])
	if random.IntN(2) == 0 {
		q.Reader, q.Writer = q.Writer, q.Reader
	}
	return q
}

// generator writes a valid schema. Each choice depends only on the seed and on the place in the schema,
// unless it mutates. So two schemas of one seed differ in a few places, and agree in all others.
type generator struct {
	seed     uint64
	random   *rand.Rand // for mutations and for spelling
	mutation mutation
	shared   bool // the types of the dependency may be used
	// defined holds the full name of each slot that has been defined. A slot is a named type whose name may mutate.
	defined map[string]string
}

// generated is a type. tag is what must be unique in a union, and example is a valid default, if any.
type generated struct{ text, tag, example string }

func (g *generator) choose(place string, options ...string) string {
	choice := place[strings.LastIndexByte(place, ' ')+1:]
	if m := g.mutation; (m.choices == nil || slices.Contains(m.choices, choice)) && g.random.Float64() < m.probability {
		return options[g.random.IntN(len(options))]
	}
	h := fnv.New64()
	h.Write([]byte(place))
	return options[rand.New(rand.NewPCG(g.seed, h.Sum64())).IntN(len(options))]
}

func (g *generator) anyType(place, space string, depth int) generated {
	kinds := []string{"primitive", "primitive", "logical", "named", "named", "array", "map", "union", "union"}
	if depth > 1 {
		kinds = kinds[:5]
	}
	if strings.HasSuffix(place, "|") {
		kinds = kinds[:min(len(kinds), 7)] // no union in a union
	}
	switch kind := g.choose(place+" kind", kinds...); kind {
	case "primitive":
		return g.primitive(place, g.choose(place+" type", "null", "boolean", "int", "long", "float", "double", "bytes", "string"))
	case "logical":
		kind, logical, _ := strings.Cut(g.choose(place+" logical", `int "date"`, `long "timestamp-millis"`, `long "timestamp-micros"`,
			`string "uuid"`, `bytes "decimal","precision":9,"scale":2`, `bytes "decimal","precision":4`, `int "unknown"`), " ")
		return g.primitive(place, kind, `"logicalType":`+logical)
	case "named":
		slots := []string{"Order", "Item", "Item2", "Node", "Color", "State", "Hash"}
		if g.shared {
			slots = append(slots, "shared.Money", "shared.Currency")
		}
		return g.named(g.choose(place+" slot", slots...), space)
	case "array":
		return generated{g.object(place, `"type":"array"`, `"items":`+g.anyType(place+"[]", space, depth+1).text), kind, "[]"}
	case "map":
		return generated{g.object(place, `"type":"map"`, `"values":`+g.anyType(place+"{}", space, depth+1).text), kind, "{}"}
	}
	return g.union(place, space, depth)
}

func (g *generator) primitive(place, kind string, members ...string) generated {
	example := map[string]string{
		"null": "null", "boolean": "true", "int": "-1", "long": "9007199254740993", "float": "1.50", "double": "1e7",
		"bytes": `"\u00ff\u0000"`, "string": `"a\/\"b\"\n"`,
	}[kind]
	if len(members) == 0 && g.random.IntN(4) > 0 {
		return generated{strconv.Quote(kind), kind, example}
	}
	return generated{g.object(place, append(members, `"type":`+strconv.Quote(kind))...), kind, example}
}

func (g *generator) union(place, space string, depth int) generated {
	var texts, tags, examples []string
	for _, position := range strings.Split(g.choose(place+" branches", "n0", "n0", "0n", "01", "10", "n01", "012", "n0123"), "") {
		before := maps.Clone(g.defined)
		branch := generated{`"null"`, "null", "null"}
		if position != "n" {
			branch = g.anyType(place+position+"|", space, depth+1)
		}
		if slices.Contains(tags, branch.tag) {
			g.defined = before // the branch is dropped with its definitions
			continue
		}
		texts, tags, examples = append(texts, branch.text), append(tags, branch.tag), append(examples, branch.example)
	}
	return generated{"[" + strings.Join(texts, ", ") + "]", "union", examples[0]}
}

// named defines the type of a slot, or refers to it. Item and Item2 can share a short name.
func (g *generator) named(slot, outer string) generated {
	if strings.HasPrefix(slot, "shared.") {
		return generated{text: strconv.Quote(slot), tag: slot}
	}
	if full, ok := g.defined[slot]; ok {
		if g.random.IntN(2) == 0 {
			return generated{text: strconv.Quote(strings.TrimPrefix(full, outer+".")), tag: full}
		}
		return generated{text: strconv.Quote(full), tag: full}
	}
	short := g.choose(slot+" name", slot, slot, slot, slot+"New")
	space := g.choose(slot+" namespace", "shop", "shop", "eu", "")
	switch {
	case g.seed%7 == 0:
		space = ""
	case slot == "Item2":
		short, space = strings.Replace(short, "2", "", 1), "other"
	case space == "" && (slot == "Order" || slot == "Item" || slot == "Node"):
		space = "shop" // Java cannot refer to an enclosing record without a namespace from within a namespace
	}
	full := strings.TrimPrefix(space+"."+short, ".")
	g.defined[slot] = full
	members := []string{fmt.Sprintf(`"name":%q,"namespace":%q`, short, space)}
	if space == outer && g.random.IntN(2) == 0 {
		members[0] = fmt.Sprintf(`"name":%q`, short)
	} else if space != "" && g.random.IntN(2) == 0 {
		members[0] = fmt.Sprintf(`"name":%q`, full)
	}
	members = append(members, strings.ReplaceAll(g.choose(slot+" aliases",
		"", `"aliases":["X"]`, `"aliases":["XNew","X"]`, `"aliases":["shop.X","eu.XNew"]`), "X", slot))
	var example string
	switch slot {
	case "Color", "State":
		example = `"A"`
		members = append(members, `"type":"enum"`, `"symbols":`+g.choose(slot+" symbols", `["A"]`, `["A","B"]`, `["B","A"]`,
			`["A","B","C"]`),
			g.choose(slot+" default", "", "", `"default":"A"`))
	case "Hash":
		members = append(members, `"type":"fixed"`, `"size":`+g.choose(slot+" size", "4", "16"),
			g.choose(slot+" logical", "", `"logicalType":"decimal","precision":5`, `"logicalType":"uuid"`))
	default:
		members = append(members, `"type":"record"`, `"fields":[`+strings.Join(g.fields(slot, space), ",\n")+"]")
	}
	return generated{g.object(slot, members...), full, example}
}

func (g *generator) fields(slot, space string) (fields []string) {
	for _, position := range strings.Split(g.choose(slot+" fields", "a", "ab", "ba", "abc", "cab", "bc", "abcd"), "") {
		place := slot + "_" + position
		t := g.anyType(place, space, 0)
		name := g.choose(place+" name", place, place, place+"_new")
		alias := cmp.Or(g.choose(place+" alias", "", "", "", "", "", "", "", "", "", "", "", slot+"_d"), place+"_new")
		if alias == name {
			alias = place
		}
		members := []string{
			`"name":` + strconv.Quote(name), `"type":` + t.text,
			g.choose(place+" aliases", "", fmt.Sprintf(`"aliases":[%q]`, alias)),
			g.choose(place+" order", "", "", "", `"order":"ascending"`, `"order":"descending"`, `"order":"ignore"`),
		}
		if t.example != "" {
			members = append(members, g.choose(place+" default", "", `"default":`+t.example, `"default":`+t.example))
		}
		fields = append(fields, g.object(place+" field", members...))
	}
	return fields
}

// object writes the members that are not empty in any order, sometimes with a doc and properties.
func (g *generator) object(place string, members ...string) string {
	members = append(members, g.choose(place+" extra", "", "", "", `"doc":"Größe <\t\u001f>"`, `"z":1.0E-4,"a":{"y":[0.10,null],"x":-0}`))
	members = slices.DeleteFunc(members, func(m string) bool { return m == "" })
	g.random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return "{" + strings.Join(members, ", ") + "}"
}
