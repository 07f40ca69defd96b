//go:build e2e

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/security/certificates/certificatestest"
)

// TestCommandConfig checks that commands connect with the settings in a Kafka client properties file.
func TestCommandConfig(t *testing.T) {
	t.Parallel()
	pairs, file := certificatestest.Listener(t)
	settings := testkit.Pairs(configs.FlagSetting, pairs)
	broker := startBroker(t, settings...)
	u := user{t, []string{cli.EnvBootstrap + "=" + broker}}
	u.prints("topic t created, 1 partition, 1 replica each\n", "topic", "create", "t", "--command-config", file)
	u.run(exitOK, "produce", "t", "--value", "v", "--command-config", file)
	u.prints("v\n", "consume", "t", "--exit-at-end", "--command-config", file)
	u.fails(exitUsage, "cannot be combined with other TLS or SASL flags", "topic", "list", "--command-config", file, "--tls")
	u.fails(client.ExitUnreachable, "does the listener require TLS (--tls) or SASL", "topic", "list")
	u.environ = append(u.environ, cli.EnvFile+"="+file)
	u.fails(client.ExitUnreachable, "KSERVER_COMMAND_CONFIG does not apply", "topic", "list", "-b", broker)
}

// Each mechanism takes a request of its own, so a failure can leave an old password valid.
func TestUserAddFailsHalfway(t *testing.T) {
	t.Parallel()
	r := newRelay(t)
	r.edit = func(b []byte) { copy(b, bytes.Replace(b, []byte("alice\x02"), []byte("alice\x09"), 1)) } // SCRAM-SHA-512 becomes unknown
	go r.serve(startBroker(t, configs.FlagSetting("advertised.listeners", "PLAINTEXT://"+r.Addr().String())))
	u := user{t, []string{cli.EnvBootstrap + "=" + r.Addr().String()}}
	u.fails(exitFailed, "set for SCRAM-SHA-256, but perhaps not for SCRAM-SHA-512", "user", "add", "alice", "--password-file", u.file("new"))
}

// TestConsumeUntilInterrupted checks that a signal ends a consume that follows a topic, with exit code 0.
func TestConsumeUntilInterrupted(t *testing.T) {
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "produce", "t", "-v", "first")
	out := make(lines, 16)
	done := make(chan int, 1)
	go func() { done <- run([]string{"consume", "t"}, u.environ, out, out) }()
	for _, want := range []string{"first\n", "second\n"} {
		select {
		case got := <-out:
			if got != want {
				t.Errorf("%q, want %q", got, want)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("no %q", want)
		}
		if want == "first\n" {
			u.run(exitOK, "produce", "t", "-v", "second")
		}
	}
	raise(syscall.SIGINT)()
	if code := <-done; code != exitOK {
		t.Errorf("exit code %d", code)
	}
}

func TestTransactionCommands(t *testing.T) {
	t.Parallel()
	address := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.run(exitOK, "produce", "t", "--value", "before")
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("aborted")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	id, epoch, err := cl.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const list = "TRANSACTIONAL-ID  COORDINATOR  PRODUCER  STATE  OPEN-FOR  PARTITIONS\n"
	row := regexp.MustCompile(fmt.Sprintf(`\nx +1 +%d +Ongoing +\w+s +1\n$`, id))
	if text, _ := u.run(exitOK, "transaction", "list"); !row.MatchString(text) {
		t.Error(text)
	}
	u.prints(list, "transaction", "list", "--state", "Empty,CompleteAbort")
	text, _ := u.run(exitOK, "transaction", "describe", "x")
	if !strings.Contains(text, fmt.Sprintf("producer     %d, epoch %d\n", id, epoch)) || !strings.Contains(text, "t      0\n") {
		t.Error(text)
	}
	u.run(exitOK, "transaction", "abort", "x")
	u.prints("before\n", "consume", "t", "-e")
	u.fails(exitFailed, "x has no open transaction", "transaction", "abort", "x")
	u.fails(client.ExitNotFound, "there is no transactional id nope", "transaction", "describe", "nope")
}

func TestUserCommands(t *testing.T) {
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.prints("USER  MECHANISM  ITERATIONS\n", "user", "list")
	typed := func(text string) {
		in, err := os.Open(u.file(text))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = in.Close() })
		os.Stdin = in
	}
	defer func(in *os.File) { os.Stdin = in }(os.Stdin)
	typed("secret\n")
	u.prints("user alice can log in\n", "user", "add", "alice")
	typed("secret\n")
	u.prints("user bob can log in\n", "user", "add", "bob", "--mechanism", "SCRAM-SHA-256")
	u.prints("USER   MECHANISM      ITERATIONS\nalice  SCRAM-SHA-256  8192\nalice  SCRAM-SHA-512  8192\nbob    SCRAM-SHA-256  8192\n", "user", "list")
	u.prints("user alice removed\n", "user", "remove", "alice")
	u.fails(client.ExitNotFound, "there is no user alice", "user", "remove", "alice", "bob")
	u.fails(client.ExitNotFound, "there is no user bob", "user", "list", "bob")
	u.fails(exitUsage, "give scram-sha-256 or scram-sha-512", "user", "add", "alice", "--mechanism", "plain")
	typed("\n")
	u.fails(exitUsage, "the first line of standard input", "user", "add", "alice")
	file := filepath.Join(t.TempDir(), "password")
	u.fails(exitUsage, "--password-file: open "+file, "user", "add", "alice", "--password-file", file)
	if err := os.WriteFile(file, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	u.prints("user alice can log in\n", "user", "add", "alice", "--password-file", file)
}

// TestCompletion checks that a shell gets topic names, and no output when no broker responds.
func TestCompletion(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "topic", "create", "orders")
	if text, _ := u.run(exitOK, "__complete", "consume", "o"); text != "orders\n:4\n" {
		t.Errorf("%q", text)
	}
	u.environ = []string{cli.EnvBootstrap + "=127.0.0.1:1"}
	if text, _ := u.run(exitOK, "__complete", "consume", "o"); text != ":4\n" {
		t.Errorf("%q", text)
	}
}

// The commands distinguish a topic that the broker cannot create from one that it refuses to create.
func TestTopicsThatCannotBeCreated(t *testing.T) {
	t.Parallel()
	address := startBroker(t, configs.FlagSetting("default.replication.factor", "3"))
	u := user{t, []string{cli.EnvBootstrap + "=" + address}}
	const cause, hint = "Unable to replicate the partition 3 time(s)", "kserver topic create orders --replicas 1\n"
	u.fails(client.ExitFailed, hint, "topic", "create", "orders")
	u.fails(client.ExitNotFound, "the broker cannot create it: topic orders: "+cause, "produce", "orders", "--value", "x")
	u.run(exitOK, "topic", "create", "orders", "--replicas", "1")
	u.run(exitOK, "produce", "orders", "--value", "x")

	address = startBroker(t, configs.FlagSetting("auto.create.topics.enable", "false"))
	u = user{t, []string{cli.EnvBootstrap + "=" + address}}
	u.fails(client.ExitNotFound, "the broker does not create topics automatically", "produce", "orders", "--value", "x")
}

// lines is a writer that sends each write to a channel.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}
