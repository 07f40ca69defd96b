package records

import (
	"errors"
	"strings"
	"testing"

	"kserver/client/records/payload"
	"kserver/schema"
	"kserver/schema/catalog"
	"kserver/schema/parsers"
)

// denied stands for a user who may not read the registry's topic.
type denied struct{ payload.Schemas }

func (denied) ByID(schema.ID, string) (*payload.Schema, error) {
	return nil, errors.New("not authorized")
}

func TestRegistryShowsVisibleSubjects(t *testing.T) {
	c := catalog.New(parsers.All)
	for _, r := range []catalog.Request{
		{Subject: "secret-value", Text: `"string"`}, {Subject: "open-value", Text: `"string"`}, {Subject: "secret-key", Text: `"long"`},
		{Subject: ":.eu:cars-value", Text: `"int"`},
		{Subject: "secret", Text: `{"type":"enum","name":"E","symbols":["CONCEALED"]}`},
		{Subject: "middle", Text: `{"type":"record","name":"M","fields":[{"name":"e","type":"E"}]}`,
			References: []schema.Reference{{Name: "E", Subject: "secret", Version: 1}}},
		{Subject: "outer", Text: `["M"]`, References: []schema.Reference{{Name: "M", Subject: "middle", Version: 1}}},
	} {
		_, changes, err := c.Register(r)
		for _, change := range changes {
			err = errors.Join(err, c.Apply(change))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	visible := func(subject string) bool { return !strings.HasPrefix(subject, "secret") }
	schemas := FromRegistry(func() (*catalog.Catalog, error) { return c, nil }, visible, denied{})
	for _, c := range []struct{ topic, value, want string }{
		{"open", "\x00\x00\x00\x00\x01\x02a", `open-value, version 1 (id 1): "a"`},
		{"secret", "\x00\x00\x00\x00\x01\x02a", `open-value, version 1 (id 1): "a"`},
		{"cars", "\x00\x00\x00\x00\x01\x02", `:.eu:cars-value, version 1 (id 1): 1`},
		{"open", "\x00\x00\x00\x00\x02\x02", "not authorized"},
		{"open", "\x00\x00\x00\x00\x05\x00\x00", "not authorized"}, // refers to secret
	} {
		_, got := (&Record{Value: []byte(c.value)}).Show(c.topic, schemas)
		if !strings.Contains(got.Schema+": "+got.Text+got.Problem, c.want) {
			t.Errorf("%s %q: %+v, want %s", c.topic, c.value, got, c.want)
		}
	}
}
