package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/engine"
	"kserver/internal/machine"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/version"
)

func TestMain(m *testing.M) {
	slowtest.Overlap()
	m.Run()
}

// fakeNode is a node whose behaviour the test controls.
type fakeNode struct {
	startErr error
	started  func()
	stop     func(ctx context.Context) error
	failed   chan error
}

func (n *fakeNode) Start() error {
	if n.startErr == nil && n.started != nil {
		n.started()
	}
	return n.startErr
}
func (n *fakeNode) Listening() []string       { return []string{"PLAINTEXT://127.0.0.1:1234"} }
func (n *fakeNode) Advertised() []string      { return []string{"PLAINTEXT://vm:1234"} }
func (n *fakeNode) Metrics() []string         { return nil }
func (n *fakeNode) Failed() <-chan error      { return n.failed }
func (n *fakeNode) Backend() (string, string) { return "epoll", "io_uring is not allowed here" }
func (n *fakeNode) Stop(ctx context.Context) error {
	if n.stop == nil {
		return nil
	}
	return n.stop(ctx)
}

// withNode makes serve use n, or fail with err, until the test ends.
func withNode(t *testing.T, n node, err error) {
	t.Helper()
	before := compose
	t.Cleanup(func() { compose = before })
	compose = func(context.Context, *configs.Broker, *slog.Logger) (node, error) { return n, err }
}

// execute runs the program in an empty directory and returns its exit code and output. Parallel tests use user.execute.
func execute(t *testing.T, environ []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	t.Chdir(t.TempDir())
	return user{t, environ}.execute(args...)
}

func raise(sig syscall.Signal) func() {
	return func() {
		if err := syscall.Kill(os.Getpid(), sig); err != nil {
			panic(err)
		}
	}
}

func TestServeUntilSignal(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP} {
		if sig == syscall.SIGHUP && signal.Ignored(sig) {
			continue // nohup(1) runs the tests
		}
		stopped := false
		withNode(t, &fakeNode{started: raise(sig), stop: func(ctx context.Context) error {
			if _, bounded := ctx.Deadline(); !bounded {
				t.Error("the stop has no bound")
			}
			stopped = true
			return nil
		}}, nil)
		code, stdout, stderr := execute(t, nil)
		if code != exitOK || !stopped {
			t.Errorf("%v: exit code %d, stopped %t: %s", sig, code, stopped, stderr)
		}
		for _, want := range []string{"kserver ", "listening   PLAINTEXT://127.0.0.1:1234\n", "advertised  PLAINTEXT://vm:1234\n", "/kserver-data (new, empty)\n", "epoll (io_uring is not allowed here)", "durability  acknowledged records are on stable storage\n"} {
			if !strings.Contains(stdout, want) {
				t.Errorf("%v: no %q in\n%s", sig, want, stdout)
			}
		}
	}
}

// TestSignalDuringStart stops a broker that is waiting for unresponsive controllers.
func TestSignalDuringStart(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	before := compose
	defer func() { compose = before }()
	compose = func(asked context.Context, b *configs.Broker, logger *slog.Logger) (node, error) {
		time.AfterFunc(100*time.Millisecond, raise(syscall.SIGTERM))
		return before(asked, b, logger)
	}
	code, stdout, stderr := execute(t, nil, "--process.roles", "broker", "--listeners", "PLAINTEXT://127.0.0.1:0",
		"--controller.quorum.bootstrap.servers", silent.Addr().String())
	if code != exitOK || stdout != "" || !strings.Contains(stderr, "stopped before the broker was ready") {
		t.Errorf("exit code %d: %q, %s", code, stdout, stderr)
	}
}

func TestSecondSignalEndsAtOnce(t *testing.T) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM) // late signals must not kill the test binary
	defer signal.Reset(syscall.SIGTERM)
	release, stopped := make(chan struct{}), make(chan struct{})
	withNode(t, &fakeNode{started: raise(syscall.SIGINT), stop: func(context.Context) error {
		defer close(stopped)
		for { // until a signal counts as a second one, not as part of the first
			select {
			case <-release:
				return nil
			case <-time.After(20 * time.Millisecond):
				raise(syscall.SIGTERM)()
			}
		}
	}}, nil)
	code, _, stderr := execute(t, nil)
	close(release)
	if code != 128+int(syscall.SIGTERM) || !strings.Contains(stderr, "second signal") {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	<-stopped
}

func TestUncleanStop(t *testing.T) {
	withNode(t, &fakeNode{started: raise(syscall.SIGTERM), stop: func(context.Context) error { return errors.New("sync failed") }}, nil)
	if code, _, stderr := execute(t, nil); code != exitFailed || !strings.Contains(stderr, "stopped, but not cleanly: sync failed") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

func TestRelaxedDurabilityIsSaid(t *testing.T) {
	withNode(t, &fakeNode{started: raise(syscall.SIGTERM)}, nil)
	if _, stdout, _ := execute(t, nil, "--log.flush.interval.messages", "1000"); !strings.Contains(stdout, "a crash of the machine may lose them (log.flush.interval.messages=1000)") {
		t.Error(stdout)
	}
	if _, stdout, _ := execute(t, nil, "--log.write.caching", "true"); !strings.Contains(stdout, "may lose them (log.write.caching=true)") {
		t.Error(stdout)
	}
}

func TestStartErrorsSayWhatToDo(t *testing.T) {
	for _, c := range []struct {
		err  error
		args []string
		want string
	}{
		{fmt.Errorf("kserver-data: %w", engine.ErrLocked), nil, "kserver-data: log directory is locked by another process; stop that process, or choose another directory with --log.dirs"},
		{fmt.Errorf("listen tcp 127.0.0.1:9092: %w", syscall.EADDRINUSE), nil, "another program listens there: stop it, or choose another address with --listeners PLAINTEXT://127.0.0.1:9093"},
		{fmt.Errorf("listener CONTROLLER://127.0.0.1:9093: %w", syscall.EADDRINUSE), []string{
			"--process.roles", "broker,controller", "--controller.listener.names", "CONTROLLER", "--node.id", "1",
			"--controller.quorum.voters", "1@127.0.0.1:9093", "--listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
		}, "change the port in listeners (for a controller also in controller.quorum.voters)"},
		{fmt.Errorf("%w: listen tcp 127.0.0.1:9404: %w", cluster.ErrMetricsListener, syscall.EADDRINUSE), []string{"--metrics.listeners", "http://127.0.0.1:9404"},
			"another program listens there: stop it, or choose another address with --metrics.listeners http://127.0.0.1:9405"},
		{syscall.EADDRNOTAVAIL, nil, "this machine has no such address: choose a local address with --listeners"},
		{syscall.EACCES, []string{"--listeners", "PLAINTEXT://:80"}, "ports below 1024 are privileged"},
		{syscall.EMFILE, nil, "raise the hard limit of open files"},
		{syscall.ENOSPC, nil, "free disk space"},
		{errors.New("plain"), nil, "kserver: plain\n"},
	} {
		for _, at := range []string{"compose", "start"} {
			if at == "compose" {
				withNode(t, nil, c.err)
			} else {
				withNode(t, &fakeNode{startErr: c.err}, nil)
			}
			code, stdout, stderr := execute(t, nil, c.args...)
			if code != exitFailed || stdout != "" || !strings.Contains(stderr, c.want) {
				t.Errorf("%v at %s: exit code %d, %q, %q", c.err, at, code, stdout, stderr)
			}
		}
	}
}

func TestUsageErrors(t *testing.T) {
	withNode(t, nil, errors.New("must not be reached"))
	for _, c := range []struct {
		args []string
		env  []string
		want string
	}{
		{[]string{"--num.partition", "3"}, nil, "kserver: unknown flag: --num.partition; did you mean --num.partitions?\n"},
		{[]string{"--nonsense"}, nil, "kserver: unknown flag: --nonsense; kserver --help and kserver keys list the flags\n"},
		{[]string{"--num.partitions", "x"}, nil, "kserver: --num.partitions: num.partitions=x: Not a number of type INT; give a value of type INT in [1,...], or delete the key for the default 1\n"},
		{nil, []string{"KSERVER_NUM_PARTITIONS=0"}, "kserver: KSERVER_NUM_PARTITIONS: num.partitions=0: Value must be at least 1;"},
		{[]string{"--config", "missing.properties"}, nil, "kserver: cannot read the configuration file of --config or KSERVER_CONFIG: open missing.properties: no such file or directory\n"},
		{nil, []string{"KSERVER_CONFIG=missing.properties"}, "open missing.properties: no such file or directory\n"},
		{nil, []string{"KSERVER_LOG_LEVEL=loud"}, "kserver: --log-level loud: give debug, info, warn or error, here or in KSERVER_LOG_LEVEL\n"},
		{nil, []string{"KSERVER_LOG_FORMAT=xml"}, "kserver: --log-format xml: give text or json, here or in KSERVER_LOG_FORMAT\n"},
		{[]string{"--override", "x"}, nil, "kserver: --override x: give it as key=value\n"},
		{[]string{"--override", "listener.name.plaintext.socket.request.max.bytes=3"}, nil, "set socket.request.max.bytes\n"},
		{[]string{"--log-level", "loud"}, nil, "kserver: --log-level loud: give debug, info, warn or error"},
		{[]string{"server.properties"}, nil, "kserver: server.properties: give the file as --config server.properties\n"},
		{[]string{"--bootstrap-server", "h:1", "topic", "list"}, nil, "this flag belongs after a command: kserver topic list --bootstrap-server"},
		{[]string{"-b", "h:1", "topic", "list"}, nil, "this flag belongs after a command: kserver topic list --bootstrap-server"},
		{[]string{"-daemon", "server.properties"}, nil, "kserver always runs in the foreground"},
		{[]string{"inspect", "--nonsense"}, nil, "kserver inspect --help lists the flags"},
		{[]string{"vresion"}, nil, "kserver: unknown command \"kserver vresion\"; did you mean version?\n"},
		{[]string{"topik", "list"}, nil, "did you mean topic or top?"},
		{[]string{"console-consumer"}, nil, "did you mean consume?"},
		{[]string{"start"}, nil, "kserver without a command starts the broker"},
		{[]string{"format"}, nil, "nothing needs to be formatted"},
	} {
		code, _, stderr := execute(t, c.env, c.args...)
		if code != exitUsage || !strings.Contains(stderr, c.want) {
			t.Errorf("%v %v: exit code %d, %q", c.args, c.env, code, stderr)
		}
	}
}

func TestPrintConfig(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(file, []byte("num.partitions=7\nlog.dirs=/file\nnum.io.threads=3\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr := execute(t, []string{"KSERVER_LOG_DIRS=/env", "KAFKA_NUM_IO_THREADS=5"},
		"--config", file, "--log.dirs", "/flag", "--print-config")
	if code != exitOK {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	workers := fmt.Sprint(max(8, machine.Cores())) // the default
	if _, changed, _ := execute(t, nil, "--config", file, "--num.io.threads", workers, "--print-config=changed"); changed != "# "+file+":2\nlog.dirs=/file\n# "+file+":1\nnum.partitions=7\n" {
		t.Errorf("changed:\n%s", changed)
	}
	for _, want := range []string{
		"# --log.dirs\nlog.dirs=/flag\n", "# KAFKA_NUM_IO_THREADS\nnum.io.threads=5\n",
		"# " + file + ":1\nnum.partitions=7\n", "# default\nlog.flush.interval.messages=1\n",
	} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
	// --print-config also warns about a setting that has no effect.
	_, changed, warned := execute(t, []string{"KSERVER_NUM_PARTITION=5"}, "--print-config=changed")
	if want := "kserver: KSERVER_NUM_PARTITION matches no configuration key and is ignored; did you mean KSERVER_NUM_PARTITIONS?\n"; changed != "" || warned != want {
		t.Errorf("a wrong variable: %q, %q", changed, warned)
	}
}

func TestAuthorizerKeysAreFlags(t *testing.T) {
	_, stdout, stderr := execute(t, nil, "--authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"--super.users", "User:ANONYMOUS", "--print-config=changed")
	if want := "super.users=User:ANONYMOUS"; !strings.Contains(strings.ReplaceAll(stdout, `\:`, ":"), want) {
		t.Errorf("no %q in\n%s%s", want, stdout, stderr)
	}
}

func TestVersionAndKeys(t *testing.T) {
	for _, arg := range []string{"version", "--version"} {
		if code, stdout, _ := execute(t, nil, arg); code != exitOK || stdout != versionLine()+"\n" {
			t.Errorf("%s: exit code %d: %q", arg, code, stdout)
		}
	}
	if !strings.HasPrefix(versionLine(), "kserver "+version.Number+" ") {
		t.Errorf("the version line is %q", versionLine())
	}
	if _, stdout, _ := execute(t, nil, "keys", "controller.quorum.auto.join.enable"); !strings.Contains(stdout, "Only controllers use this setting") {
		t.Errorf("a key of controllers is explained as:\n%s", stdout)
	}
	if code, stdout, _ := execute(t, nil, "keys"); code != exitOK || !strings.Contains(stdout, "log.flush.interval.messages (LONG, default \"1\", values [1,...])\n") {
		t.Errorf("exit code %d: %q", code, stdout)
	}
	_, listed, _ := execute(t, nil, "keys")
	for _, key := range []string{"super.users", "leader.replication.throttled.rate"} { // of the authorizer, and only set at run time
		if n := strings.Count(listed, "\n"+key+" ("); n != 1 {
			t.Errorf("keys lists %s %d times", key, n)
		}
	}
	if code, stdout, _ := execute(t, nil, "keys", "--topics"); code != exitOK || !strings.Contains(stdout, "cleanup.policy (LIST") {
		t.Errorf("exit code %d: %q", code, stdout)
	}
}

func TestKeysByName(t *testing.T) {
	for _, c := range []struct {
		args, keys []string
	}{
		{[]string{"log.retention.ms"}, []string{"log.retention.ms"}},
		{[]string{"min.insync.replicas"}, []string{"min.insync.replicas", "min.insync.replicas"}}, // a broker's and a topic's
		{[]string{"log.retention", "zookeeper.connect"}, []string{"log.retention.bytes", "log.retention.check.interval.ms", "log.retention.hours", "log.retention.minutes", "log.retention.ms", "zookeeper.connect"}},
	} {
		code, stdout, stderr := execute(t, nil, append([]string{"keys"}, c.args...)...)
		var keys []string
		for line := range strings.Lines(stdout) {
			if !strings.HasPrefix(line, " ") {
				key, _, _ := strings.Cut(line, " ")
				keys = append(keys, key)
			}
		}
		if code != exitOK || !slices.Equal(keys, c.keys) {
			t.Errorf("%v: exit code %d, %v, %s", c.args, code, keys, stderr)
		}
	}
	if code, _, stderr := execute(t, nil, "keys", "log.retension.ms"); code != exitUsage || !strings.Contains(stderr, "did you mean log.retention.ms?") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

func TestDataDirectoryMustBeWritable(t *testing.T) {
	withNode(t, nil, errors.New("must not be reached"))
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	code, _, stderr := execute(t, nil, "--log.dirs", filepath.Join(file, "data"))
	if code != exitFailed || !strings.Contains(stderr, "cannot create the data directory") || !strings.Contains(stderr, "--log.dirs") {
		t.Errorf("exit code %d: %q", code, stderr)
	}
	if os.Getuid() != 0 {
		readOnly := filepath.Join(dir, "read-only")
		if err := os.Mkdir(readOnly, 0o555); err != nil {
			t.Fatal(err)
		}
		code, _, stderr := execute(t, nil, "--log.dirs", readOnly)
		if code != exitFailed || !strings.Contains(stderr, "cannot write to the data directory "+readOnly+
			fmt.Sprintf(": permission denied; kserver runs as user %d:", os.Getuid())) {
			t.Errorf("exit code %d: %q", code, stderr)
		}
	}
}

func TestFileSystemWarnings(t *testing.T) {
	for magic, want := range map[int64]string{
		unix.TMPFS_MAGIC: "in-memory file system", unix.NFS_SUPER_MAGIC: "network", unix.FUSE_SUPER_MAGIC: "FUSE",
		unix.OVERLAYFS_SUPER_MAGIC: "container", unix.EXT4_SUPER_MAGIC: "", unix.XFS_SUPER_MAGIC: "",
	} {
		if got := warningFor(magic, "/d"); want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%x: %q", magic, got)
		}
	}
	if _, err := fileSystemWarning(filepath.Join(t.TempDir(), "missing")); err == nil {
		t.Error("no error for a missing directory")
	}
}

func TestOpenFilesWarning(t *testing.T) {
	if got := openFilesWarning(1024); !strings.Contains(got, "only 1024 files") {
		t.Error(got)
	}
	if got := openFilesWarning(minOpenFiles); got != "" {
		t.Error(got)
	}
}

func TestServeEndsWithTheBroker(t *testing.T) {
	failed := make(chan error, 1)
	failed <- errors.New("the disk of the metadata is gone")
	stopped := false
	withNode(t, &fakeNode{failed: failed, stop: func(context.Context) error { stopped = true; return nil }}, nil)
	if code, _, stderr := execute(t, nil); code != exitFailed || !strings.Contains(stderr, "the disk of the metadata is gone") || !stopped {
		t.Fatalf("exit code %d, stopped %v, %q", code, stopped, stderr)
	}
}

// An unusable directory fails the start only if it is the first directory.
func TestPrepareDirs(t *testing.T) {
	good, bad := t.TempDir(), filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(bad, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	if err := prepareDirs([]string{good, bad}, logger); err != nil {
		t.Fatal(err)
	}
	if err := prepareDirs([]string{bad, good}, logger); err == nil {
		t.Fatal("started without the directory of the metadata")
	}
}

func TestHelpShowsPlainSwitches(t *testing.T) {
	for _, line := range []string{"--help", "topic delete --help", "help consume", "acl"} {
		if _, help, _ := execute(t, nil, words(line)...); strings.Contains(help, "true|false") || !strings.Contains(help, "--help  ") {
			t.Errorf("%s: %s", line, help)
		}
	}
}
