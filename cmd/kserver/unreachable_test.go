//go:build e2e

package main

import (
	"fmt"
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
)

// Commands do their work while a broker that they do not need is in the metadata and cannot be reached.
func TestCommandsWithAnUnreachableBroker(t *testing.T) {
	t.Parallel()
	for _, silent := range []bool{false, true} {
		t.Run(fmt.Sprint("silent=", silent), func(t *testing.T) {
			layout, unreachable := testkit.NewLayout(t, testkit.Combined, testkit.Broker), testport.Address(t)
			if silent {
				unreachable = listen(t).Addr().String()
			}
			u, _ := serveWith(t, layout.Settings(1, "broker.session.timeout.ms", "600000")...)
			u.run(exitOK, "topic", "create", "t")
			u.run(exitOK, "produce", "t", "-v", "x")
			u.prints("x\n", "consume", "t", "-g", "g", "-e")
			serveWith(t, layout.Settings(2, "advertised.listeners", "PLAINTEXT://"+unreachable)...)
			u.run(exitOK, "topic", "alter", "t", "--partitions", "4")

			_, address, _ := strings.Cut(u.environ[0], "=")
			u.environ = []string{cli.EnvBootstrap + "=" + unreachable + "," + address}
			u.prints("x\n", "consume", "t", "-p", "0", "-e")
			if silent {
				return // each command waits a few seconds for the silent broker
			}
			u.fails(client.ExitUnreachable, "cannot be reached: "+unreachable, "consume", "t", "-e")
			u.run(exitOK, "group", "reset-offsets", "g", "--topic", "t:0", "--to-earliest")
			if got, _ := u.run(exitOK, "topic", "describe", "t", "-o", "json"); !strings.Contains(got, `"end_offset": 1`) ||
				!strings.Contains(got, `"end_offset": null`) {
				t.Errorf("describe does not show known and unknown offsets:\n%s", got)
			}
		})
	}
}

func TestProduceWarnsOfExpiredRecords(t *testing.T) {
	t.Parallel()
	u, stop := serveWith(t, "log.dirs", t.TempDir())
	defer stop()
	u.run(exitOK, "topic", "create", "kept", "--config", "retention.ms=-1")
	u.run(exitOK, "topic", "create", "week", "--config", "retention.ms=604800000")
	old := u.file(`{"timestamp":"2020-01-02T03:04:05Z"}`)
	for topic, warns := range map[string]bool{"kept": false, "week": true, "unset": false} {
		if _, said := u.run(exitOK, "produce", topic, "-i", "json", "-f", old); strings.Contains(said, "older than retention.ms") != warns {
			t.Errorf("topic %s: %q", topic, said)
		}
	}
}
