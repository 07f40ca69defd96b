package registry

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// logicalType describes the values of an Avro logical type for TestLogicalTypes.
type logicalType struct {
	schema string
	// generate returns the JSON of the ith valid value, and what avro_deserializer.py must print for it.
	generate func(r *rand.Rand, i int) (input, want string)
	// invalid holds values that readers reject or misread.
	invalid []string
}

// between begins with the two limits, each twice.
func between(r *rand.Rand, i int, low, high int64) int64 {
	if i < 4 {
		return []int64{low, low, high, high}[i]
	}
	return low + int64(r.Uint64N(uint64(high-low)))
}

// temporal writes the values alternately as numbers and as text. Python has no type for nanoseconds, and keeps the number.
func temporal(base, name, layout string, unit time.Duration, low, high int64) logicalType {
	beyond := func(limit, step int64) string { return new(big.Int).Add(big.NewInt(limit), big.NewInt(step)).String() }
	return logicalType{
		schema: fmt.Sprintf(`{"type":%q,"logicalType":%q}`, base, name), invalid: []string{beyond(low, -1), beyond(high, 1), "0.5"},
		generate: func(r *rand.Rand, i int) (string, string) {
			v := between(r, i, low, high)
			at, want := time.Unix(0, v), fmt.Sprint(v)
			if unit != time.Nanosecond {
				at, want = time.UnixMicro(v*unit.Microseconds()), fmt.Sprint(v*unit.Microseconds(), "us")
			}
			return []string{fmt.Sprint(v), at.UTC().Format(`"` + layout + `"`), fmt.Sprint(v, ".0")}[i%3], want
		},
	}
}

func decimal(base string, precision, scale int) logicalType {
	limit := int64(math.Pow10(precision))
	text := func(unscaled int64) string { return big.NewRat(unscaled, int64(math.Pow10(scale))).FloatString(scale) }
	return logicalType{
		schema:  fmt.Sprintf(`{%s,"logicalType":"decimal","precision":%d,"scale":%d}`, base, precision, scale),
		invalid: []string{text(limit), text(-limit), fmt.Sprint("1e-", scale+1)},
		generate: func(r *rand.Rand, i int) (string, string) {
			v := between(r, i, 1-limit, limit-1) >> (i / 4 % 16)
			return []string{text(v), `"` + text(v) + `"`, fmt.Sprint(v, "e-", scale)}[i%3], text(v)
		},
	}
}

func logicalTypes() []logicalType {
	const (
		first, end   = -62_135_596_800, 253_402_300_800 // the seconds at which the years 1 and 10000 begin
		clock        = "15:04:05.999999999"
		local, zoned = time.DateOnly + "T" + clock, time.RFC3339Nano
	)
	uuid := func(r *rand.Rand) string {
		return fmt.Sprintf("%08x-%04x-%04x-%04x-%012x", r.Uint32(), r.IntN(1<<16), r.IntN(1<<16), r.IntN(1<<16), r.Int64N(1<<48))
	}
	types := []logicalType{
		temporal("int", "date", time.DateOnly, 24*time.Hour, first/86400, end/86400-1),
		temporal("int", "time-millis", clock, time.Millisecond, 0, 86400e3-1),
		temporal("long", "time-micros", clock, time.Microsecond, 0, 86400e6-1),
		decimal(`"type":"bytes"`, 6, 2), decimal(`"type":"bytes"`, 18, 0), decimal(`"type":"fixed","name":"F","size":8`, 12, 12),
		{`{"type":"string","logicalType":"uuid"}`, func(r *rand.Rand, i int) (string, string) {
			id := uuid(r)
			return `"` + []string{id, strings.ToUpper(id)}[i%2] + `"`, id
		}, []string{`"order-1"`, `""`}},
		{`{"type":"fixed","name":"F","size":12,"logicalType":"duration"}`, func(r *rand.Rand, _ int) (string, string) {
			months, days, ms := r.Int64N(3e7), r.Int64N(9e7), r.Int64N(1<<32)
			return fmt.Sprintf(`{"months":%d,"days":%d,"milliseconds":%d}`, months, days, ms),
				fmt.Sprint((30*months+days)*86400e3+ms, "000us")
		}, []string{`{"months":-1,"days":0,"milliseconds":0}`, `{"months":0,"days":1000000000,"milliseconds":0}`}},
		{`{"type":"fixed","name":"F","size":16,"logicalType":"uuid"}`, func(r *rand.Rand, _ int) (string, string) {
			id := uuid(r)
			return `"` + id + `"`, id
		}, []string{`"order-1"`}},
		// Python returns the bytes of this type.
		{`{"type":"bytes","logicalType":"big-decimal"}`, func(r *rand.Rand, i int) (string, string) {
			unscaled, scale := 128+r.IntN(32000), i%60
			return fmt.Sprint(unscaled, "e-", scale), fmt.Sprintf("04%04x%02x", unscaled, 2*scale)
		}, []string{`"twelve"`}},
	}
	for _, kind := range [][2]string{{"timestamp", zoned}, {"local-timestamp", local}} {
		types = append(types,
			temporal("long", kind[0]+"-millis", kind[1], time.Millisecond, first*1e3, end*1e3-1),
			temporal("long", kind[0]+"-micros", kind[1], time.Microsecond, first*1e6, end*1e6-1),
			temporal("long", kind[0]+"-nanos", kind[1], time.Nanosecond, math.MinInt64, math.MaxInt64))
	}
	return types
}

// TestLogicalTypes writes generated values of each logical type with kserver produce, and reads them with Confluent's
// deserializer for Python. The values just beyond the limits of each type must be refused.
func TestLogicalTypes(t *testing.T) {
	t.Parallel()
	const count, topic = 100, "logical"
	nodes := startNodes(t, 1, broker.Spec{Settings: map[string]string{"num.partitions": "1"}})
	python, ctx, r := must(tools.Python("avro_deserializer.py")), testContext(t), rand.New(rand.NewPCG(1, 2))
	must(0, exec.CommandContext(ctx, os.Getenv("KSERVER_BINARY"), "schema", "compatibility", "--set", "NONE",
		"--registry", nodes[0].RegistryURL()).Run())
	file := filepath.Join(t.TempDir(), "schema.avsc")
	produce := func(topic string, values ...string) (string, error) {
		cmd := exec.CommandContext(ctx, os.Getenv("KSERVER_BINARY"), "produce", topic, "--schema", file,
			"--bootstrap-server", nodes[0].Addr(), "--registry", nodes[0].RegistryURL())
		cmd.Stdin = strings.NewReader("[{\n  \"v\": " + strings.Join(values, "\n}, {\n  \"v\": ") + "\n}]")
		if len(values) == 1 {
			cmd.Stdin = strings.NewReader(`{"v":` + values[0] + "}")
		}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}

	var cases, wanted []string
	for _, typ := range logicalTypes() {
		must(0, os.WriteFile(file, []byte(`{"type":"record","name":"R","fields":[{"name":"v","type":`+typ.schema+`}]}`), 0o600))
		for _, input := range typ.invalid {
			if out, err := produce("refused", input); err == nil || !strings.Contains(out, "does not match the schema") {
				t.Errorf("%s as %s is not refused: %v, %s", input, typ.schema, err, out)
			}
		}
		var inputs []string
		for i := range count {
			input, want := typ.generate(r, i)
			inputs, cases, wanted = append(inputs, input), append(cases, input+" as "+typ.schema), append(wanted, want)
		}
		if out, err := produce(topic, inputs...); err != nil {
			t.Errorf("%s: %v, %s", typ.schema, err, out)
		}
	}
	if t.Failed() {
		return
	}

	var values strings.Builder
	for consumer, read := newClient(t, nodes, kgo.ConsumeTopics(topic)), 0; read < len(wanted); must(0, ctx.Err()) {
		for record := range consumer.PollFetches(ctx).RecordsAll() {
			fmt.Fprintf(&values, "%x\n", record.Value)
			read++
		}
	}
	cmd := exec.CommandContext(ctx, python[0], python[1], nodes[0].RegistryURL(), topic)
	cmd.Stdin, cmd.Stderr = strings.NewReader(values.String()), os.Stderr
	got := strings.Split(strings.TrimSpace(string(must(cmd.Output()))), "\n")
	if len(got) != len(wanted) {
		t.Fatalf("Python has read %d values, want %d", len(got), len(wanted))
	}
	for i, want := range wanted {
		if got[i] != want {
			t.Errorf("Python reads %s as %s, want %s", cases[i], got[i], want)
		}
	}
}
