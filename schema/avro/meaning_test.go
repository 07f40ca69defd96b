package avro

import (
	"fmt"
	"strings"
	"testing"

	"kserver/schema/format"
)

// Each group holds the ways to give a field one meaning. A version may follow any of its own group, and none of another.
func TestMeaningCountsWhereverItIsStated(t *testing.T) {
	const (
		millis, micros = `"logicalType":"timestamp-millis"`, `"logicalType":"timestamp-micros"`
		decimal, cents = `"logicalType":"decimal"`, `"precision":9,"scale":2`
	)
	connect := func(name string) string { return `"connect.name":"org.apache.kafka.connect.data.` + name + `"` }
	debezium := func(name string) string { return `"connect.name":"io.debezium.time.` + name + `"` }
	scaled := func(scale string) string {
		return connect("Decimal") + `,"connect.parameters":{"scale":"` + scale + `"}`
	}
	type spelling struct{ kind, inType, onField string }
	groups := [][]spelling{
		{{"long", "", ""}, {"long", "", `"logicalType":"date"`}, {"long", `"connect.name":"shop.Id"`, ""}, {"long", "", cents}},
		{
			{"long", millis, ""}, {"long", "", millis}, {"long", millis, micros}, {"long", connect("Timestamp"), ""},
			{"long", connect("Timestamp") + "," + millis, ""}, {"long", debezium("Timestamp"), ""}, {"long", "", debezium("Timestamp")},
		},
		{{"long", micros, ""}, {"long", "", micros}, {"long", debezium("MicroTimestamp"), ""}},
		{{"long", `"logicalType":"timestamp-nanos"`, ""}, {"long", debezium("NanoTimestamp"), ""},
			{"long", `"logicalType":"timestamp",` + debezium("NanoTimestamp"), ""}},
		{{"int", `"logicalType":"date"`, ""}, {"int", connect("Date"), ""}, {"int", debezium("Date"), ""}},
		{{"int", `"logicalType":"time-millis"`, ""}, {"int", connect("Time"), ""}, {"int", debezium("Time"), ""}},
		{{"long", `"logicalType":"time-micros"`, ""}, {"long", debezium("MicroTime"), ""}},
		{{"long", debezium("NanoTime"), ""}},
		{{"long", debezium("MicroDuration"), ""}},
		{{"long", debezium("NanoDuration"), ""}},
		{{"bytes", "", ""}, {"string", "", `"logicalType":"uuid"`}, {"string", debezium("ZonedTimestamp"), ""}, {"string", "", millis}},
		{{"bytes", decimal + "," + cents, ""}, {"bytes", "", decimal + "," + cents}, {"bytes", decimal, cents}, {"bytes", scaled("2"), ""}},
		{{"bytes", decimal + `,"precision":9`, ""}, {"bytes", decimal + `,"precision":9`, cents}, {"bytes", scaled("0"), ""}},
		{{"bytes", scaled("-2"), ""}},
	}
	for _, around := range []string{`%s`, `["null",%s]`, `{"type":"array","items":["null",%s]}`} {
		text := func(s spelling) string {
			typ := strings.TrimSuffix(`{"type":"`+s.kind+`",`+s.inType, ",") + "}"
			return record(strings.TrimSuffix(`{"name":"f","type":`+fmt.Sprintf(around, typ)+","+s.onField, ",") + "}")
		}
		for i, readers := range groups {
			for j, writers := range groups {
				for _, r := range readers {
					for _, w := range writers {
						reasons, err := mustParse(t, text(r)).Check(mustParse(t, text(w)), format.Strict)
						if err != nil || (reasons == nil) != (i == j) {
							t.Fatalf("reader %s\nwriter %s\n%v, %v", text(r), text(w), reasons, err)
						}
					}
				}
			}
		}
	}
}

func TestMeaningOnAFieldStaysWithThatField(t *testing.T) {
	const money = `{"name":"a","type":{"type":"fixed","name":"F","size":8}}`
	withScale := func(scale int) *Schema {
		return mustParse(t, record(money, fmt.Sprintf(`{"name":"b","type":"F","logicalType":"decimal","precision":9,"scale":%d}`, scale)))
	}
	reasons, _ := withScale(4).Check(withScale(2), format.Strict)
	if len(reasons) != 1 || !strings.Contains(reasons[0].Text, `field "b"`) || !strings.Contains(reasons[0].Text, "NONE") {
		t.Error(reasons)
	}
	// Readers ignore the attribute there, and so does the decoder.
	if got := mustParse(t, record(`{"name":"f","type":"int","logicalType":"date"}`)).root.fields[0].node.logical; got != "" {
		t.Errorf("the field is shown as a %s", got)
	}
}

func TestWiderTypeKeepsItsStatedMeaning(t *testing.T) {
	field := func(kind string) string {
		return record(`{"name":"f","type":"` + kind + `","logicalType":"timestamp-millis"}`)
	}
	if reasons, err := mustParse(t, field("long")).Check(mustParse(t, field("int")), format.Strict); reasons != nil || err != nil {
		t.Errorf("%v, %v", reasons, err)
	}
}

// Each field that names a large union would copy it.
func TestSpentComparisonCopiesNothing(t *testing.T) {
	union := &node{kind: "union", branches: []*node{{kind: "long"}}}
	if c := (resolver{steps: -1}); c.inherit(union, meaning{logical: "date"}) != union {
		t.Error("the union was copied")
	}
}
