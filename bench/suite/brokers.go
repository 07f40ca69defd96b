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

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/internal/launch"
	"kserver/cmd/kbench/wire"
	"kserver/internal/testkit/testport"
)

const (
	startTimeout   = 5 * time.Minute // three JVMs on a busy machine
	stopTimeout    = 30 * time.Second
	requestTimeout = 10 * time.Second
	clusterPoll    = 100 * time.Millisecond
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
	if b.Port, err = testport.Port(); err != nil {
		return nil, err
	}
	if b.log, err = os.Create(b.Dir + ".log"); err != nil {
		return nil, err
	}
	b.Output = b.log
	if b.process, err = b.Start(); err != nil {
		return nil, errors.Join(err, b.log.Close())
	}
	r.list = append(r.list, b)
	if err := b.wait(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", name, err, launch.Tail(b.log.Name(), logTailBytes))
	}
	return b, nil
}

// makeDir creates a broker's directory, or mounts an emulated volume there until stop.
func (r *runningBrokers) makeDir(dir string, volume bool) error {
	if !volume {
		return os.Mkdir(dir, 0o755)
	}
	cmd := exec.Command(r.programs.volumes, "mount", dir)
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
	if kind.command == threeNodes {
		return b.process.Until(ctx, startTimeout, func() error {
			time.Sleep(clusterPoll)
			return hasBrokers(ctx, b.Addr(), 3)
		})
	}
	c, err := b.process.Connect(ctx, b.Addr(), startTimeout)
	if err != nil {
		return err
	}
	return c.Close()
}

// hasBrokers returns an error unless n brokers have joined the cluster. Until then, it refuses topics with n replicas.
func hasBrokers(ctx context.Context, addr string, n int) error {
	c, err := wire.Dial(ctx, addr, "suite", requestTimeout)
	if err != nil {
		return err
	}
	resp, err := c.Do(kmsg.NewPtrMetadataRequest(), requestTimeout)
	if err = errors.Join(err, c.Close()); err != nil {
		return err
	}
	if have := len(resp.(*kmsg.MetadataResponse).Brokers); have < n {
		return fmt.Errorf("%d of %d brokers have joined the cluster", have, n)
	}
	return nil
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
