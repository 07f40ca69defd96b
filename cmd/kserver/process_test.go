package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
)

// asProgram is the environment variable that makes the test binary run as kserver.
const asProgram = "TEST_AS_KSERVER"

func init() {
	if os.Getenv(asProgram) != "" {
		main()
	}
}

// process is a node that runs as a child process.
type process struct {
	t            *testing.T
	binary       string // "" for the code under test
	args         []string
	address, dir string
	log          *testkit.Log // the output of the last start
	running      *testkit.Process
}

// newProcesses configures a cluster with a static voter list: three voters, and a node for each further role.
func newProcesses(t *testing.T, roles ...string) []*process {
	return processesOf(t, append(testkit.AllCombined(3), roles...), "min.insync.replicas", "2")
}

// processesOf configures a node for each of roles.
func processesOf(t *testing.T, roles []string, settings ...string) (nodes []*process) {
	slowtest.SkipIfShort(t)
	layout := testkit.NewLayout(t, roles...)
	settings = append(settings, "controller.listener.names", "CONTROLLER", "offsets.topic.num.partitions", "1")
	for i, place := range layout.Nodes {
		p := &process{t: t, args: testkit.Flags(layout.Settings(i+1, settings...)), address: place.BrokerAddress, dir: place.Dir}
		t.Cleanup(func() {
			if p.kill(); t.Failed() && p.log != nil {
				log := p.log.String()
				t.Logf("the log of node %s ends with:\n%s", p.args[1], log[max(0, len(log)-2000):])
			}
		})
		nodes = append(nodes, p)
	}
	return nodes
}

func (p *process) start() {
	p.t.Helper()
	cmd := exec.Command(cmp.Or(p.binary, os.Args[0]), p.args...)
	p.log = &testkit.Log{}
	cmd.Env, cmd.Stdout, cmd.Stderr = []string{asProgram + "=1"}, p.log, p.log
	var err error
	if p.running, err = testkit.Start(cmd); err != nil {
		p.t.Fatal(err)
	}
}

func (p *process) kill() {
	if p.running != nil {
		if err := p.running.Kill(); err != nil {
			p.t.Error(err)
		}
		p.running = nil
	}
}

// logs waits until the node has written text the given number of times.
func (p *process) logs(text string, times int) {
	p.t.Helper()
	testkit.Slow.Eventually(p.t, fmt.Sprintf("%q in the log of node %s", text, p.args[1]), func() error {
		if log := p.log.String(); strings.Count(log, text) < times {
			return errors.New(log)
		}
		return nil
	})
}

const servesClients = "\nadvertised"

func startAll(nodes ...*process) {
	for _, p := range nodes {
		p.start()
	}
	for _, p := range nodes {
		p.logs(servesClients, 1)
	}
}

// awaitOutput repeats a command until its output has want.
func (u user) awaitOutput(want string, args ...string) {
	u.t.Helper()
	testkit.Slow.Eventually(u.t, fmt.Sprintf("%q from kserver %v", want, args), func() error {
		if _, stdout, stderr := u.execute(args...); !strings.Contains(stdout, want) {
			return errors.New(stdout + stderr)
		}
		return nil
	})
}

// TestKilledNodesKeepAcknowledgedRecords kills all nodes of a cluster with SIGKILL.
func TestKilledNodesKeepAcknowledgedRecords(t *testing.T) {
	t.Parallel()
	nodes := newProcesses(t)
	startAll(nodes...)
	u := user{t: t, environ: []string{"KSERVER_BOOTSTRAP=" + nodes[0].address}}
	u.awaitOutput("orders", words("topic create orders -r 3")...) // once all brokers have registered
	u.run(exitOK, "produce", "orders", "--file", u.file("1\n2\n3\n"))
	for _, p := range nodes {
		p.kill()
	}
	startAll(nodes...)
	u.awaitOutput("1\n2\n3\n", "consume", "orders", "--exit-at-end")
}
