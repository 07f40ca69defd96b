//go:build e2e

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
	t.Parallel()
	u := newSchemaUser(t)
	u.run(exitOK, "schema", "register", "other", u.oneField("other"))
	u.run(exitOK, "schema", "register", ":.team:orders-value", u.oneField("a"))
	u.fails(client.ExitNotFound, "only :.team:orders-value", words(`produce orders --schema orders-value --value {"a":1}`)...)
	u.run(exitOK, "produce", "orders", "--schema", u.oneField("a"), "--value", `{"a":1}`)
	if raw, _ := u.run(exitOK, words("consume orders -e")...); !strings.HasPrefix(raw, "\x00\x00\x00\x00\x02") {
		t.Errorf("the record is %q, want the id 2", raw)
	}
}

func (u user) inContext(name string) user {
	return user{u.t, []string{u.environ[0], u.environ[1] + "/contexts/" + name}}
}

func TestReferenceFromContextURLToDefaultContext(t *testing.T) {
	t.Parallel()
	u := newSchemaUser(t)
	team := u.inContext(".team")
	u.run(exitOK, "schema", "register", "r", u.oneField("shared"))
	team.run(exitOK, "schema", "register", "r", u.oneField("team"))
	team.run(exitOK, "schema", "register", "orders-value", "--reference", "R=:.:r:1",
		u.schemaFile(".avsc", `{"type":"record","name":"O","fields":[{"name":"r","type":"R"}]}`))
	team.run(exitOK, words(`produce orders --schema orders-value --value {"r":{"shared":1}}`)...)
	u.run(exitOK, words(`produce orders --schema :.team:orders-value --value {"r":{"shared":2}}`)...)
	team.prints(`{"r":{"shared":1}}`+"\n"+`{"r":{"shared":2}}`+"\n", words("consume orders -e --decode")...)
}

// A record does not say which context its id belongs to.
func TestDecodeDoesNotGuessContext(t *testing.T) {
	t.Parallel()
	u := newSchemaUser(t)
	u.run(exitOK, "schema", "register", "shop.Order", u.oneField("own"))
	u.run(exitOK, "schema", "register", ":.team:orders-value", u.oneField("team"))
	u.run(exitOK, words(`produce orders --schema shop.Order --value {"own":1}`)...)
	consume := words("consume orders -e --decode")
	if out, notes := u.run(exitOK, consume...); out != "\x00\x00\x00\x00\x01\x02\n" || !strings.Contains(notes, "/contexts/.team") {
		t.Errorf("%q\n%s", out, notes)
	}
	u.inContext(".").prints(`{"own":1}`+"\n", consume...)
	u.inContext(".team").prints(`{"team":1}`+"\n", consume...)
	u.fails(client.ExitFailed, "/contexts/.team", words("schema get --id 1 orders-value")...)
	u.fails(exitOK, "/contexts/.team", words(`produce other --schema :.team:orders-value --value {"team":1}`)...)

	// Only one context has the id 2.
	u.run(exitOK, "schema", "register", ":.team:bills-value", u.oneField("bill"))
	u.inContext(".team").run(exitOK, words(`produce bills --schema bills-value --value {"bill":1}`)...)
	u.prints(`{"bill":1}`+"\n", words("consume bills -e --decode")...)
}
