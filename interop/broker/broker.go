package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
	"kserver/interop/wire"
)

// StartTimeout bounds how long a broker may take until it accepts a connection.
const StartTimeout = 3 * time.Minute

// StopTimeout bounds how long a broker may take to exit after SIGTERM.
const StopTimeout = 60 * time.Second

// Kind is a broker implementation.
type Kind string

// The brokers that can be started.
const (
	Kserver Kind = "kserver"
	Apache  Kind = "apache"
	// ZooKeeper is not a broker, but starts and stops like one. It needs a Release before 4.0.
	ZooKeeper Kind = "zookeeper"
)

// Spec describes the broker to start.
type Spec struct {
	Kind Kind
	// Binary is the kserver program; unused for Apache.
	Binary string
	// Backend is kserver's --io.backend, empty for the default; unused for Apache.
	Backend string
	// Dir holds the data and the log file. It is created when missing.
	Dir string
	// Port is the client port; 0 selects a free port.
	Port int
	// Settings are additional broker properties, by their Kafka names.
	Settings map[string]string
	// Listeners are additional listeners, such as SSL://127.0.0.1:9093. Port 0 selects a free port; see
	// Broker.Listener.
	Listeners string
	// TLS makes the listener at Port SASL_SSL instead of PLAINTEXT, and verifies its certificate.
	TLS *tls.Config
	// Features override the feature levels with which Apache Kafka's storage is formatted.
	Features map[string]int
	// Heap is Apache Kafka's JVM heap size, 1g if empty.
	Heap string
	// Release is Apache Kafka's release, such as "3.9.1". If it is empty, the release is that of the tools.
	Release string
	// ZooKeeper is the address of the ZooKeeper that a cluster of Apache Kafka uses instead of a controller quorum.
	ZooKeeper string
	// DynamicQuorum formats a cluster of Apache Kafka with its voters in the metadata log (KIP-853),
	// instead of in controller.quorum.voters.
	DynamicQuorum bool
	// Users are the SCRAM credentials with which Apache Kafka's storage is formatted, as --add-scram takes them.
	Users []string
	// Registry gives kserver's schema registry a free port; see Broker.RegistryURL.
	Registry bool
	// Console does the same for kserver's console; see Broker.ConsoleURL.
	Console bool

	noRacks bool // dedicated brokers get no broker.rack
}

// Broker is a broker process and its directory.
type Broker struct {
	spec Spec
	id   int
	role string // process.roles; empty for both
	// port is the client port and controller is the controller listener's port. controller is 0 for a
	// standalone kserver and for a dedicated broker. For a dedicated controller the two are equal.
	port, controller int
	registry         int       // the port of the schema registry, or 0
	console          int       // the port of the console, or 0
	voters           []*Broker // the controllers; none for a standalone kserver
	formatted        bool      // Apache Kafka's storage tool has formatted the directory for server.properties
	overrides        []string  // settings that kserver gets in addition to server.properties

	process *testkit.Process // the latest one; nil before the first Launch
}

// Start starts a broker on the loopback interface and waits until it responds.
func Start(ctx context.Context, spec Spec) (*Broker, error) {
	b := &Broker{spec: spec, id: 1, port: spec.Port}
	err := b.findPorts()
	if err != nil {
		return nil, err
	}
	if b.port == 0 {
		if b.port, err = testport.Port(); err != nil {
			return nil, err
		}
	}
	if spec.Kind == Apache {
		if b.controller, err = testport.Port(); err != nil {
			return nil, err
		}
		b.voters = []*Broker{b}
	}
	return b, b.begin(ctx)
}

// begin creates the broker's directory and starts the broker in it.
func (b *Broker) begin(ctx context.Context) error {
	if err := os.MkdirAll(b.spec.Dir, 0o755); err != nil {
		return err
	}
	if b.spec.Kind == Apache {
		if err := b.formatApache(ctx); err != nil {
			return err
		}
	}
	return b.Run(ctx)
}

// Addr is the broker's address as host:port.
func (b *Broker) Addr() string { return loopback(b.port) }

// RegistryURL is where the broker serves the schema registry, if Spec.Registry is set.
func (b *Broker) RegistryURL() string { return "http://" + loopback(b.registry) }

// ConsoleURL is where the broker serves the console, if Spec.Console is set.
func (b *Broker) ConsoleURL() string { return "http://" + loopback(b.console) }

// findPorts assigns a free port to the registry, to the console, and to each additional listener that has port 0.
func (b *Broker) findPorts() (err error) {
	if b.spec.Registry {
		if b.registry, err = testport.Port(); err != nil {
			return err
		}
	}
	if b.spec.Console {
		if b.console, err = testport.Port(); err != nil {
			return err
		}
	}
	for strings.Contains(b.spec.Listeners+",", ":0,") {
		port, err := testport.Port()
		if err != nil {
			return err
		}
		b.spec.Listeners = strings.TrimSuffix(strings.Replace(b.spec.Listeners+",", ":0,", fmt.Sprintf(":%d,", port), 1), ",")
	}
	return nil
}

// Listener is the address, as host:port, of a listener by its name, such as SSL.
func (b *Broker) Listener(name string) string {
	for _, l := range b.listeners() {
		if address, found := strings.CutPrefix(l, name+"://"); found {
			return address
		}
	}
	return ""
}

// Port and ControllerPort return the ports for clients and for the other nodes of the cluster.
func (b *Broker) Port() string           { return strconv.Itoa(b.port) }
func (b *Broker) ControllerPort() string { return strconv.Itoa(b.controller) }

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// DataDir is the broker's log directory (Kafka's log.dirs).
func (b *Broker) DataDir() string { return filepath.Join(b.spec.Dir, "data") }

// LogFile is where the broker's own output goes.
func (b *Broker) LogFile() string { return filepath.Join(b.spec.Dir, "server.log") }

// SetBinary chooses the kserver program that the next Run starts.
func (b *Broker) SetBinary(path string) { b.spec.Binary = path }

// UseKserver makes a stopped node that began as Apache Kafka run kserver, with Kafka's server.properties
// and directories. overrides are further settings, as NAME=VALUE.
func (b *Broker) UseKserver(overrides ...string) { b.spec.Kind, b.overrides = Kserver, overrides }

// UseKafka undoes UseKserver on a stopped node.
func (b *Broker) UseKafka() { b.spec.Kind = Apache }

// Kind is the implementation that the node runs, or that the next Run starts.
func (b *Broker) Kind() Kind { return b.spec.Kind }

// ID is the node's node.id.
func (b *Broker) ID() int32 { return int32(b.id) }

// PID is the id of the node's latest process.
func (b *Broker) PID() int { return b.process.PID() }

// Output returns what the node's latest process has logged so far.
func (b *Broker) Output() (string, error) { return b.process.Output() }

// Run starts the process of a stopped broker and waits until it responds to a request. A successful connect
// is not enough: the kernel may still hold the listening socket of an earlier process.
func (b *Broker) Run(ctx context.Context) error {
	if err := b.Launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, StartTimeout) // also bounds a TLS handshake
	defer cancel()
	err := b.process.Until(ctx, StartTimeout, func() error {
		time.Sleep(10 * time.Millisecond)
		return b.probe(ctx)
	})
	if err != nil {
		return errors.Join(fmt.Errorf("start the broker, see %s: %w", b.LogFile(), err), b.Kill())
	}
	return nil
}

// Launch starts the process of a stopped broker and does not wait for it.
func (b *Broker) Launch() error {
	argv, err := b.command()
	if err != nil {
		return err
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = b.spec.Dir
	// kserver reads KSERVER_ and KAFKA_ variables as settings, but here they configure the tests.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "KSERVER_") || strings.HasPrefix(v, "KAFKA_")
	})
	p, err := testkit.StartLogged(cmd, b.LogFile())
	if err == nil {
		b.process = p
	}
	return err
}

// probe sends an ApiVersions request.
func (b *Broker) probe(ctx context.Context) error {
	if b.spec.Kind == ZooKeeper {
		return b.probeZooKeeper()
	}
	conn, err := wire.DialTLS(ctx, b.spec.TLS, b.Addr(), "interop-probe")
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetTimeout(time.Second)
	_, err = conn.Do(kmsg.NewPtrApiVersionsRequest())
	return err
}

// Terminate sends SIGTERM and waits for the process to exit. kserver must exit with status 0; Apache
// Kafka's JVM reports the signal as 143.
func (b *Broker) Terminate() error {
	if b.process == nil {
		return errNeverStarted
	}
	if b.Running() {
		if err := b.process.Terminate(StopTimeout); err != nil {
			return err
		}
	}
	if b.spec.Kind == Apache && b.process.Wait() == 143 {
		return nil
	}
	return b.process.Err()
}

// Kill ends the process with SIGKILL, as a crash would.
func (b *Broker) Kill() error {
	switch {
	case b.process == nil:
		return errNeverStarted
	case !b.Running():
		return nil // its id may belong to another process by now
	}
	return b.process.Kill()
}

var errNeverStarted = errors.New("the broker was never started")

// Running reports whether the process is alive.
func (b *Broker) Running() bool { return b.process != nil && b.process.Running() }
