package avro

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
)

// generator makes unions and their data from few words, so that keys, symbols and the names of branches often meet.
type generator struct {
	*rand.Rand
	names int
}

func (g *generator) pick(words string) string {
	list := strings.Fields(words)
	return list[g.IntN(len(list))]
}

func (g *generator) word() string { return g.pick("null long string map array N1 N2 a.N2 N3 NaN 1") }

func (g *generator) union(depth int) string {
	var branches []string
	for _, kind := range g.Perm(10)[:1+g.IntN(4)] {
		branches = append(branches, g.branch(kind, depth))
	}
	return "[" + strings.Join(branches, ",") + "]"
}

func (g *generator) branch(kind, depth int) string {
	named := func() string {
		g.names++
		return fmt.Sprintf(`"namespace":%s,"name":"N%d"`, g.pick(`"" "a"`), g.names)
	}
	inner := func() string {
		if depth == 0 {
			return g.pick(`"null" "long" "string"`)
		}
		return g.union(depth - 1)
	}
	switch kind {
	case 0:
		return `{"type":"map","values":` + inner() + `}`
	case 1:
		return `{"type":"array","items":` + inner() + `}`
	case 2, 3:
		return fmt.Sprintf(`{"type":"record",%s,"fields":[{"name":%q,"type":%s}]}`, named(), g.pick("long map N1 N2"), inner())
	case 4:
		return `{"type":"enum",` + named() + `,"symbols":["NaN","map"]}`
	}
	return []string{`"null"`, `"long"`, `"double"`, `"string"`, `"bytes"`}[kind-5]
}

func (g *generator) write(e *encoder, n *node) {
	switch n.kind {
	case "long", "enum":
		e.long(g.Int64N(2))
	case "double":
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(float64(g.IntN(3))/2))
	case "string", "bytes":
		e.bytes(g.word())
	case "union":
		i := g.IntN(len(n.branches))
		e.long(int64(i))
		g.write(e, n.branches[i])
	case "record":
		g.write(e, n.fields[0].node)
	case "array", "map":
		if g.IntN(4) > 0 {
			if e.long(1); n.kind == "map" {
				e.bytes(g.word())
			}
			g.write(e, n.elements)
		}
		e.long(0)
	}
}

func TestGeneratedUnionsKeepTheirValues(t *testing.T) {
	for seed := range uint64(1000) {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 1))}
		schema := g.union(2)
		s, err := ParseLenient(schema)
		if err != nil {
			t.Fatal(err)
		}
		for range 30 {
			var e encoder
			g.write(&e, s.root)
			text, err := s.ExactJSON(e.out, 1<<20)
			if got, _ := s.FromJSON(text, ""); err != nil || !bytes.Equal(got, e.out) {
				t.Fatalf("%s: %q becomes %s, and then %q, %v", schema, e.out, text, got, err)
			}
		}
	}
}

// To find out whether a value needs the name of its branch, the decoder tries all the branches before it.
func TestWideUnionIsNotSearchedForEachValue(t *testing.T) {
	const values = 5000
	s := mustParse(t, `{"type":"array","items":[`+repeat(`{"type":"enum","name":"E%[1]d","symbols":["S%[1]d"]}`, 1000)+`,"boolean"]}`)
	var e encoder
	e.long(values)
	for range values {
		e.long(1000)
		e.long(0)
	}
	text, err := s.ExactJSON(append(e.out, 0), 1<<20)
	if err != nil || !bytes.HasPrefix(text, []byte(`[false,`)) || bytes.Count(text, []byte(`{"boolean":false}`)) < values/2 {
		t.Errorf("got %.20s ... %s, %v", text, text[max(len(text)-20, 0):], err)
	}
}
