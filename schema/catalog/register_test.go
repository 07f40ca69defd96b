package catalog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"unicode/utf16"

	"kserver/schema"
	"kserver/schema/parsers"
)

// logged is a catalog with the records that have made it.
type logged struct {
	*Catalog
	log []Record
}

func (c *logged) register(t *testing.T, r Request) Version {
	t.Helper()
	v, records, err := c.Register(r)
	if err != nil {
		t.Fatal(err)
	}
	c.log = append(c.log, records...)
	c.Catalog = load(c.log)
	return v
}

// Of two references with one name the first counts, so normalization must not always sort them.
func TestNormalizationKeepsTheMeaningOfReferences(t *testing.T) {
	c := &logged{Catalog: New(parsers.All)}
	proto := func(subject, text string, references ...schema.Reference) Request {
		return Request{Subject: subject, Type: schema.Protobuf, Text: `syntax = "proto3"; ` + text, References: references, Normalize: true}
	}
	common := func(version int32) schema.Reference {
		return schema.Reference{Name: "common.proto", Subject: "common", Version: version}
	}
	address := schema.Reference{Name: "address.proto", Subject: "address", Version: 1}
	const imports = `import "common.proto"; import "address.proto"; `
	c.register(t, proto("common", "message Money {}"))
	c.register(t, proto("common", "message Money {} message Tax {}"))
	c.register(t, proto("address", `import "common.proto"; message Address { Money m = 1; }`, common(1)))

	bill := proto("bill", imports+"message Bill { Tax t = 1; Address a = 2; }", common(2), address)
	v := c.register(t, bill)
	if _, err := c.Parse(v); err != nil || c.register(t, bill).Version != 1 {
		t.Errorf("the stored schema with the references %v: %v", v.References, err)
	}
	if v := c.register(t, proto("order", imports+"message Order { Address a = 1; }", common(1), address)); v.References[0] != address {
		t.Errorf("the references are not sorted: %v", v.References)
	}
	const cart = imports + "message Cart { Money m = 1; }"
	one, other := c.register(t, proto("cart", cart, common(2), address)), c.register(t, proto("cart", cart, address, common(2)))
	if one.ID == other.ID {
		t.Errorf("one id for two versions of common.proto: %v and %v", one.References, other.References)
	}
}

// Records name schemas by GUID, so a later schema must not get that of an earlier one.
func TestDifferentSchemasHaveDifferentGUIDs(t *testing.T) {
	const text = `{"type":"string","logicalType":"uuid"}`
	for _, pair := range [][2]Request{
		{{Text: text}, {Text: text, Type: schema.JSON}},
		{{Text: text, Metadata: []byte(`{"tags":{"a":["b"]}}`)}, {Text: text, Metadata: []byte(`{"properties":{"a":"b"}}`)}},
	} {
		c := &logged{Catalog: New(parsers.All)}
		in := func(subject string, r Request) Version {
			r.Subject = subject
			return c.register(t, r)
		}
		first, second := in("z", pair[0]), in("a", pair[1])
		if first.GUID == second.GUID {
			t.Errorf("%+v and %+v have one GUID", first, second)
		}
		again, elsewhere := in("a", pair[1]), in("b", pair[1])
		if again.Version != 1 || again.GUID != second.GUID || elsewhere.ID != second.ID {
			t.Errorf("%+v is %+v in its subject, and %+v in another", second, again, elsewhere)
		}
		for _, permanent := range []bool{false, true} {
			_, records, err := c.DeleteSubject("z", permanent)
			for _, r := range records {
				err = errors.Join(err, c.Apply(r))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if later := in("c", pair[1]); later.GUID != second.GUID || later.ID != second.ID {
			t.Errorf("%+v is %+v after the other schema is deleted", second, later)
		}
	}
}

// A reference without a context leads to another schema in each context.
func TestGUIDDependsOnWhatIsReferredTo(t *testing.T) {
	c := &logged{Catalog: New(parsers.All)}
	bill := func(context string, size int) string {
		c.register(t, Request{Subject: context + "money", Text: fmt.Sprintf(`{"type":"fixed","name":"Money","size":%d}`, size)})
		return c.register(t, Request{
			Subject: context + "bill", Text: `{"type":"array","items":"Money"}`,
			References: []schema.Reference{{Name: "Money", Subject: "money", Version: 1}},
		}).GUID
	}
	prod, test, dev, old := bill(":.prod:", 8), bill(":.test:", 8), bill(":.dev:", 4), bill(":.old:", 2)
	if prod != test || dev == prod || old == prod || old == dev {
		t.Errorf("the same Money: %s, %s; other ones: %s, %s", prod, test, dev, old)
	}
}

func TestCompareUTF16(t *testing.T) {
	random, letters := rand.New(rand.NewPCG(1, 2)), []rune("aé\ud7ff\ue000\uffff😀😁\U00010000\U0010ffff")
	word := func() (runes []rune) {
		for range random.IntN(4) {
			runes = append(runes, letters[random.IntN(len(letters))])
		}
		return runes
	}
	for range 5000 {
		a, b := word(), word()
		if got, want := compareUTF16(string(a), string(b)), slices.Compare(utf16.Encode(a), utf16.Encode(b)); got != want {
			t.Fatalf("%q and %q: %d, want %d", a, b, got, want)
		}
	}
}
