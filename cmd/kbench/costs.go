package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/process"
	"kserver/internal/machine"
)

// memoryInterval is the time between two samples of the broker's memory.
const memoryInterval = 250 * time.Millisecond

// costs samples the resource usage of broker and client during the measured window, on its own goroutine.
type costs struct {
	pid   int  // of the broker, 0 for none
	local bool // the broker runs on this machine
	quit  context.CancelFunc
	done  sync.WaitGroup

	// Owned by the goroutine until it is done.
	from, to                reading
	compiler                process.Compiler
	disks                   process.Disks // with the broker's files
	rssSum, rssMax, samples int64
	err                     error
}

// reading is the usage up to one moment.
type reading struct {
	at          int64
	broker      process.Usage
	client      time.Duration
	all         process.MachineTime
	quotas      machine.Quotas // of this process
	others      process.All    // nil unless the broker is local
	read, wrote int64
}

func (o *commonOptions) checkBrokerPID() error {
	if _, err := process.Read(o.brokerPID); o.brokerPID > 0 && err != nil {
		return fmt.Errorf("--broker-pid: %w", err)
	}
	return nil
}

func startCosts(pid int, local bool, w load.Window) *costs {
	ctx, quit := context.WithCancel(context.Background())
	c := &costs{pid: pid, local: local || pid > 0, quit: quit}
	c.done.Go(func() { c.run(ctx, w) })
	return c
}

func (c *costs) run(ctx context.Context, w load.Window) {
	if pace.SleepUntil(ctx, w.From) != nil {
		return // ended before anything was measured
	}
	c.from.at = pace.Now()
	if c.pid > 0 {
		c.disks = process.DisksOf(c.pid)
	}
	c.readMachine(&c.from)
	c.sample(&c.from)
	for next, running := c.from.at, true; running; {
		next += int64(memoryInterval)
		err := pace.SleepUntil(ctx, min(next, w.End))
		c.to.at = pace.Now()
		c.sample(&c.to)
		running = err == nil && c.to.at < w.End
	}
	c.readMachine(&c.to)
}

// readMachine reads what is needed only at both ends of the window.
func (c *costs) readMachine(r *reading) {
	var err error
	r.read, r.wrote, err = c.disks.Transferred()
	r.quotas, c.err = machine.ReadQuotas(), cmp.Or(c.err, err)
	if c.local {
		r.others = process.ReadAll()
	}
}

func (c *costs) sample(r *reading) {
	var allErr, brokerErr error
	r.client = process.Self()
	r.all, allErr = process.Machine()
	if c.pid > 0 {
		r.broker, brokerErr = process.Read(c.pid)
		c.compiler.Observe(r.broker)
		c.rssSum, c.rssMax, c.samples = c.rssSum+r.broker.RSSBytes, max(c.rssMax, r.broker.RSSBytes), c.samples+1
	}
	if brokerErr != nil {
		brokerErr = fmt.Errorf("--broker-pid: %w", brokerErr)
	}
	c.err = cmp.Or(c.err, allErr, brokerErr)
}

// stop ends the sampling and stores the usage in the result. The usage of the broker and of other
// processes is reported only if the broker's process id is known.
func (c *costs) stop(r *report.Result) error {
	c.quit()
	c.done.Wait()
	elapsed := seconds(c.to.at - c.from.at)
	if elapsed <= 0 || c.err != nil {
		return c.err
	}
	cpu := (c.to.client - c.from.client).Seconds()
	r.Client = report.Cost{CPUSeconds: cpu, Cores: cpu / elapsed}
	stolen := c.to.all.Stolen - c.from.all.Stolen
	r.StolenPercent = 100 * stolen.Seconds() / elapsed / float64(runtime.NumCPU())
	used := c.to.all.Used - c.from.all.Used + stolen
	r.BusyPercent = min(100, 100*used.Seconds()/elapsed/float64(max(c.to.all.CPUs, 1)))
	if quota := c.to.quotas.Since(c.from.quotas); quota.Cores > 0 {
		r.CPUQuota = &quota
	}
	notClient := used.Seconds() - cpu
	others, known := c.to.others.Since(c.from.others)
	if known && c.from.others != nil && c.to.others != nil {
		exact := others.Seconds()
		r.WholeMachine, notClient = &report.Cost{CPUSeconds: exact, Cores: exact / elapsed}, exact+stolen.Seconds()
		r.WholeMachine.CompilerSeconds = c.compiler.Time.Seconds()
	}
	if c.pid == 0 {
		return nil
	}
	a, b := c.from.broker, c.to.broker
	rest := max(0, notClient-(b.CPU()-a.CPU()).Seconds()) / elapsed
	r.OtherCores = &rest
	r.Broker = &report.Cost{
		PID:        c.pid,
		CPUSeconds: (b.CPU() - a.CPU()).Seconds(), UserSeconds: (b.User - a.User).Seconds(), SystemSeconds: (b.System - a.System).Seconds(),
		CompilerSeconds: c.compiler.Time.Seconds(),
		Cores:           (b.CPU() - a.CPU()).Seconds() / elapsed,
		RSSBytes:        c.rssSum / c.samples, MaxRSSBytes: c.rssMax, PeakRSSBytes: b.PeakRSSBytes, Threads: b.Threads,
		WrittenBytes: c.to.wrote - c.from.wrote, ReadBytes: c.to.read - c.from.read,
	}
	return nil
}

// addFinalSync adds to the machine's cost, if that is known, what a broker has left unwritten. The warm-up's share is left out.
func addFinalSync(whole *report.Cost, w load.Window, sync func(), readAll func() process.All) error {
	if whole == nil {
		return nil
	}
	othersFrom := readAll()
	ownFrom := process.Self()
	sync() // the caller's thread does a part of the work
	ownTo := process.Self()
	others, known := readAll().Since(othersFrom)
	if !known {
		return errors.New("--final-sync: the CPU time of other processes is unknown")
	}
	whole.CPUSeconds += (others + ownTo - ownFrom).Seconds() * float64(w.End-w.From) / float64(w.End-w.Start)
	return nil
}
