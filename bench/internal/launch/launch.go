// Package launch starts a broker or a cluster for the programs under bench, waits until it responds, and stops
// or kills it.
//
// The command line is a template, so that any broker can be tested. Its words are separated by
// spaces, and {binary}, {dir}, {host}, {port}, {metrics} and {backend} are replaced. For
// a node of a cluster, so are {node} (its number, from 1), {controller} (its controller port)
// and {voters} (controller.quorum.voters).
//
// Concurrency: a Process is safe for concurrent use.
package launch

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"kserver/cmd/kbench/wire"
	"kserver/internal/testkit"
)

// DefaultCommand starts kserver.
const DefaultCommand = "{binary} --listeners PLAINTEXT://127.0.0.1:{port} --log.dirs {dir} --io.backend {backend}"

// loopback is where brokers listen unless a Spec says otherwise.
const loopback = "127.0.0.1"

// metricsPlaceholder is replaced with the metrics port.
const metricsPlaceholder = "{metrics}"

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
	Log     string // the file that the broker's stdout and stderr are appended to; empty discards them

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
	return start(args, s.Log)
}

func start(args []string, log string) (*Process, error) {
	p, err := testkit.StartLogged(exec.Command(args[0], args[1:]...), cmp.Or(log, os.DevNull))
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
