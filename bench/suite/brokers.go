package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"kserver/bench/internal/launch"
)

const (
	startTimeout = 5 * time.Minute // three JVMs on a busy machine
	stopTimeout  = 30 * time.Second
	// logTailBytes is how much of a broker's log is shown after a failure.
	logTailBytes = 2 << 10
)

// runningBroker is a process with its directory, its port and its log.
type runningBroker struct {
	launch.Spec
	name    string
	process *launch.Process
	log     *os.File
}

// runningBrokers holds the running brokers of one scenario.
type runningBrokers struct {
	dir      string
	programs *programs
	settings []string // key=value, for every broker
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
	b := &runningBroker{Spec: r.programs.spec(name, r.settings...), name: name}
	b.Dir = filepath.Join(r.dir, name)
	err := r.makeDir(b.Dir, brokerOf(name).volume)
	if err != nil {
		return nil, err
	}
	if brokerOf(name).tls {
		if err := launch.WriteCertificate(b.Dir); err != nil {
			return nil, err
		}
	}
	if b.log, err = os.Create(b.Dir + ".log"); err != nil {
		return nil, err
	}
	b.Output = b.log
	if b.process, err = b.start(r.programs.relay); err != nil {
		return nil, errors.Join(err, b.log.Close())
	}
	r.list = append(r.list, b)
	if err := b.wait(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", name, err, launch.Tail(b.log.Name(), logTailBytes))
	}
	return b, nil
}

// start starts the broker on a free port, or its three nodes and their relays.
func (b *runningBroker) start(relay string) (*launch.Process, error) {
	kind := brokerOf(b.name)
	if !kind.three {
		if err := launch.FreePorts(&b.Port); err != nil {
			return nil, err
		}
		return b.Start()
	}
	specs, err := b.Nodes(3)
	if err != nil {
		return nil, err
	}
	if b.Port = specs[0].Port; kind.delay == "" {
		return launch.StartTogether(specs)
	}
	for i := range 3 {
		var direct, delayed int
		if err := launch.FreePorts(&direct, &delayed); err != nil {
			return nil, err
		}
		specs[i].Command += kind.setting("inter.broker.listener.name=REPLICAS") +
			kind.setting("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,REPLICAS:PLAINTEXT") +
			kind.setting(fmt.Sprintf("listeners=%s,%s,REPLICAS://{host}:%d", launch.ForClients, launch.ForControllers, direct)) +
			kind.setting(fmt.Sprintf("advertised.listeners=%s,REPLICAS://{host}:%d", launch.ForClients, delayed))
		command := fmt.Sprintf("{binary} %s {host}:%d {host}:%d", kind.delay, delayed, direct)
		specs = append(specs, launch.Spec{Binary: relay, Command: command})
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

// wait waits until the broker responds or, if it does not speak the Kafka protocol in
// plaintext, accepts connections.
func (b *runningBroker) wait(ctx context.Context) error {
	kind := brokerOf(b.name)
	if kind.amqp || kind.tls {
		return b.process.Until(ctx, startTimeout, func() error {
			c, err := net.DialTimeout("tcp", b.Addr(), time.Second)
			if err != nil {
				return err
			}
			return c.Close()
		})
	}
	if kind.three {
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
		errs = append(errs, b.log.Close())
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
		errs = append(errs, fmt.Errorf("last log lines of %s:\n%s", b.name, launch.Tail(b.log.Name(), logTailBytes)))
	}
	return errors.Join(errs...)
}
