package jsonschema

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	library "github.com/santhosh-tekuri/jsonschema/v6"
)

var pairs = flag.Int("pairs", 1500, "the number of generated pairs of schemas")

// sample is a generated schema, as this package and as the library see it.
type sample struct {
	document any
	ours     *schema
	oracle   *library.Schema
}

func newSample(t *testing.T, s object, draft string) sample {
	s["$schema"] = draftURLs[draft]
	text := string(appendSorted(nil, s, json.Number.String))
	delete(s, "$schema")
	document, _, _ := decode(text)
	compiler := library.NewCompiler()
	compiler.UseLoader(library.SchemeURLLoader{})
	if err := compiler.AddResource(rootURL, document); err != nil {
		t.Fatal(err)
	}
	return sample{document, mustParse(t, text), compiler.MustCompile(rootURL)}
}

// generatePair returns a schema and a slightly different one.
func generatePair(t *testing.T, seed int) (g generator, a, b sample) {
	g = generator{Rand: rand.New(rand.NewPCG(uint64(seed), 1))}
	g.draft = pick(g, []string{"7", "2019", "2020", "2020"})
	s, group := object{}, pick(g, []int{0, 1, 2, 2, 3, 3, 3})
	if g.IntN(4) > 0 {
		s["type"] = pick(g, groupTypes[group])
	}
	for range 1 + g.IntN(4) {
		g.addKeyword(s, 2, group, false)
	}
	a = newSample(t, s, g.draft)
	for range 1 + g.IntN(3) {
		g.mutate(s, group)
	}
	if g.draft != "2020" && g.IntN(4) == 0 {
		g.draft = pick(g, []string{"7", "2019"})
	}
	return g, a, newSample(t, s, g.draft)
}

// counterexample returns the number of the writer's values that it tried, and one that the library
// rejects for the reader. It also compares our validator with the library's.
func counterexample(t *testing.T, g generator, reader, writer sample) (tried int, rejected error) {
	validate := func(s sample, v any) error {
		want := s.oracle.Validate(v)
		if got := newJob(maxSteps).validate(s.ours.root, v, nil); (got == nil) != (want == nil) {
			t.Fatalf("schema %s\nvalue %s\nours: %v\nthe library's: %v", s.ours.text, identity(v), got, want)
		}
		return want
	}
	for range 40 {
		if v := g.value(writer.document, writer.document, 2); validate(writer, v) == nil {
			tried++
			if err := validate(reader, v); err != nil {
				return tried, fmt.Errorf("writer %s\nreader %s\nvalue %s\n%w", writer.ours.text, reader.ours.text,
					appendSorted(nil, v, json.Number.String), err)
			}
		}
	}
	return tried, nil
}

func TestCompatibleReaderAcceptsWritersData(t *testing.T) {
	var compatible, incompatible, confirmed int
	for seed := range *pairs {
		g, a, b := generatePair(t, seed)
		for _, p := range [][2]sample{{a, b}, {b, a}} {
			reader, writer := p[0], p[1]
			tried, rejected := counterexample(t, g, reader, writer)
			for _, m := range []mode{exact, tolerant} {
				reasons, err := reader.ours.check(writer.ours, m, nil)
				switch {
				case err != nil:
					t.Fatalf("seed %d: %v\nwriter %s\nreader %s", seed, err, writer.ours.text, reader.ours.text)
				case len(reasons) > 0 && m == tolerant:
					if incompatible++; rejected != nil {
						confirmed++
					}
				case len(reasons) > 0:
				case rejected != nil && (m == exact || !overlapsForObjects(rejected)):
					t.Fatalf("seed %d, mode %d: compatible, but\n%v", seed, m, rejected)
				case m == tolerant && tried > 0 && reader.ours.root.hash != writer.ours.root.hash:
					compatible++
				}
			}
		}
	}
	t.Logf("%d compatible changes with data; %d incompatible, of which data confirms %d", compatible, incompatible, confirmed)
	if compatible < *pairs/2 || confirmed < *pairs/4 || confirmed < incompatible/2 {
		t.Error("too few pairs prove anything")
	}
}

// overlapsForObjects reports whether a failure is the exception for oneOf in the package comment.
func overlapsForObjects(rejected error) bool {
	lines := strings.SplitN(rejected.Error(), "\n", 4)
	return strings.Contains(lines[2], "{") && strings.Contains(lines[3], "'oneOf' failed, subschemas")
}

// A waiver switches a rule off, and generated data must reveal that.
func TestPropertyTestFindsBrokenRules(t *testing.T) {
	broken := []string{
		"TYPE_NARROWED", "MAXIMUM_ADDED", "MIN_LENGTH_ADDED", "UNIQUE_ITEMS_ADDED", "CONTAINS_ADDED", "REQUIRED_ATTRIBUTE_ADDED",
		"OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", "ADDITIONAL_PROPERTIES_REMOVED", "NOT_TYPE_EXTENDED", "DEPENDENCY_ARRAY_ADDED",
	}
	found := map[string]bool{}
	for seed := 0; seed < *pairs && len(found) < len(broken); seed++ {
		g, a, b := generatePair(t, seed)
		for _, p := range [][2]sample{{a, b}, {b, a}} {
			for _, rule := range broken {
				if reasons, _ := p[0].ours.check(p[1].ours, tolerant, []string{rule}); len(reasons) == 0 && !found[rule] {
					if _, rejected := counterexample(t, g, p[0], p[1]); rejected != nil && !overlapsForObjects(rejected) {
						found[rule] = true
					}
				}
			}
		}
	}
	for _, rule := range broken {
		if !found[rule] {
			t.Errorf("no data shows that the rule %s is missing", rule)
		}
	}
}
