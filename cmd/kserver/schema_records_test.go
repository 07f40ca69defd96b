//go:build e2e

package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/internal/testkit/slowtest"
	"kserver/schema"
)

// newSchemaUser starts a broker with a schema registry.
func newSchemaUser(t *testing.T) user {
	slowtest.SkipIfShort(t)
	b, err := configs.ParseBroker(configs.FlagSetting("listeners", "PLAINTEXT://127.0.0.1:0"), configs.FlagSetting("log.dirs", t.TempDir()),
		configs.FlagSetting("schema.registry.listeners", "http://127.0.0.1:0"), configs.FlagSetting("num.partitions", "1"))
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	n, err := composeCluster(t.Context(), b, logger)
	if err != nil {
		t.Fatal(err)
	}
	server, err := openRegistry(b, 256)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(server.Close(), n.Stop(context.Background())); err != nil {
			t.Error(err)
		}
	})
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	serveRegistry(server, b, n.(*cluster.Broker), logger)
	_, address, _ := strings.Cut(n.Listening()[0], "://")
	return user{t, []string{cli.EnvBootstrap + "=" + address, cli.EnvRegistry + "=" + server.URLs()[0]}}
}

func (u user) schemaFile(extension, text string) string {
	name := u.file(text)
	if err := os.Rename(name, name+extension); err != nil {
		u.t.Fatal(err)
	}
	return name + extension
}

// onTerminal runs a command line whose standard output is a terminal.
func (u user) onTerminal(args ...string) (stdout, stderr string) {
	u.t.Helper()
	screen, terminal := openTerminal(u.t)
	var errOut strings.Builder
	if code := run(args, u.environ, terminal, &errOut); code != exitOK {
		u.t.Errorf("%v: exit code %d: %s", args, code, &errOut)
	}
	terminal.Close()
	text, _ := io.ReadAll(screen) // ends with EIO, because the terminal is closed
	return strings.ReplaceAll(string(text), "\r\n", "\n"), errOut.String()
}

// openTerminal returns the user's and the program's end of a new terminal.
func openTerminal(t *testing.T) (screen, terminal *os.File) {
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { screen.Close() })
	number, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip(err)
	}
	return screen, terminal
}

func TestRecordsWithSchemas(t *testing.T) {
	t.Parallel()
	u := newSchemaUser(t)
	const lines = `{"name":"Zoë","age":7}` + "\n" + `{"name":"Al","age":8}` + "\n"
	for _, c := range []struct{ topic, extension, text string }{
		{"avro", ".avsc", `{"type":"record","name":"P","fields":[{"name":"name","type":"string"},{"name":"age","type":"int"}]}`},
		{"proto", ".proto", `syntax = "proto3"; message P { string name = 1; int32 age = 2; }`},
		{"json", ".json", `{"type":"object","properties":{"name":{"type":"string"},"age":{"type":"integer"}}}`},
	} {
		u.run(exitOK, "produce", c.topic, "--schema", u.schemaFile(c.extension, c.text), "--file", u.file(lines))
		u.prints(lines, "consume", c.topic, "-e", "--decode")
		u.fails(client.ExitFailed, "line 3: the value does not match the schema",
			"produce", "bad", "--schema", c.topic+"-value:1", "--file", u.file("\n"+`{"name":"a","age":1}`+"\n"+`{"name":"b","age":"old"}`))

		u.run(exitOK, "produce", c.topic+"3", "--schema", c.topic+"-value", "--file", u.file("{\n  \"name\": \"Zoë\",\n  \"age\": 7\n}\n"),
			"--file", u.file("[\n"+strings.Replace(lines, "\n", ",\n", 1)+"]\n"))
		u.prints(`{"name":"Zoë","age":7}`+"\n"+lines, "consume", c.topic+"3", "-e", "--decode")

		// A pipe gets the exact bytes, which can be copied. Decoded records can only be encoded again.
		raw, _ := u.run(exitOK, "consume", c.topic, "-e")
		if !strings.HasPrefix(raw, "\x00\x00\x00\x00") {
			t.Errorf("%s: %q", c.topic, raw)
		}
		exact, _ := u.run(exitOK, "consume", c.topic, "-e", "-o", "json")
		decoded, _ := u.run(exitOK, "consume", c.topic, "-e", "-o", "json", "--decode")
		u.run(exitOK, "produce", c.topic+"2", "-i", "json", "--file", u.file(exact))
		u.fails(client.ExitFailed, "decoded with schema", "produce", c.topic+"2", "-i", "json", "--file", u.file(decoded))
		u.run(exitOK, "produce", c.topic+"2", "-i", "json", "--file", u.file(decoded), "--schema", c.topic+"-value")
		u.prints(raw+raw, "consume", c.topic+"2", "-e")
	}

	u.run(exitOK, "produce", "indented", "--value", "\x00\x00\x00\x00\x03{\n  \"age\": 1\n}\n")
	u.prints(`{"age":1}`+"\n", words("consume indented -e --decode")...)

	for topic, file := range map[string]string{
		"arrays": u.schemaFile(".avsc", `["int",{"type":"array","items":"int"}]`), "any": u.schemaFile(".json", `{}`),
	} {
		u.run(exitOK, "produce", topic, "--schema", file, "--file", u.file("[1,\n2]\n[]\n"))
		u.prints("[1,2]\n[]\n", "consume", topic, "-e", "--decode")
	}

	const event = `{"Deleted":{}}`
	u.run(exitOK, "produce", "events", "--value", event, "--schema",
		u.schemaFile(".avsc", `[{"type":"record","name":"Created","fields":[]},{"type":"record","name":"Deleted","fields":[]}]`))
	u.prints(event+"\n", words("consume events -e --decode")...)

	t.Run("keys and tombstones", func(t *testing.T) {
		u := user{t, u.environ}
		text := u.schemaFile(".avsc", `"string"`)
		u.run(exitOK, "produce", "keyed", "--key-schema", text, "--schema", text, "-K", "=", "--null", "-", "--file", u.file("a=\"x\"\n42=-\n"))
		u.run(exitOK, "produce", "keyed", "--key-schema", text, "--schema", text, "-i", "json", "--file", u.file(`{"key":"b","value":"y"}`))
		u.prints("\"a\"\t\"x\"\n\"42\"\tnull\n\"b\"\t\"y\"\n", words("consume keyed -e --decode -c key,value --null null")...)
	})

	t.Run("of two versions of an import, the first counts", func(t *testing.T) {
		u := user{t, u.environ}
		proto := func(text string) string { return u.schemaFile(".proto", `syntax = "proto3"; `+text) }
		u.run(exitOK, "schema", "register", "common", proto(`message Money {}`))
		u.run(exitOK, "schema", "register", "address", "--reference", "common.proto=common",
			proto(`import "common.proto"; message Address {}`))
		u.run(exitOK, "schema", "register", "common", proto(`message Money { int32 cents = 1; }`))
		u.run(exitOK, "schema", "register", "carts-value", "--reference", "common.proto=common", "--reference", "address.proto=address",
			proto(`import "common.proto"; import "address.proto"; message Cart { Money total = 1; }`))
		const cart = `{"total":{"cents":5}}`
		u.run(exitOK, "produce", "carts", "--schema", "carts-value", "--value", cart)
		u.prints(cart+"\n", words("consume carts -e --decode")...)
	})

	t.Run("references, headers and contexts", func(t *testing.T) {
		u := user{t, u.environ}
		u.run(exitOK, "schema", "register", ":.eu:m.proto", u.schemaFile(".proto", `syntax = "proto3"; message M { int32 cents = 1; }`))
		u.run(exitOK, "schema", "register", ":.eu:bills-value", "--reference", "m.proto=m.proto",
			u.schemaFile(".proto", `syntax = "proto3"; import "m.proto"; message A {} message B { M price = 1; }`))
		const bill = `{"price":{"cents":5}}`
		u.run(exitOK, "produce", "bills", "--schema", ":.eu:bills-value", "--message", "B", "--value", bill)
		text, _ := u.run(exitOK, words("schema get :.eu:bills-value -o json")...)
		var got struct{ GUID string }
		if err := json.Unmarshal([]byte(text), &got); err != nil {
			t.Fatal(err)
		}
		header, _ := hex.DecodeString("01" + strings.ReplaceAll(got.GUID, "-", "") + "0202")
		u.run(exitOK, "produce", "bills", "--value", "\x0a\x02\x08\x05", "--header", schema.ValueHeader+"="+string(header))
		u.inContext(".eu").prints(bill+"\n"+bill+"\n", words("consume bills -e --decode")...)
	})

	t.Run("without a schema", func(t *testing.T) {
		u := user{t, u.environ}
		const mixed = "text\n\x00\x00\x00\x01\x00unknown\n\x00\x00\x00\x00\x01\xff\n"
		u.run(exitOK, "produce", "mixed", "--file", u.file(mixed))
		if out, notes := u.run(exitOK, words("consume mixed -e --decode")...); out != mixed || strings.Count(notes, "printed as it is") != 2 {
			t.Errorf("%q\n%s", out, notes)
		}
		u.fails(client.ExitNotFound, "neither a file nor a subject", words("produce mixed --schema missing.avsc --value 1")...)
	})

	t.Run("terminal", func(t *testing.T) {
		u := user{t, u.environ}
		if out, _ := u.onTerminal("consume", "avro", "-e"); out != lines {
			t.Errorf("%q", out)
		}
		raw, _ := u.onTerminal("consume", "avro", "-e", "--decode=false")
		broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
		defer broken.Close()
		u.environ = []string{u.environ[0], cli.EnvRegistry + "=" + broken.URL}
		if out, notes := u.onTerminal("consume", "avro", "-e"); out != raw || raw == lines || strings.Count(notes, "\n") != 1 {
			t.Errorf("%q, want %q\n%s", out, raw, notes)
		}
		u.fails(client.ExitFailed, "502", words("consume avro -e --decode")...)
	})
}

func TestRecordsThatAreNotUnicode(t *testing.T) {
	t.Parallel()
	u := newSchemaUser(t)
	for topic, file := range map[string]string{"a": u.schemaFile(".avsc", `"string"`), "j": u.schemaFile(".json", `{"type":"string"}`)} {
		u.fails(client.ExitFailed, "not UTF-8", "produce", topic, "--schema", file, "--value", "\"gr\xf6e\"")
		u.fails(client.ExitFailed, "surrogate", "produce", topic, "--schema", file, "--value", `"\ud83d"`)
		u.fails(client.ExitFailed, "not UTF-8", "produce", topic, "--key-schema", file, "--key", "gr\xf6e", "--value", "v")
		u.fails(client.ExitFailed, "surrogate", "produce", topic, "--key-schema", file, "--key", `"\ud83d"`, "--value", "v")
	}
	for topic, c := range map[string]struct{ schema, payload string }{
		"string": {`"string"`, "\x02\xf6"}, "map": {`{"type":"map","values":"null"}`, "\x02\x02\xf6\x00"},
	} {
		out, _ := u.run(exitOK, "schema", "register", topic+"-value", u.schemaFile(".avsc", c.schema), "-o", "json")
		var registered struct{ ID int32 }
		if err := json.Unmarshal([]byte(out), &registered); err != nil {
			t.Fatal(err)
		}
		value := string(schema.ID{Number: registered.ID}.Append(nil)) + c.payload
		u.run(exitOK, "produce", topic, "--value", value)
		u.prints(value+"\n", "consume", topic, "-e", "--decode")
	}
}
