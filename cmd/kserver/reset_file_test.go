//go:build e2e

package main

import (
	"testing"

	"kserver/client"
	"kserver/client/cli"
)

func TestResetIsUndoneFromAFile(t *testing.T) {
	t.Parallel()
	address := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	const reset = "group reset-offsets g "
	has := func(want string) {
		t.Helper()
		u.prints(want, words(reset+"--all-topics --to-current --export")...)
	}
	from := func(text, flags string) []string { return append(words(reset+flags+" --from-file"), u.file(text)) }
	for _, topic := range []string{"orders", "t"} {
		u.run(exitOK, "produce", topic, "--file", u.file("1\n2\n3\n"))
	}
	u.fails(client.ExitNotFound, "nothing to export", words(reset+"-t t --to-current --export")...)
	const saved, latest = "orders,0,1\nt,0,2\n", "orders,0,3\nt,0,3\n"
	u.run(exitOK, from(saved, "--execute")...)
	u.prints(latest, words(reset+"--all-topics --to-latest --export")...)
	has(saved)
	u.prints(latest, words(reset+"--all-topics --to-latest --export --execute")...)

	u.run(exitOK, from(saved, "--dry-run")...)
	u.says("limited to the partition's offset range", from("t,0,99", "--dry-run")...)
	u.fails(exitFailed, "line 3", from(saved+"t,1,x", "--execute")...)
	u.fails(client.ExitNotFound, "no partition 1", from(saved+"t,1,0", "--execute")...)
	u.fails(client.ExitNotFound, "absent", from(saved+"absent,0,0", "--execute")...)
	u.fails(client.ExitNotFound, "no offset for t/1", from(saved, "-t t:1 --execute")...)
	u.fails(client.ExitUsage, "--output", from(saved, "--export -o json --execute")...)
	has(latest)

	u.run(exitOK, from(saved, "-t t --execute")...)
	has("orders,0,3\nt,0,2\n")
	u.run(exitOK, from(saved, "--execute")...)
	deleteRecordsBefore(t, address, 2)
	has(saved) // although an offset is out of range
}
