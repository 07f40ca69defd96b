// Package launch starts a broker or a cluster for the programs under bench, waits until it responds, and stops
// or kills it.
//
// The command line is a template, so that any broker can be tested. Its words are separated by
// spaces, and {binary}, {dir}, {host}, {port}, {metrics} and {backend} are replaced. For
// a node of a cluster, so are {node} (its number, from 1), {controller} (its controller port) and
// {voters} (controller.quorum.voters).
//
// Concurrency: a Process is safe for concurrent use.
package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"kserver/cmd/kbench/wire"
	"kserver/internal/testkit"
)

// DefaultCommand starts kserver.
const DefaultCommand = "{binary} --listeners PLAINTEXT://127.0.0.1:{port} --log.dirs {dir} --io.backend {backend}"

// loopback is where brokers listen unless a Spec says otherwise.
const loopback = "127.0.0.1"

// metricsPlaceholder is replaced with the metrics port.
const metricsPlaceholder = "{metrics}"

// pollInterval is the time between two attempts to connect to a broker that is starting.
const pollInterval = 200 * time.Microsecond

// dialTimeout bounds one attempt.
const dialTimeout = 5 * time.Second

// Spec says how to start a broker.
type Spec struct {
	Command string // template
	Binary  string
	Dir     string
	Host    string // empty for the loopback address
	Port    int
	Metrics int // port of the broker's metrics, 0 for none
	Backend string
	Output  io.Writer // receives the broker's stdout and stderr; nil discards them

	// These fields apply only to a node of a cluster.
	Node       int
	Controller int
	Voters     string
}

// Args returns the words of the command with the placeholders replaced. A word may hold spaces only through a
// placeholder.
func (s *Spec) Args() ([]string, error) {
	r := strings.NewReplacer("{binary}", s.Binary, "{dir}", s.Dir, "{port}", strconv.Itoa(s.Port),
		metricsPlaceholder, strconv.Itoa(s.Metrics), "{backend}", s.Backend, "{host}", s.host(),
		"{node}", strconv.Itoa(s.Node), "{controller}", strconv.Itoa(s.Controller), "{voters}", s.Voters)
	words := strings.Fields(s.Command)
	if len(words) == 0 {
		return nil, errors.New("the command is empty")
	}
	for i := range words {
		words[i] = r.Replace(words[i])
	}
	return words, nil
}

// Addr is where the broker listens.
func (s *Spec) Addr() string { return net.JoinHostPort(s.host(), strconv.Itoa(s.Port)) }

func (s *Spec) host() string { return cmp.Or(s.Host, loopback) }

// Process is a running broker.
type Process struct{ *testkit.Process }

// Start executes the broker in a process group of its own.
func (s *Spec) Start() (*Process, error) {
	args, err := s.Args()
	if err != nil {
		return nil, err
	}
	return start(args, s.Output)
}

func start(args []string, output io.Writer) (*Process, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = output, output
	p, err := testkit.Start(cmd)
	if err != nil {
		return nil, err
	}
	return &Process{p}, nil
}

// Connect polls addr until the broker responds to ApiVersions. It fails if the broker exits, or if
// timeout has passed since its start.
func (p *Process) Connect(ctx context.Context, addr string, timeout time.Duration) (*wire.Conn, error) {
	var conn *wire.Conn
	err := p.Until(ctx, timeout, func() (err error) {
		conn, err = wire.Dial(ctx, addr, "bench", dialTimeout)
		return err
	})
	return conn, err
}

// Until calls try at short intervals until it succeeds. It returns the last error if the broker
// exits, or if timeout has passed since the broker's start.
func (p *Process) Until(ctx context.Context, timeout time.Duration, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-p.Exited():
			return fmt.Errorf("the broker exited (%v): %w", p.Err(), err)
		case <-ctx.Done():
			return ctx.Err()
		default:
		}
		if time.Since(p.Started) > timeout {
			return fmt.Errorf("not ready after %v: %w", timeout, err)
		}
		nap(pollInterval)
	}
}

// nap sleeps with the kernel's precision; Go's timers round up to a millisecond in an idle process.
func nap(d time.Duration) {
	ts := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&ts, nil) // a signal may end it early, which does not matter
}

// Tail returns the end of a log file, for error messages.
func Tail(name string, bytes int64) string {
	f, err := os.Open(name)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil && st.Size() > bytes {
		if _, err := f.Seek(-bytes, io.SeekEnd); err != nil {
			return err.Error()
		}
	}
	b, err := io.ReadAll(f)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
