package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
)

// startBroker runs a broker in this process until the test ends and returns its address.
func startBroker(t *testing.T, settings ...configs.Setting) string {
	t.Helper()
	address, _ := startNode(t, settings...)
	return address
}

// startNode is startBroker with a function that stops the node earlier.
func startNode(t *testing.T, settings ...configs.Setting) (address string, stop func()) {
	t.Helper()
	return testkit.Serve(t, newNode(t, settings...))
}

func newNode(t *testing.T, settings ...configs.Setting) *cluster.Broker {
	t.Helper()
	slowtest.SkipIfShort(t)
	settings = append(testkit.Pairs(configs.FlagSetting, testkit.Alone(t, "log.flush.interval.messages", "1000")), settings...)
	b, err := configs.ParseBroker(settings...)
	if err != nil {
		t.Fatal(err)
	}
	logger := logStyle{}.logger(io.Discard, slog.LevelInfo)
	// Not composeCluster: these nodes share the Ps of one process, so their loops must not keep them.
	n, err := cluster.New(cluster.Config{Broker: b, Until: t.Context(), Logger: logger, LogLevel: levelOf(logger)})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// user runs command lines against a broker.
type user struct {
	t       *testing.T
	environ []string
}

// execute runs a command line and returns its exit code and output.
func (u user) execute(args ...string) (code int, stdout, stderr string) {
	var out, errOut strings.Builder
	code = run(append([]string{}, args...), u.environ, &out, &errOut) // with nil args, cobra would parse the test's arguments
	return code, out.String(), errOut.String()
}

// run runs a command line, checks its exit code, and returns its output.
func (u user) run(code int, args ...string) (stdout, stderr string) {
	u.t.Helper()
	got, stdout, stderr := u.execute(args...)
	if got != code {
		u.t.Errorf("kserver %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), got, code, stdout, stderr)
	}
	return stdout, stderr
}

// prints runs a command line that has to print want.
func (u user) prints(want string, args ...string) {
	u.t.Helper()
	if got, stderr := u.run(exitOK, args...); got != want {
		u.t.Errorf("kserver %s:\n%s%swant\n%s", strings.Join(args, " "), got, stderr, want)
	}
}

// fails runs a command line that must exit with code and print an error that contains want.
func (u user) fails(code int, want string, args ...string) {
	u.t.Helper()
	if _, stderr := u.run(code, args...); !strings.Contains(stderr, want) {
		u.t.Errorf("kserver %s: %q, want %q", strings.Join(args, " "), stderr, want)
	}
}

func (u user) file(text string) string {
	u.t.Helper()
	name := filepath.Join(u.t.TempDir(), "input")
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		u.t.Fatal(err)
	}
	return name
}

func TestTopicCommands(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.prints("[]\n", "topic", "list", "-o", "json")
	u.prints("topic orders created, 3 partitions, 1 replica each\n", "topic", "create", "orders", "-p", "3", "-c", "retention.ms=3600000")
	u.prints("topic dry could be created, 1 partition, 1 replica each\n", "topic", "create", "dry", "--dry-run")
	u.fails(client.ExitFailed, "TOPIC_ALREADY_EXISTS", "topic", "create", "orders")
	u.prints("topic orders exists already\n", "topic", "create", "orders", "--if-not-exists")
	u.prints("TOPIC   PARTITIONS  REPLICAS  HEALTH\norders  3           1         ok\n", "topic", "list", "ord*")
	u.prints("topic orders altered\n", "topic", "alter", "orders", "--partitions", "4")
	u.fails(client.ExitNotFound, "there is no topic nope", "topic", "describe", "orders", "nope")
	u.prints("3600000\n", "config", "get", "topic", "orders", "retention.ms")

	text, _ := u.run(exitOK, "topic", "describe", "orders", "-o", "json")
	var described []struct {
		Name       string
		Configs    map[string]string
		Partitions []struct{ Leader int32 } `json:"partition_details"`
	}
	if err := json.Unmarshal([]byte(text), &described); err != nil || len(described) != 1 || len(described[0].Partitions) != 4 || described[0].Configs["retention.ms"] != "3600000" {
		t.Errorf("%v: %s", err, text)
	}
	u.prints("topic orders deleted\ntopic nope does not exist\n", "topic", "delete", "orders", "nope", "--if-exists")
	u.fails(client.ExitNotFound, "there is no topic orders", "topic", "delete", "orders")
}

func TestProduceAndConsume(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "topic", "create", "t", "-p", "2")
	u.prints("t\t0\t0\nt\t0\t1\n", "produce", "t", "-p", "0", "-K", ":", "--null", "-", "-H", "h=1", "-o", "text", "--file", u.file("a:1\nb:-\n"))
	u.run(exitOK, "produce", "t", "-p", "1", "-i", "json", "--file", u.file(`{"key":"c","value":{"x":1},"timestamp":1700000000000}`+"\n"+`{"value_base64":"/w=="}`))
	u.run(exitOK, "produce", "t", "-p", "1", "-v", "last", "-z", "zstd", "-a", "1")
	u.prints("0 a=1 h=1\n1 b=NULL h=1\n", "consume", "t", "-p", "0", "-e", "--null", "NULL", "-f", `%o %k=%s %h\n`)
	u.prints("2\tlast\n", "consume", "t", "-p", "1", "--from", "-1", "-n", "1", "-c", "offset,value")
	u.prints("{\"x\":1}\n", "consume", "t", "-p", "1", "--until", "1")
	text, _ := u.run(exitOK, "consume", "t", "-p", "1", "-e", "-o", "json")
	u.run(exitOK, "produce", "copy", "-i", "json", "--file", u.file(text))
	copied, _ := u.run(exitOK, "consume", "copy", "-e", "-o", "json")
	if got := strings.ReplaceAll(copied, `"topic":"copy","partition":0`, `"topic":"t","partition":1`); got != text {
		t.Errorf("a copy differs:\n%swant\n%s", got, text)
	}
	if _, stderr := u.run(exitOK, "consume", "t", "-p", "0", "--from", "7", "-e"); !strings.Contains(stderr, "t/0 holds offsets 0 to 1; beginning at 2") {
		t.Error(stderr)
	}
	u.fails(client.ExitNotFound, "no partition 2, only 0 to 1", "produce", "t", "-p", "2", "-v", "x")
	u.fails(client.ExitNotFound, "no partition 2, only 0 to 1", "consume", "t", "-p", "2")
	u.fails(client.ExitNotFound, "there is no topic nope", "consume", "nope")
	u.fails(client.ExitFailed, "input: record 1: no key", "produce", "t", "-K", ":", "--file", u.file("x"))
	u.fails(client.ExitFailed, "does not contain the key separator \":\"; already sent: 2 records", "produce", "t", "-K", ":", "--file", u.file("a:1\nb:2\nx"))
	u.run(exitOK, "produce", "windows", "-K", ":", "--file", u.file("\ufeffa:1\r\nb:2\r\n\r\n"))
	u.prints("a=1;b=2;", "consume", "windows", "-e", "-f", "%k=%s;")
	u.run(exitOK, "produce", "windows", "-D", "\\n", "--file", u.file("as it stands\r\n"))
	u.prints("as it stands\r\n", "consume", "windows", "--from", "-1", "-e")
	u.fails(client.ExitUsage, "--delimiter is empty", "produce", "t", "-D", "")
	u.fails(client.ExitFailed, "max.message.bytes", "produce", "t", "--whole", "--max-message-bytes", "4000000", "--file", u.file(strings.Repeat("x", 3000000)))
	u.fails(client.ExitFailed, "no such file", "produce", "t", "--file", "missing")
}

// fullDisk is a writer that always fails.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestGroupCommands(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t)}}
	u.run(exitOK, "produce", "t", "--file", u.file("1\n2\n3\n4\n5\n"))
	u.prints("1\n2\n3\n", "consume", "t", "-g", "g", "-n", "3")
	if code := run([]string{"consume", "t", "-g", "g", "-e"}, u.environ, fullDisk{}, io.Discard); code != exitFailed {
		t.Errorf("output that cannot be written: exit code %d", code)
	}
	u.prints("4\n5\n", "consume", "t", "-g", "g", "-e") // which were not printed before
	u.prints("", "consume", "t", "-g", "g", "-e")
	u.prints("GROUP  TYPE     STATE  PROTOCOL\ng      classic  Empty  consumer\n", "group", "list")

	plan := "TOPIC  PARTITION  COMMITTED  NEW\nt      0          5          %d\n"
	u.prints(fmt.Sprintf(plan, 3), "group", "reset-offsets", "g", "--topic", "t", "--shift-by", "-2")
	u.prints("", "consume", "t", "-g", "g", "-e") // the previous command only printed a plan
	u.prints(fmt.Sprintf(plan, 3), "group", "reset-offsets", "g", "--all-topics", "--shift-by", "-2", "--execute")
	if text, _ := u.run(exitOK, "group", "describe", "g"); !strings.Contains(text, "lag          2\n") || !regexp.MustCompile(`t +0 +3 +5 +2 +\d+s +-`).MatchString(text) {
		t.Error(text)
	}
	u.prints("4\n5\n", "consume", "t", "-g", "g", "-e")
	u.fails(client.ExitNotFound, "there is no group nope", "group", "describe", "nope")
	u.fails(client.ExitNotFound, "no partition 3", "group", "reset", "g", "--topic", "t:3", "--to-latest")
	u.fails(client.ExitNotFound, "group nope has no offsets", "group", "reset", "nope", "--all-topics", "--to-latest")
}

func TestClusterCommands(t *testing.T) {
	t.Parallel()
	address := startBroker(t)
	u := user{t, nil}
	text, _ := u.run(exitOK, "cluster", "-b", address)
	host, port, _ := net.SplitHostPort(address)
	if !strings.Contains(text, "controller  broker 1\n") || !strings.Contains(text, host+"  "+port) {
		t.Error(text)
	}
	if text, _ := u.run(exitOK, "cluster", "apis", "-b", address); !strings.Contains(text, "Produce") {
		t.Error(text)
	}
	if text, _ := u.run(exitOK, "cluster", "features", "-b", address); !strings.Contains(text, "metadata.version") {
		t.Error(text)
	}
	u.fails(client.ExitNotFound, "broker 7 is down, or does not exist; the running brokers are 1",
		"config", "get", "broker", "7", "-b", address)
	u.fails(client.ExitNotFound, "there is no topic nope", "config", "get", "topic", "nope", "-b", address)
}

// TestCommandVariables checks that a broker does not treat the CLI's environment variables as
// settings, which command lines start a broker, and that --help lists the CLI commands.
func TestCommandVariables(t *testing.T) {
	withNode(t, &fakeNode{started: raise(syscall.SIGTERM)}, nil)
	if code, _, stderr := execute(t, []string{cli.EnvBootstrap + "=x:1", cli.EnvPassword + "=secret"}); code != exitOK {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	for args, want := range map[string]bool{
		"": true, "--config x": true, "--help": false, "--log.dirs x -h": false, "topic": false, "help": false, "--config x doctor": false,
	} {
		if got := serves(strings.Fields(args)); got != want {
			t.Errorf("serves(%s) = %t", args, got)
		}
	}
	if _, stdout, _ := execute(t, nil, "--help"); !strings.Contains(stdout, "Commands for a running cluster") {
		t.Error(stdout)
	}
}

// contains runs a command line, and checks its exit code and that its output has every text.
func (u user) contains(code int, line string, texts ...string) {
	u.t.Helper()
	stdout, stderr := u.run(code, strings.Fields(line)...)
	for _, text := range texts {
		if got := strings.Join(strings.Fields(stdout+stderr), " "); !strings.Contains(got, text) {
			u.t.Errorf("kserver %s does not say %q:\n%s%s", line, text, stdout, stderr)
		}
	}
}

func words(line string) []string { return strings.Fields(line) }

// listen opens a port and never accepts. Connections succeed but get no response, as with a process that hangs.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}
