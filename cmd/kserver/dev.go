package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/clock"
	"kserver/internal/interrupt"
)

const devHelp = `Start a throwaway node or cluster on 127.0.0.1, with the console and the schema registry, and print the
addresses. Ctrl-C stops it and deletes its data.

Each node is a process. Kill one to see how your application copes: it starts again after 5 seconds.
The topics of startup get at most one replica per node.

Every node gets the broker settings that you give as flags or with --config. Ids, listeners and
directories cannot be set. Broker settings in the environment have no effect.

Each node takes four ports, from --port upwards. Without --port, the first registry is on 8081, where
the other commands look for it.`

const (
	devRestartDelay = 5 * time.Second
	devRegistryPort = 8081
	devMaxNodes     = 9
)

// devNode is a node of kserver dev.
type devNode struct {
	id                                    int
	broker, controller, console, registry string // host:port
	args                                  []string
	log                                   string
}

func newDevCommand(environ []string) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "dev",
		Short:   "Start a throwaway node or cluster, with console and schema registry",
		Long:    devHelp,
		Example: "  kserver dev\n  kserver dev --nodes 3 --port 19092 --topics-file topics.yaml\n  kserver dev --num.partitions 6",
		Args:    cobra.NoArgs,
	}
	size := cmd.Flags().Int("nodes", 1, "`number` of nodes")
	port := cmd.Flags().Uint16("port", 9092, "`port` of the first broker; 0 selects free ports")
	topics := cmd.Flags().String("topics-file", "", topicsFileUsage)
	config := addConfigFlags(cmd.Flags())
	config.addKeys([]string{"num.partitions"})
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *size < 1 || *size > devMaxNodes {
			return usageError{fmt.Errorf("--nodes %d: give 1 to %d", *size, devMaxNodes)}
		}
		settings, err := devSettings(config, devEnviron(environ)) // before KSERVER_CONFIG is read: it is a real node's file
		if err != nil {
			return usageError{err}
		}
		if err := flagsFromEnvironment(cmd.Flags(), environ); err != nil {
			return usageError{err}
		}
		logger := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
		if _, err := readStartTopics(*topics, environ, logger); err != nil {
			return usageError{err}
		}
		var ports portReservations
		defer ports.release()
		nodes, err := devNodes(&ports, *size, int(*port), !cmd.Flags().Changed("port"))
		if err != nil {
			return fmt.Errorf("%w; choose other ports with --port, or free ones with --port 0", err)
		}
		signal.Ignore(syscall.SIGPIPE) // a closed output must not prevent the cleanup
		return interrupt.Run(cmd.Context(), func(ctx context.Context) error {
			dir, err := os.MkdirTemp("", "kserver-dev-")
			if err != nil {
				return err
			}
			for _, n := range nodes {
				n.configure(nodes, dir, *topics, settings)
			}
			if err = nodes[0].check(devEnviron(environ), cmd.ErrOrStderr()); err == nil {
				err = runDev(ctx, nodes, devEnviron(environ), cmd.OutOrStdout())
			}
			return errors.Join(err, os.RemoveAll(dir))
		})
	}
	return cmd
}

// devNodes chooses the addresses, and reserves them in ports.
func devNodes(ports *portReservations, size, first int, usualRegistry bool) (nodes []*devNode, err error) {
	for i := range size {
		n := &devNode{id: i + 1}
		for j, address := range []*string{&n.broker, &n.controller, &n.console, &n.registry} {
			port := first + 4*i + j
			if first == 0 {
				port = 0
			} else if usualRegistry && i == 0 && address == &n.registry {
				port = devRegistryPort
			}
			if *address, err = ports.reserve(port); err != nil {
				return nil, err
			}
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

func (n *devNode) configure(all []*devNode, dir, topicsFile string, settings []string) {
	var voters []string
	for _, other := range all {
		voters = append(voters, fmt.Sprint(other.id, "@", other.controller))
	}
	data := filepath.Join(dir, fmt.Sprint("node-", n.id))
	n.log = data + ".log"
	n.args = append([]string{
		"--process.roles=broker,controller", fmt.Sprint("--node.id=", n.id), "--controller.quorum.voters=" + strings.Join(voters, ","),
		"--listeners=PLAINTEXT://" + n.broker + ",CONTROLLER://" + n.controller, "--controller.listener.names=CONTROLLER",
		"--console.listeners=http://" + n.console, "--schema.registry.listeners=http://" + n.registry,
		"--log.dirs=" + data, "--topics-file=" + topicsFile, fmt.Sprint("--topics-max-replicas=", len(all)),
	}, settings...)
}

// devEnviron removes the settings from the environment: they may name the data or the cluster of a real node.
func devEnviron(environ []string) []string {
	return slices.DeleteFunc(append([]string{}, environ...), func(variable string) bool {
		setting := strings.HasPrefix(variable, configs.EnvPrefix) || strings.HasPrefix(variable, configs.KafkaEnvPrefix)
		return setting && !strings.HasPrefix(variable, envCreateTopics)
	})
}

// devEvent says that a node serves clients, or with err that it has ended.
type devEvent struct {
	node *devNode
	pid  int
	err  error
}

// runDev runs the nodes until ctx ends, or one of them fails before its first start is complete. It returns when all have ended.
func runDev(ctx context.Context, nodes []*devNode, environ []string, out io.Writer) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := make(chan devEvent)
	report := func(e devEvent) {
		select {
		case events <- e:
		case <-ctx.Done():
		}
	}
	for _, n := range nodes {
		running.Go(func() {
			runtime.LockOSThread() // Pdeathsig is sent when the thread that started the process ends
			for environ := environ; ctx.Err() == nil; clock.Sleep(clock.System, devRestartDelay, ctx.Done()) {
				report(devEvent{node: n, err: n.run(ctx, environ, func(pid int) { report(devEvent{node: n, pid: pid}) })})
				n.args, environ = append(n.args, "--topics-file="), slices.Concat(environ, []string{envCreateTopics + "="}) // only the first start
			}
		})
	}
	pids := make(map[*devNode]int)
	for {
		select {
		case <-ctx.Done():
			return nil
		case e := <-events:
			switch {
			case ctx.Err() != nil:
			case e.err != nil && pids[e.node] == 0:
				log, _ := os.ReadFile(e.node.log) // there may be none
				return fmt.Errorf("node %d does not start (%w):\n%s", e.node.id, e.err, strings.TrimSpace(string(log)))
			case e.err != nil:
				fmt.Fprintf(out, "node %d has ended (%v); it starts again in %s; its log is %s\n", e.node.id, e.err, devRestartDelay, e.node.log)
			case len(pids) == len(nodes):
				fmt.Fprintf(out, "node %d is back as process %d\n", e.node.id, e.pid)
			default:
				if pids[e.node] = e.pid; len(pids) == len(nodes) {
					printDev(out, nodes, pids)
				}
			}
		}
	}
}

// run runs the node's process until it ends or ctx does, and returns the reason. It calls ready when the node serves clients.
func (n *devNode) run(ctx context.Context, environ []string, ready func(pid int)) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(n.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, program, n.args...)
	cmd.Env, cmd.Stderr = environ, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL} // Ctrl-C reaches only this process
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if _, err := io.CopyN(log, stdout, 1); err == nil { // the startup message is the only output
		ready(cmd.Process.Pid)
	}
	_, _ = io.Copy(log, stdout) // until the process ends
	if err := cmd.Wait(); err != nil {
		return err
	}
	return errors.New("stopped")
}

func printDev(out io.Writer, nodes []*devNode, pids map[*devNode]int) {
	var rows [][]string
	var brokers, registries []string
	for _, n := range nodes {
		rows = append(rows, []string{fmt.Sprint(n.id), n.broker, "http://" + n.console, "http://" + n.registry, fmt.Sprint(pids[n]), n.log})
		brokers, registries = append(brokers, n.broker), append(registries, "http://"+n.registry)
	}
	_ = cli.Table(out, "NODE BROKER CONSOLE REGISTRY PROCESS LOG", rows) // the cluster is of use even without a terminal
	fmt.Fprintf(out, "\nexport %s=%s %s=%s %s= %s=\n\nready; Ctrl-C stops the cluster and deletes its data\n",
		cli.EnvBootstrap, strings.Join(brokers, ","), cli.EnvRegistry, strings.Join(registries, ","), cli.EnvProfile, cli.EnvFile)
}
