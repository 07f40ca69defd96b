package avro

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kserver/schema/format"
)

// The interop suite compares thousands of verdicts with Java's. These cases are about the reasons.
func TestReasons(t *testing.T) {
	const (
		intField = `{"name":"f","type":"int"}`
		list     = `{"name":"next","type":["null","R"]}`
	)
	for _, c := range []struct{ reader, writer, want, text string }{
		{`"double"`, `["int","long","float"]`, "", ""},
		{`["null","bytes"]`, `"string"`, "", ""},
		{`{"type":"array","items":"int"}`, `{"type":"array","items":"long"}`, "TYPE_MISMATCH /items", "int in the new schema cannot read"},
		{`["null","int"]`, `["null","string"]`, "MISSING_UNION_BRANCH /", "lacks the type string, which the old schema allows"},
		{record(intField), record(), "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0", `"f" of the record "R" has no default value in the new`},
		{record(`{"name":"f","type":"int","default":0}`), record(), "", ""},
		{record(`{"name":"g","type":"long","aliases":["f"]}`), record(intField), "", ""},
		{
			record(`{"name":"g","type":"int","aliases":["f"]}`), record(intField, `{"name":"g","type":"int"}`),
			"AMBIGUOUS_FIELD_ALIAS /fields/0/aliases", `both "g" and "f"`,
		},
		{`{"type":"fixed","name":"a.F","size":1}`, `{"type":"fixed","name":"b.F","size":1}`, "", ""},
		{`{"type":"fixed","name":"a.G","size":1,"aliases":["F"]}`, `{"type":"fixed","name":"a.F","size":1}`, "", ""},
		{
			`{"type":"fixed","name":"a.G","size":1,"aliases":["F"]}`, `{"type":"fixed","name":"b.F","size":2}`,
			"NAME_MISMATCH /name, FIXED_SIZE_MISMATCH /size", `is called "b.F" in the old schema`,
		},
		{`{"type":"enum","name":"E","symbols":["A"],"default":"A"}`, `{"type":"enum","name":"E","symbols":["B"]}`, "", ""},
		{`{"type":"enum","name":"E","symbols":["A"]}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, "MISSING_ENUM_SYMBOLS /symbols", `: "B"`},
		{record(list, intField), record(intField, list), "", ""},
		{
			record(list, intField), record(list, `{"name":"f","type":"long"}`),
			"MISSING_UNION_BRANCH /fields/0/type, TYPE_MISMATCH /fields/1/type", `in the field "f" of the record "R", the type int`,
		},
	} {
		reasons, err := mustParse(t, c.reader).Check(mustParse(t, c.writer), format.Strict)
		var places []string
		var text string
		for _, r := range reasons {
			places = append(places, r.Type+" "+r.Path)
			text += strings.NewReplacer(format.Reader, "new", format.Writer, "old").Replace(r.Text) + "\n"
		}
		if got := strings.Join(places, ", "); err != nil || got != c.want || !strings.Contains(text, c.text) {
			t.Errorf("reader %s, writer %s: %v\ngot  %s: %s\nwant %s: %s", c.reader, c.writer, err, got, text, c.want, c.text)
		}
	}
}

// Inner seems compatible while a.Outer is compared, and a.Outer then fails. The union has another branch, so
// the only cause is the second use of Inner.
func TestFailedAssumptionIsForgotten(t *testing.T) {
	outer := func(kind string) string {
		return `{"type":"record","name":"a.Outer","fields":[
			{"name":"inner","type":{"type":"record","name":"Inner","fields":[{"name":"outer","type":["null","Outer"]}]}},
			{"name":"n","type":"` + kind + `"}]}`
	}
	const second = `{"name":"second","type":"a.Inner"}`
	reader := mustParse(t, record(`{"name":"first","type":[`+outer("int")+`,{"type":"record","name":"b.Outer","fields":[]}]}`, second))
	reasons, err := reader.Check(mustParse(t, record(`{"name":"first","type":`+outer("long")+`}`, second)), format.Strict)
	if err != nil || !slices.ContainsFunc(reasons, func(r format.Reason) bool { return r.Type == "TYPE_MISMATCH" }) {
		t.Error(reasons, err)
	}
}

func TestCheckIsBounded(t *testing.T) {
	// Each record uses the previous one twice, so the expanded schema has 2^500 leaves.
	doubling := func(leaf string) *Schema {
		return mustParse(t, `[{"type":"record","name":"R0","fields":[{"name":"f","type":"`+leaf+`"}]},`+
			repeat(`{"type":"record","name":"R%[2]d","fields":[{"name":"a","type":"R%[1]d"},{"name":"b","type":"R%[1]d"}]}`, 500)+`]`)
	}
	if reasons, err := doubling("long").Check(doubling("int"), format.Strict); err != nil || reasons != nil {
		t.Error(reasons, err)
	}
	if reasons, err := doubling("int").Check(doubling("long"), format.Strict); err != nil || len(reasons) != format.MaxReasons {
		t.Error(len(reasons), err)
	}
	// All branches have the same short name, so each is compared with each.
	namesakes := `[` + repeat(`{"type":"fixed","name":"n%[1]d.F","size":%[1]d}`, 3000) + `]`
	if _, err := mustParse(t, namesakes).Check(mustParse(t, namesakes), format.Strict); !errors.Is(err, format.ErrTooComplex) {
		t.Error(err)
	}
}

func TestLogicalTypesKeepTheirMeaning(t *testing.T) {
	of := func(kind, logical string) string { return `{"type":"` + kind + `","logicalType":"` + logical + `"}` }
	decimal := func(precision, scale int) string {
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale)
	}
	fixed := func(size int, more string) string {
		return fmt.Sprintf(`{"type":"fixed","name":"F","size":%d%s}`, size, more)
	}
	const cents = `,"logicalType":"decimal","precision":9,"scale":2`
	for _, c := range []struct {
		old, new          string
		backward, forward bool
	}{
		{old: decimal(9, 2), new: decimal(9, 4)},
		{old: decimal(9, 2), new: decimal(11, 4)},
		{old: strings.Replace(decimal(9, 2), ":2", ":2.0", 1), new: strings.Replace(decimal(9, 4), ":4", ":4.0", 1)},
		{old: strings.Replace(decimal(9, 2), ":2", `:"2"`, 1), new: strings.Replace(decimal(9, 4), ":4", `:"4"`, 1)},
		{old: decimal(2000, 1001), new: decimal(2000, 1002)},
		{old: decimal(9, 2), new: decimal(12, 2), backward: true},
		{decimal(9, 0), `{"type":"bytes","logicalType":"decimal","precision":9}`, true, true},
		{old: decimal(9, 2), new: `"bytes"`},
		{old: decimal(9, 2), new: `"string"`},
		{old: decimal(9, 2), new: of("bytes", "big-decimal")},
		{old: fixed(12, cents), new: fixed(12, `,"logicalType":"decimal","precision":9,"scale":4`)},
		{old: fixed(12, cents), new: fixed(12, `,"logicalType":"duration"`)},
		{old: fixed(12, ""), new: fixed(12, `,"logicalType":"duration"`)},
		{old: fixed(16, cents), new: fixed(16, `,"logicalType":"uuid"`)},
		{old: of("long", "timestamp-millis"), new: of("long", "timestamp-micros")},
		{old: of("long", "timestamp-micros"), new: of("long", "timestamp-nanos")},
		{old: of("long", "timestamp-millis"), new: of("long", "local-timestamp-millis")},
		{old: of("long", "timestamp-millis"), new: `"long"`},
		{old: of("long", "timestamp-millis"), new: `"double"`},
		{old: of("int", "time-millis"), new: of("long", "time-micros")},
		{old: of("int", "date"), new: of("long", "timestamp-millis")},
		{old: of("int", "date"), new: of("int", "time-millis")},
		{`"string"`, of("string", "uuid"), true, true},
		{fixed(16, ""), fixed(16, `,"logicalType":"uuid"`), true, true},
		{`"string"`, of("string", "varchar"), true, true}, // readers ignore these two
		{`"long"`, of("long", "date"), true, true},
	} {
		for _, around := range []string{
			`%s`, `["null",%s]`, record(`{"name":"f","type":{"type":"array","items":{"type":"map","values":["null",%s]}}}`),
		} {
			before, after := mustParse(t, fmt.Sprintf(around, c.old)), mustParse(t, fmt.Sprintf(around, c.new))
			backward, _ := after.Check(before, format.Strict)
			forward, _ := before.Check(after, format.Lenient)
			if (backward == nil) != c.backward || (forward == nil) != c.forward {
				t.Errorf("from %s to %s in %s:\nbackward %v\nforward %v", c.old, c.new, around, backward, forward)
			}
		}
	}
	// A reader takes the branch of the writer's type, even if a later one would keep the meaning.
	reasons, _ := mustParse(t, `["double",`+of("long", "timestamp-millis")+`]`).Check(mustParse(t, `"long"`), format.Strict)
	if len(reasons) != 1 || reasons[0].Type != "LOGICAL_TYPE_MISMATCH" || reasons[0].Path != "/1/logicalType" {
		t.Error(reasons)
	}
}
