package main

import (
	"strings"
	"testing"

	"kserver/client"
)

// oneField writes an Avro record with an int field. All such records have the same encoding, so any of them decodes the others.
func (u user) oneField(name string) string {
	return u.schemaFile(".avsc", `{"type":"record","name":"R","fields":[{"name":"`+name+`","type":"int"}]}`)
}

func TestProduceUsesIDsOfItsContext(t *testing.T) {
	u := newSchemaUser(t)
	u.run(exitOK, "schema", "register", "other", u.oneField("other"))
	u.run(exitOK, "schema", "register", ":.team:orders-value", u.oneField("a"))
	u.fails(client.ExitNotFound, "only :.team:orders-value", words(`produce orders --schema orders-value --value {"a":1}`)...)
	u.run(exitOK, "produce", "orders", "--schema", u.oneField("a"), "--value", `{"a":1}`)
	if raw, _ := u.run(exitOK, words("consume orders -e")...); !strings.HasPrefix(raw, "\x00\x00\x00\x00\x02") {
		t.Errorf("the record is %q, want the id 2", raw)
	}
}
