//go:build e2e

package main

import (
	"encoding/json"
	"strings"
	"testing"

	"kserver/client"
)

// schemaSite is a broker with a schema registry.
type schemaSite struct {
	user
	broker, registry string
}

func newSchemaSite(t *testing.T) schemaSite {
	s := schemaSite{user: newSchemaUser(t)}
	_, s.broker, _ = strings.Cut(s.environ[0], "=")
	_, s.registry, _ = strings.Cut(s.environ[1], "://")
	return s
}

// schemaSites returns a source with the topics orders and users and one schema, and an empty second site.
func schemaSites(t *testing.T) (source, second schemaSite) {
	t.Parallel()
	source, second = newSchemaSite(t), newSchemaSite(t)
	source.run(exitOK, words("topic create orders")...)
	source.run(exitOK, words("topic create users")...)
	source.idOf("int")
	return source, second
}

// idOf registers a primitive type of Avro under its own name.
func (s schemaSite) idOf(avroType string) int {
	s.t.Helper()
	var registered struct{ ID int }
	if answer := register(s.t, s.registry, avroType, avroType); json.Unmarshal([]byte(answer), &registered) != nil || registered.ID == 0 {
		s.t.Fatalf("registering %s: %s", avroType, answer)
	}
	return registered.ID
}

// expectReservation checks that new ids pass a million, once, and returns the first.
func (s schemaSite) expectReservation() int {
	s.t.Helper()
	first, next := s.idOf("float"), s.idOf("double")
	if first <= 1_000_000 || next != first+1 {
		s.t.Errorf("new schemas get the ids %d and %d", first, next)
	}
	return first
}

func (s schemaSite) expectReadOnly() {
	s.t.Helper()
	if answer := register(s.t, s.registry, "new", "bytes"); !strings.Contains(answer, "42205") || !strings.Contains(answer, "cluster link") {
		s.t.Errorf("a mirrored registry answers %s", answer)
	}
}

func TestSchemasFollowUntilAFailover(t *testing.T) {
	source, second := schemaSites(t)
	second.contains(exitOK, "link create prod --topics orders --source "+source.broker, "mirrors 2 topics: _schemas, orders")
	id := source.idOf("long")
	second.awaitMirrored(2)
	if got := second.idOf("long"); got != id {
		t.Errorf("the schema with the id %d has the id %d here", id, got)
	}
	second.expectReadOnly()
	second.run(exitOK, "schema", "import", "http://"+source.registry)
	second.run(exitOK, words("link failover prod")...)
	source.idOf("string") // the second site never learns this id
	second.expectReservation()
	second.run(exitOK, "schema", "import", "http://"+source.registry)
	if got := second.idOf("string"); got != id+1 {
		t.Errorf("the lost schema has the id %d after an import", got)
	}
}

func TestSchemasMoveWithTheLastTopic(t *testing.T) {
	source, second := schemaSites(t)
	second.run(exitOK, words("topic create _schemas -c cleanup.policy=compact")...) // an empty registry may have its topic
	second.run(exitOK, words("link create prod --topics .* --source "+source.broker)...)
	second.awaitMirrored(1)
	second.contains(exitOK, "link promote prod --topics orders", "1 topic promoted")
	source.idOf("long")
	second.awaitMirrored(2)
	second.expectReadOnly()
	second.contains(exitOK, "link promote prod --topics users", "2 topics promoted")
	second.run(exitOK, words("link delete prod")...)
	id := second.expectReservation()

	source.run(exitOK, words("link create prod --topics .* --failback --source "+second.broker)...)
	source.awaitOutput("double", words("schema list")...)
	if got := source.idOf("float"); got != id {
		t.Errorf("the schema with the id %d has the id %d after the way back", id, got)
	}
}

func TestSchemasThatCannotFollowAreNamed(t *testing.T) {
	source, second := schemaSites(t)
	second.run(exitOK, "schema", "import", "http://"+source.registry)
	second.contains(exitOK, "link create prod --topics orders --source "+source.broker, "topic _schemas: this cluster has schemas of its own")
	second.awaitMirrored(0)
	own := second.idOf("bytes")
	for _, line := range []string{"link status prod", "link promote prod --dry-run", "link failover prod --topics orders"} {
		second.contains(exitOK, line, "copy them with kserver schema import")
	}
	if next := second.expectReservation(); own <= 1_000_000 || next <= own+1_000_000 {
		t.Errorf("new schemas get the id %d before the failover, and %d after it", own, next)
	}
}

func TestMirroredSchemasGoOnlyWithAllTheirTopics(t *testing.T) {
	source, second := schemaSites(t)
	create := func() {
		second.run(exitOK, words("link create prod --topics .* --source "+source.broker)...)
		second.awaitMirrored(1)
	}
	create()
	second.run(exitOK, words("link delete prod --delete-mirrors")...)
	second.run(client.ExitNotFound, words("topic describe _schemas")...)

	create()
	second.run(exitOK, words("link failover prod --topics orders")...)
	second.fails(exitFailed, "may need the schemas", words("topic delete _schemas")...)
	second.contains(exitOK, "link delete prod --delete-mirrors", "promoting _schemas")
	if id := second.idOf("int"); id != 1 {
		t.Errorf("the source's schema has the id %d", id)
	}
	second.expectReservation()
}

func TestMirroredSchemasStayForAnotherLink(t *testing.T) {
	source, second := schemaSites(t)
	second.run(exitOK, words("link create prod --topics orders --source "+source.broker)...)
	second.awaitMirrored(1)
	second.run(exitOK, words("link create other --topics users --source "+source.broker)...)
	second.fails(exitFailed, "may need the schemas", words("topic delete _schemas")...)
	second.contains(exitOK, "link delete prod --delete-mirrors", "promoting _schemas")
	if id := second.idOf("int"); id != 1 {
		t.Errorf("the source's schema has the id %d", id)
	}
}

func TestMirroredSchemasKeepOnePartition(t *testing.T) {
	t.Parallel()
	source, address, _ := linkSource(t)
	source.run(exitOK, words("topic create _schemas -c cleanup.policy=compact")...)
	second := newSchemaSite(t)
	second.run(exitOK, words("link create prod --topics orders --source "+address)...)
	source.run(exitOK, words("topic alter _schemas --partitions 2")...)
	second.awaitOutput("the schema registry needs one partition", words("link status prod")...)
	second.run(exitOK, words("link failover prod")...)
	second.expectReservation()
}
