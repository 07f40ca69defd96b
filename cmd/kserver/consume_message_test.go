//go:build e2e

package main

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kserver/client"
)

func TestConsumeDoesNotGuessTheMessage(t *testing.T) {
	t.Parallel()
	u := newSchemaUser(t)
	_, registry, _ := strings.Cut(u.environ[1], "=")
	const text = `syntax = "proto3"; package p;
		message M { map<string,string> t = 1; message A { string a = 1; } message B { string b = 1; } }`
	(&site{t: t}).ask(http.DefaultClient, http.StatusOK, "POST", registry+"/subjects/t-value/versions?normalize=true",
		fmt.Sprintf(`{"schemaType":"PROTOBUF","schema":%q}`, text))
	for index := range byte(3) { // Java's A; Java's B or protoc's A; protoc's B
		data := base64.StdEncoding.EncodeToString([]byte{0, 0, 0, 0, 1, 4, 0, 2 * index, 10, 1, 'x'})
		u.run(exitOK, "produce", "t", "-p", "0", "-i", "json",
			"--file", u.file(fmt.Sprintf(`{"key_base64":%q,"value_base64":%[1]q}`, data)))
	}
	const a, b = `{"a":"x"}` + "\n", `{"b":"x"}` + "\n"
	for _, flags := range []string{"--decode", "--message p.Other"} {
		stdout, stderr := u.run(exitOK, words("consume t -e "+flags)...)
		if strings.Count(stdout, "{") != 2 || !strings.Contains(stderr, "p.M.A or p.M.B") || !strings.Contains(stderr, "--message") {
			t.Errorf("%s: %q, %s", flags, stdout, stderr)
		}
	}
	u.prints(a+b+b, words("consume t -e --message p.M.B")...)
	u.prints(a+a+b, words("consume t -e --message M.A")...)
	u.says(`"key":{"b":"x"},"key_schema":"1","value":{"a":"x"}`, words("consume t -e -o json --message M.A --key-message M.B")...)
	u.fails(client.ExitUsage, "--decode=false", words("consume t -e --message M.A --decode=false")...)
}
