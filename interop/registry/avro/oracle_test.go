package avro

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

const (
	pairs = 3000
	// maxDifferences ends the test early.
	maxDifferences = 10
)

// question and answer are the input and output of AvroOracle.java.
type question struct {
	Reader     string `json:"reader"`
	Writer     string `json:"writer"`
	Dependency string `json:"dependency"`
}

type answer struct {
	Invalid, Text string
	Compatible    bool
}

// unusual holds schemas at the edge of what Java accepts, on both sides. T is the record around a field.
var unusual = []string{
	`{"type":"string"}`, `{"type":"string","doc":"dropped","size":1,"avro.java.string":"String"}`, `[]`, `["int"]`, `["int","int"]`,
	`[["int"]]`, `[{"type":"array","items":"int"},{"type":"array","items":"long"}]`, `["int",{"type":"int","logicalType":"date"}]`,
	`"Unknown"`, `{"type":{"type":"int"}}`, `{"type":["int"]}`, `{}`, `null`, `"int" 1`, `/* a */ "int"`,
	`{"type":"int","a":1,"b":2,"a":3}`,
	`{"type":"int","a":[1e400,123456789012345678901234567890,-0.0,1e-3,9999999.0,12345678.9,"\ud83d\ude00\u007f"]}`,
	`{"type":"bytes","logicalType":"decimal"}`, `{"type":"bytes","logicalType":"decimal","precision":2,"scale":3}`,
	`{"type":"fixed","name":"F","size":0}`, `{"type":"fixed","name":"F","size":-1}`, `{"type":"fixed","name":"F","size":"1"}`,
	`{"type":"fixed","name":"int","size":1}`, `{"type":"fixed","name":"record","size":1}`, `{"type":"fixed","name":"a-b","size":1}`,
	`{"type":"fixed","name":"Größe","size":1}`, `{"type":"fixed","name":"F","namespace":null,"size":1,"aliases":"G"}`,
	`{"type":"enum","name":"E","symbols":[]}`, `{"type":"enum","name":"E","symbols":["A","A"]}`,
	`{"type":"enum","name":"E","symbols":["1"]}`,
	`{"type":"enum","name":"E","symbols":["A"],"default":"B"}`, `{"type":"enum","name":"E","symbols":["A"],"default":null}`,
	`{"type":"error","name":"E","fields":[]}`, `{"type":"record","name":"R"}`,
	`{"type":"record","name":"a.int","fields":[{"name":"f","type":["null","int","a.int"]}]}`,
	`{"type":"record","name":"a.map","fields":[{"name":"f","type":["null",{"type":"map","values":"map"},"map"]}]}`,
	`T{"name":"f","type":"T"}`, `T{"name":"f","type":"int"},{"name":"f","type":"int"}`, `T{"name":"f-g","type":"int"}`,
	`T{"name":"f","type":"int","order":"IGNORE"}`, `T{"name":"f","type":"int","order":"up"}`, `T{"name":"f","type":"int","aliases":["f"]}`,
	`T{"name":"f","type":"array","items":"int"}`, `T{"name":"f","type":"long","logicalType":"timestamp-millis"}`,
	`T{"name":"f","type":"int","default":"1"}`, `T{"name":"f","type":"int","default":1.0}`,
	`T{"name":"f","type":"int","default":2147483648}`,
	`T{"name":"f","type":"string","default":null}`, `T{"name":"f","type":["null","string"],"default":"second"}`,
	`T{"name":"f","type":["null","string"],"default":1}`, `T{"name":"f","type":"double","default":"NaN"}`,
	`T{"name":"f","type":"float","default":"1"}`, `T{"name":"f","type":"float","default":"one"}`,
	`T{"name":"f","type":"double","default":1}`,
	`T{"name":"f","type":{"type":"fixed","name":"F","size":4},"default":""}`,
	`T{"name":"f","type":{"type":"enum","name":"E","symbols":["A"]},"default":"B"}`,
	`T{"name":"f","type":{"type":"record","name":"R","fields":[{"name":"g","type":"int"}]},"default":{}}`,
	`T{"name":"f","type":{"type":"record","name":"R","fields":[{"name":"g","type":"int","default":1}]},"default":{"h":1}}`,
	`T{"name":"f","type":"Later"},{"name":"g","type":{"type":"fixed","name":"Later","size":1}}`,
	`T{"name":"f","type":{"type":"fixed","name":"F","size":1}},{"name":"g","type":{"type":"fixed","name":"F","size":1,"doc":"again"}}`,
	`T{"name":"f","type":{"type":"fixed","name":"F","size":1}},{"name":"g","type":{"type":"fixed","name":"F","size":2}}`,
}

func questions() (all []question) {
	for seed := range uint64(pairs) {
		all = append(all, generatePair(seed))
	}
	for _, text := range unusual {
		if fields, ok := strings.CutPrefix(text, "T"); ok {
			text = `{"type":"record","name":"T","fields":[` + fields + `]}`
		}
		// The doc of the reader keeps it from being taken for the registered version.
		all = append(all, question{Reader: strings.Replace(text, `"name":"T"`, `"name":"T","doc":"new"`, 1), Writer: text})
	}
	return all
}

func TestSchemaAvroOracle(t *testing.T) {
	binary := os.Getenv("KSERVER_BINARY")
	java, err := tools.LocateAvro()
	if (binary == "" || errors.Is(err, tools.ErrUnavailable)) && os.Getenv("INTEROP_REQUIRE_ALL") == "" {
		t.Skip("the test needs KSERVER_BINARY, a JDK and Maven")
	}
	must(t, err)
	asked := questions()
	input, err := json.Marshal(asked)
	must(t, err)
	output, err := java.Run(t.Context(), string(input), "AvroOracle")
	must(t, err)
	var answers []answer
	must(t, json.Unmarshal([]byte(output), &answers))

	b, err := broker.Start(t.Context(), broker.Spec{Kind: broker.Kserver, Binary: binary, Dir: t.TempDir(), Registry: true})
	must(t, err)
	defer func() { must(t, b.Kill()) }()
	r := registry{t, b.RegistryURL()}
	r.post("/subjects/shared/versions", dependency, false)

	differences, compatible, incompatible := 0, 0, 0
	for i, q := range asked {
		want := answers[i]
		switch {
		case i >= pairs:
		case want.Invalid != "":
			t.Fatalf("seed %d gives an invalid schema: %s\n%+v", i, want.Invalid, q)
		case want.Compatible:
			compatible++
		default:
			incompatible++
		}
		got, changesMeaning := r.ask(fmt.Sprint("pair-", i), q)
		want.Compatible = want.Compatible && !changesMeaning
		if got == want || got.Invalid != "" && want.Invalid != "" {
			continue
		}
		t.Errorf("pair %d\nreader  %s\nwriter  %s\nkserver %+v\nJava    %+v", i, q.Reader, q.Writer, got, want)
		if differences++; differences == maxDifferences {
			t.FailNow()
		}
	}
	t.Logf("%d compatible and %d incompatible pairs, and %d unusual schemas", compatible, incompatible, len(unusual))
	if min(compatible, incompatible) < pairs/3 {
		t.Error("one verdict is too rare")
	}
}

type registry struct {
	t   *testing.T
	url string
}

type response struct {
	Schema, Message string
	ErrorCode       int  `json:"error_code"`
	IsCompatible    bool `json:"is_compatible"`
	Messages        []string
}

// ask registers the writer, looks it up, and checks the reader against it. changesMeaning reports a refused change of a logical type,
// which Java ignores.
func (r registry) ask(subject string, q question) (_ answer, changesMeaning bool) {
	refers := q.Dependency != ""
	if registered := r.post("/subjects/"+subject+"/versions", q.Writer, refers); registered.ErrorCode != 0 {
		return answer{Invalid: cmp.Or(registered.Message, "no message")}, false
	}
	verdict := r.post("/compatibility/subjects/"+subject+"/versions/latest?verbose=true", q.Reader, refers)
	if !verdict.IsCompatible && len(verdict.Messages) == 0 {
		r.t.Errorf("%s is refused without a reason", subject)
	}
	got := answer{Invalid: verdict.Message, Text: r.post("/subjects/"+subject, q.Writer, refers).Schema, Compatible: verdict.IsCompatible}
	return got, strings.Contains(strings.Join(verdict.Messages, ""), "LOGICAL_TYPE_MISMATCH")
}

// post sends a schema. The only error that it returns is that of an invalid schema.
func (r registry) post(path, schema string, refers bool) (decoded response) {
	request := map[string]any{"schema": schema}
	if refers {
		request["references"] = []any{map[string]any{"name": "shared.Money", "subject": "shared", "version": 1}}
	}
	body, err := json.Marshal(request)
	must(r.t, err)
	resp, err := http.Post(r.url+path, "application/vnd.schemaregistry.v1+json", bytes.NewReader(body))
	must(r.t, err)
	defer resp.Body.Close()
	must(r.t, json.NewDecoder(resp.Body).Decode(&decoded))
	if resp.StatusCode != http.StatusOK && decoded.ErrorCode != 42201 {
		r.t.Fatalf("POST %s: %s: %+v\n%s", path, resp.Status, decoded, schema)
	}
	return decoded
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
