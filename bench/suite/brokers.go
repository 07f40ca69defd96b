package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"kserver/bench/internal/launch"
)

const (
	startTimeout = 5 * time.Minute // three JVMs on a busy machine
	stopTimeout  = 30 * time.Second
	// syncedWarmUp is the part of a JVM's warm-up in which it syncs.
	syncedWarmUp = 10 * time.Second
	// logTailBytes is how much of a broker's log is shown after a failure.
	logTailBytes = 2 << 10
)

// runningBroker is a process with its directory, its port and its log.
type runningBroker struct {
	launch.Spec
	name    string
	process *launch.Process
}

// runningBrokers holds the running brokers of a group of scenarios.
type runningBrokers struct {
	dir      string
	programs *programs
	cold     bool // leave out the warm-up of a new JVM
	progress io.Writer
	list     []*runningBroker
	unmount  []func() error
}

// get returns the running broker of that name and starts it when it does not run yet.
func (r *runningBrokers) get(ctx context.Context, name string) (*runningBroker, error) {
	for _, b := range r.list {
		if b.name == name {
			return b, nil
		}
	}
	b := &runningBroker{Spec: r.programs.spec(name), name: name}
	b.Dir, b.Log = filepath.Join(r.dir, name), filepath.Join(r.dir, name+".log")
	err := r.makeDir(b.Dir, brokerOf(name).volume)
	if err != nil {
		return nil, err
	}
	if b.process, err = b.start(); err != nil {
		return nil, err
	}
	r.list = append(r.list, b)
	if err := b.wait(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", name, err, launch.Tail(b.Log, logTailBytes))
	}
	if d := brokerOf(name).warmUp; d > 0 && !r.cold {
		if err := r.warmUp(ctx, b, kafkaSynced, syncedWarmUp); err != nil {
			return nil, err
		}
		return b, r.warmUp(ctx, b, kafkaUnsynced, d-syncedWarmUp)
	}
	return b, nil
}

// warmUp makes a new JVM compile the code that all scenarios share. Single records give it the most requests, and so few are in
// flight that its compiler gets CPU time.
func (r *runningBrokers) warmUp(ctx context.Context, b *runningBroker, setting string, d time.Duration) error {
	fmt.Fprintf(r.progress, "suite: warming up %s for %v with %s\n", b.name, d, setting)
	load := []string{r.programs.kbench, "e2e", "--bootstrap-server", b.Addr(), "--driver", "raw", "--temporary-topic",
		"--partitions", "12", "--producers", "2", "--pipeline", "2", "--batch-records", "1", "--warm-up", "0s", "--duration", d.String()}
	for _, command := range [][]string{r.programs.configure(b, setting), load} {
		if err := execute(ctx, command); err != nil {
			return fmt.Errorf("warm up %s: %w", b.name, err)
		}
	}
	return nil
}

// execute runs a command, and adds its output to an error.
func execute(ctx context.Context, command []string) error {
	if out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, out)
	}
	return nil
}

// start starts the broker on a free port, or its three nodes.
func (b *runningBroker) start() (*launch.Process, error) {
	if !brokerOf(b.name).three {
		if err := launch.FreePorts(&b.Port); err != nil {
			return nil, err
		}
		return b.Start()
	}
	specs, err := b.Nodes(3)
	if err != nil {
		return nil, err
	}
	b.Port = specs[0].Port
	for _, s := range specs {
		err = errors.Join(err, os.Mkdir(s.Dir, 0o755))
	}
	if err != nil {
		return nil, err
	}
	return launch.StartTogether(specs)
}

// makeDir creates a broker's directory, or mounts an emulated volume there until stop.
func (r *runningBrokers) makeDir(dir string, volume bool) error {
	if !volume {
		return os.Mkdir(dir, 0o755)
	}
	cmd := exec.Command(r.programs.volumes, "mount", "--gib", "7", dir) // two of them must fit in memory
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err = cmp.Or(err, cmd.Start()); err != nil {
		return err
	}
	r.unmount = append(r.unmount, func() error { return errors.Join(in.Close(), cmd.Wait()) })
	if _, err := out.Read(make([]byte, 1)); err != nil {
		return fmt.Errorf("mount an emulated volume, which needs root: %w", err)
	}
	return nil
}

// wait waits until the broker responds.
func (b *runningBroker) wait(ctx context.Context) error {
	if brokerOf(b.name).three {
		return b.process.AwaitBrokers(ctx, b.Addr(), 3, startTimeout)
	}
	c, err := b.process.Connect(ctx, b.Addr(), startTimeout)
	if err != nil {
		return err
	}
	return c.Close()
}

// stop stops all brokers.
func (r *runningBrokers) stop() error {
	var errs []error
	for _, b := range r.list {
		if err := b.process.Terminate(stopTimeout); err != nil {
			errs = append(errs, fmt.Errorf("stop %s: %w", b.name, err))
		}
	}
	for _, unmount := range r.unmount {
		errs = append(errs, unmount())
	}
	return errors.Join(errs...)
}

// logTails returns an error that contains the last lines of the brokers' logs.
func (r *runningBrokers) logTails() error {
	var errs []error
	for _, b := range r.list {
		errs = append(errs, fmt.Errorf("last log lines of %s:\n%s", b.name, launch.Tail(b.Log, logTailBytes)))
	}
	return errors.Join(errs...)
}
