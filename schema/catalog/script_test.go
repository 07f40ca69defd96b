package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kserver/schema"
	"kserver/schema/parsers"
)

// TestScripts runs the scenarios in testdata. s= is the subject, and the input is the schema or the settings. After
// each directive, the log must give the same state when it is compacted, unless it still needs repairs.
//
//	register, lookup, compatible  s= [type= id= guid= v= ref=NAME/SUBJECT/VERSION metadata= rules= normalize deleted]
//	version s= v= · id id= [s=] · guid guid= [s=] · referenced-by s= v= · subjects [s=] [deleted] · contexts · alias s=
//	delete s= [v=] [permanent] · delete-context s= · reserve [s=] id=
//	config, mode [s=] [inherit] · set-config [s=] · set-mode [s=] mode= [force] · delete-config, delete-mode [s=]
//	apply (a line of the input is a key, " => " and a value, or only a key) · repair · restart (compacts) · dump
//
// With the argument records, a change also prints its records.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		s := &script{catalog: New(parsers.All)}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			out, records, err := s.run(t, d)
			if e, ok := errors.AsType[*Error](err); ok {
				return fmt.Sprintf("%d %s", e.Code, e.Message)
			} else if err != nil {
				t.Fatal(err)
			}
			for _, r := range records {
				s.log = append(s.log, r)
				if err := s.catalog.Apply(r); err != nil {
					out += fmt.Sprintf("\nskipped: %v", err)
				}
				if d.HasArg("records") {
					out += strings.TrimSuffix(fmt.Sprintf("\n%s => %s", r.Key, r.Value), " => ")
				}
			}
			if got, want := dump(load(compact(s.log))), dump(s.catalog); len(s.catalog.Repairs()) == 0 && got != want {
				d.Fatalf(t, "compaction changes the state from\n%s\nto\n%s", want, got)
			}
			return strings.TrimSpace(out)
		})
	})
}

type script struct {
	catalog *Catalog
	log     []Record
}

func (s *script) run(t *testing.T, d *datadriven.TestData) (string, []Record, error) {
	arg := func(name string) string {
		a, _ := d.Arg(name)
		return strings.Join(a.Vals, ",")
	}
	number := func(text string) int32 {
		n, _ := strconv.Atoi(text)
		return int32(n)
	}
	c, filter := s.catalog, Live
	if d.HasArg("deleted") {
		filter = WithDeleted
	}
	r := Request{
		Subject: arg("s"), Type: schema.Type(arg("type")), Text: d.Input,
		ID: number(arg("id")), GUID: arg("guid"), Version: number(arg("v")),
		Metadata: json.RawMessage(arg("metadata")), RuleSet: json.RawMessage(arg("rules")), Normalize: d.HasArg("normalize"),
	}
	if ref := strings.Split(arg("ref"), "/"); len(ref) == 3 {
		r.References = []schema.Reference{{Name: ref[0], Subject: ref[1], Version: number(ref[2])}}
	}
	switch d.Cmd {
	case "register":
		return planned(c.Register(r))
	case "lookup":
		return answered(c.Lookup(r, filter))
	case "compatible":
		return answered(c.Compatible(r, r.Version))
	case "version":
		return answered(c.Version(r.Subject, r.Version, filter))
	case "id":
		v, err := c.ByID(r.ID, c.SubjectOfID(r.ID, r.Subject, func(string) bool { return true }))
		return show(v) + "\n" + v.GUID + " " + v.Text, nil, err
	case "guid":
		return answered(c.ByGUID(r.GUID, r.Subject))
	case "referenced-by":
		return answered(c.ReferencedBy(r.Subject, r.Version, filter))
	case "subjects":
		return answered(slices.Collect(c.Subjects(r.Subject, filter)), nil)
	case "contexts":
		return answered(slices.Collect(c.Contexts()), nil)
	case "alias":
		return c.Alias(r.Subject), nil, nil
	case "delete":
		if d.HasArg("v") {
			return planned(c.DeleteVersion(r.Subject, r.Version, d.HasArg("permanent")))
		}
		return planned(c.DeleteSubject(r.Subject, d.HasArg("permanent")))
	case "delete-context":
		records, err := c.DeleteContext(r.Subject)
		return "", records, err
	case "reserve":
		records, err := c.ReserveIDs(r.Subject, r.ID)
		return "", records, err
	case "config":
		return answered(c.Config(r.Subject, d.HasArg("inherit")))
	case "set-config":
		var update Config
		if err := json.Unmarshal([]byte(d.Input), &update); err != nil {
			return "", nil, err
		}
		return planned(c.SetConfig(r.Subject, update))
	case "delete-config":
		return planned(c.DeleteConfig(r.Subject))
	case "mode":
		return answered(c.Mode(r.Subject, d.HasArg("inherit")))
	case "set-mode":
		return planned(c.SetMode(r.Subject, Mode(arg("mode")), d.HasArg("force")))
	case "delete-mode":
		return planned(c.DeleteMode(r.Subject))
	case "apply":
		var records []Record
		for line := range strings.Lines(d.Input) {
			key, value, ok := strings.Cut(strings.TrimSpace(line), " => ")
			if records = append(records, Record{Key: []byte(key)}); ok {
				records[len(records)-1].Value = []byte(value)
			}
		}
		return "", records, nil
	case "repair":
		return "", c.Repairs(), nil
	case "restart":
		s.log = compact(s.log)
		s.catalog = load(s.log)
		return "", nil, nil
	case "dump":
		return dump(c), nil, nil
	}
	d.Fatalf(t, "unknown directive %s", d.Cmd)
	return "", nil, nil
}

func planned[T any](result T, records []Record, err error) (string, []Record, error) {
	if len(records) == 0 {
		return show(result) + " (no change)", nil, err
	}
	return show(result), records, err
}

func answered[T any](result T, err error) (string, []Record, error) { return show(result), nil, err }

func show(result any) string {
	switch v := result.(type) {
	case Version:
		line := fmt.Sprintf("%s version %d id %d %s %s", v.Subject, v.Version, v.ID, v.Metadata(), v.RuleSet())
		if v.Deleted {
			line += " deleted"
		}
		return strings.Join(strings.Fields(line), " ")
	case iter.Seq[Use]:
		if v == nil {
			return ""
		}
		var lines []string
		for use := range v {
			lines = append(lines, show(Version{Subject: use.Subject, Version: use.Version, ID: use.ID, Deleted: use.Deleted}))
		}
		return strings.Join(lines, "\n")
	case []string:
		return "[" + strings.Join(v, "\n") + "]"
	}
	return string(marshal(result))
}

func dump(c *Catalog) string {
	var b strings.Builder
	for v := range c.Schemas(":*:", WithDeleted, false) {
		fmt.Fprintln(&b, show(v), v.Type, strconv.Quote(v.Text))
	}
	for subject, config := range c.configs.all() {
		fmt.Fprintf(&b, "config %q %s\n", subject, show(config))
	}
	for subject, mode := range c.modes.all() {
		fmt.Fprintf(&b, "mode %q %s\n", subject, mode)
	}
	for context, ids := range c.ids.all() {
		if ids.max > 0 {
			fmt.Fprintf(&b, "highest id in %s: %d\n", context, ids.max)
		}
	}
	size := c.Size()
	fmt.Fprintf(&b, "contexts %v, %d subjects, %d ids, conflicts %v",
		slices.Collect(c.Contexts()), size.Subjects, size.Schemas, c.IDConflicts())
	return b.String()
}

// compact keeps the last record of each key, unless it is a tombstone.
func compact(log []Record) []Record {
	var kept []Record
	seen := map[string]bool{}
	for _, r := range slices.Backward(log) {
		if !seen[string(r.Key)] && r.Value != nil {
			kept = append(kept, r)
		}
		seen[string(r.Key)] = true
	}
	slices.Reverse(kept)
	return kept
}

func load(log []Record) *Catalog {
	c := New(parsers.All)
	for _, r := range log {
		_ = c.Apply(r) // foreign records are skipped
	}
	return c
}
