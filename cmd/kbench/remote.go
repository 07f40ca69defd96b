package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"kserver/client/command"
	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/remote"
	"kserver/cmd/kbench/internal/report"
	"kserver/internal/version"
)

// remoteOptions holds the flags that reach other hosts.
type remoteOptions struct {
	hosts   []string
	ssh     string
	kbench  string
	brokers []string // PID@HOST
}

// hostFlags are the flags of registerHosts.
var hostFlags = []string{"hosts", "ssh", "remote-kbench"}

const maxHosts = 64

func (o *remoteOptions) registerHosts(f *pflag.FlagSet) {
	f.StringSliceVar(&o.hosts, "hosts", nil, "divide the load among these `hosts`, which need kbench and the files that the flags name")
	f.StringVar(&o.ssh, "ssh", "ssh -o BatchMode=yes", "`command` that runs a program on another host; it gets the host and the program")
	f.StringVar(&o.kbench, "remote-kbench", "kbench", "`path` of kbench on the other hosts")
}

func (o *remoteOptions) register(f *pflag.FlagSet) {
	o.registerHosts(f)
	f.StringSliceVar(&o.brokers, "remote-broker", nil, "`PID@HOST` of brokers on other hosts, to report their total CPU time and memory")
}

func (o *remoteOptions) validate(c *check, f *pflag.FlagSet) {
	hosts, seen := slices.Clone(o.hosts), map[string]bool{}
	for _, broker := range o.brokers {
		host, pid := splitBroker(broker)
		hosts = append(hosts, host)
		c.rule(pid > 0, "--remote-broker %s: give PID@HOST", broker)
		process := fmt.Sprint(pid, "@", host)
		c.rule(!seen[process], "--remote-broker names a process twice: %s", process)
		seen[process] = true
	}
	for _, host := range hosts {
		c.rule(host != "" && host[0] != '-', "%q is no host", host)
	}
	c.rule(len(hosts) <= maxHosts, "--hosts and --remote-broker may name %d hosts", maxHosts)
	c.rule(len(strings.Fields(o.ssh)) > 0 && o.kbench != "", "--ssh and --remote-kbench must not be empty")
	if len(o.brokers) > 0 {
		c.refuse(f, "--remote-broker names the brokers", "broker-pid")
	}
	if len(o.hosts) > 0 {
		c.refuse(f, "the load runs on other hosts", "manifest", "start-at", "limits", "broker-cpus")
	}
}

func splitBroker(text string) (host string, pid int) {
	number, host, _ := strings.Cut(text, "@")
	pid, _ = strconv.Atoi(number) // 0 is refused
	return host, pid
}

// host is a worker on another host.
type host struct {
	name string
	*remote.Process[message]
}

// hosts are workers that are asked together.
type hosts []host

// cleanUpTime is how long a worker may take to delete its topics.
const cleanUpTime = 90 * time.Second

// start adds a worker, and sends it a job.
func (o *remoteOptions) start(to *hosts, name string, j job) error {
	// ssh passes the program to a shell. It is the only text that a shell sees.
	program := command.Quote(o.kbench)
	if path, inHome := strings.CutPrefix(o.kbench, "~/"); inHome {
		program = "~/" + command.Quote(path)
	}
	p, err := remote.Start[message](append(strings.Fields(o.ssh), name, program, "worker"), silenceTimeout)
	if err != nil {
		return fmt.Errorf("host %s: %w", name, err)
	}
	j.Version = version.Number
	p.Send(message{Job: &j})
	*to = append(*to, host{name, p})
	return nil
}

func (all hosts) send(m message) {
	for _, h := range all {
		h.Send(m)
	}
}

// receive returns the next message of each worker, which must be as expected. It fails as soon as one worker does.
func (all hosts) receive(ctx context.Context, expected func(message) bool) ([]message, error) {
	messages := make([]message, len(all))
	err := load.RunAll(ctx, len(all), func(ctx context.Context, i int) (err error) {
		messages[i], err = all[i].Receive(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			return fmt.Errorf("the worker on %s is lost: %w", all[i].name, err)
		case err != nil:
			return err
		case messages[i].Error != "":
			return fmt.Errorf("on %s: %s", all[i].name, messages[i].Error)
		case messages[i].Failure != nil && !hasResult(messages[i]):
			return fmt.Errorf("on %s: %w", all[i].name, messages[i].Failure)
		case !expected(messages[i]):
			return fmt.Errorf("the worker on %s has sent an unexpected message", all[i].name)
		}
		return nil
	})
	return messages, err
}

func hasResult(m message) bool { return m.Result != nil }

// close ends the workers, and waits for them.
func (all hosts) close() {
	var closing sync.WaitGroup
	for _, h := range all {
		closing.Go(func() { h.Close(cleanUpTime) })
	}
	closing.Wait()
}

// watchBrokers starts the workers of --remote-broker. The caller closes them, unless there is an error.
func (o *remoteOptions) watchBrokers(ctx context.Context) (b hosts, err error) {
	for _, broker := range o.brokers {
		name, pid := splitBroker(broker)
		err = errors.Join(err, o.start(&b, name, job{BrokerPID: pid}))
	}
	if err == nil {
		_, err = b.receive(ctx, func(message) bool { return true })
	}
	if err != nil {
		b.close()
		return nil, fmt.Errorf("--remote-broker: %w", err)
	}
	return b, nil
}

// measure makes the workers of --remote-broker begin to measure. stop stores the sum of the brokers' costs in a result.
func (all hosts) measure(w load.Window) (stop func(context.Context, *report.Result) error) {
	all.send(message{Window: &window{time.Duration(w.From - pace.Now()), time.Duration(w.End - w.From)}})
	return func(ctx context.Context, r *report.Result) error {
		all.send(message{})
		answers, err := all.receive(context.WithoutCancel(ctx), hasResult)
		for i := 0; err == nil && i < len(answers); i++ {
			r.Broker = r.Broker.With(answers[i].Result.Broker)
		}
		return err
	}
}
