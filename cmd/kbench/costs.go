package main

import (
	"errors"
	"fmt"
	"time"

	"kserver/cmd/kbench/internal/load"
	"kserver/cmd/kbench/internal/pace"
	"kserver/cmd/kbench/internal/report"
	"kserver/cmd/kbench/process"
	"kserver/internal/machine"
)

// memoryInterval is the time between two samples of the broker's memory.
const memoryInterval = 250 * time.Millisecond

// costs samples the resource usage of broker and client during the measured window, on its own
// goroutine.
type costs struct {
	pid   int  // of the broker, 0 for none
	local bool // the broker runs on this machine
	w     load.Window
	quit  chan struct{}
	done  chan struct{}

	// Owned by the goroutine until done is closed.
	from, to             int64
	brokerFrom, brokerTo process.Usage
	clientFrom, clientTo time.Duration
	allFrom, allTo       process.MachineTime
	quotasFrom, quotasTo machine.Quotas // of this process
	othersFrom, othersTo process.All    // nil unless the broker is local
	compiler             process.Compiler
	disks                process.Disks // with the broker's files
	readFrom, readTo     int64
	wroteFrom, wroteTo   int64
	rssSum, rssMax       int64
	samples              int64
	err                  error
}

func (o *commonOptions) checkBrokerPID() error {
	if _, err := process.Read(o.brokerPID); o.brokerPID > 0 && err != nil {
		return fmt.Errorf("--broker-pid: %w", err)
	}
	return nil
}

func startCosts(pid int, local bool, w load.Window) *costs {
	c := &costs{pid: pid, local: local || pid > 0, w: w, quit: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.run()
	}()
	return c
}

func (c *costs) run() {
	if !c.wait(c.w.From) {
		return // ended before anything was measured
	}
	c.from = pace.Now()
	if c.pid > 0 {
		c.disks = process.DisksOf(c.pid)
	}
	c.readFrom, c.wroteFrom = c.transferred()
	c.quotasFrom, c.othersFrom = machine.ReadQuotas(), c.others()
	c.brokerFrom, c.clientFrom, c.allFrom = c.sample()
	for next := c.from; ; {
		next += int64(memoryInterval)
		running := c.wait(min(next, c.w.End))
		c.to = pace.Now()
		c.brokerTo, c.clientTo, c.allTo = c.sample()
		if !running || c.to >= c.w.End {
			c.readTo, c.wroteTo = c.transferred()
			c.quotasTo, c.othersTo = machine.ReadQuotas(), c.others()
			return
		}
	}
}

// wait waits until t, and returns false if the run ends first.
func (c *costs) wait(t int64) bool {
	timer := time.NewTimer(time.Duration(t - pace.Now()))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-c.quit:
		return false
	}
}

func (c *costs) others() process.All {
	if !c.local {
		return nil
	}
	return process.ReadAll()
}

// transferred returns what the disks with the broker's files have read and written.
func (c *costs) transferred() (read, written int64) {
	read, written, err := c.disks.Transferred()
	if c.err == nil {
		c.err = err
	}
	return read, written
}

func (c *costs) sample() (broker process.Usage, client time.Duration, all process.MachineTime) {
	client, err := process.Self()
	all, allErr := process.Machine()
	err = errors.Join(err, allErr)
	if c.pid > 0 {
		var brokerErr error
		if broker, brokerErr = process.Read(c.pid); brokerErr != nil {
			err = errors.Join(err, fmt.Errorf("--broker-pid: %w", brokerErr))
		}
		c.compiler.Observe(broker)
		c.rssSum += broker.RSSBytes
		c.rssMax = max(c.rssMax, broker.RSSBytes)
		c.samples++
	}
	if c.err == nil {
		c.err = err
	}
	return broker, client, all
}

// stop ends the sampling and stores the usage in the result. The usage of the broker and of other
// processes is reported only if the broker's process id is known.
func (c *costs) stop(r *report.Result) error {
	close(c.quit)
	<-c.done
	elapsed := seconds(c.to - c.from)
	if elapsed <= 0 || c.err != nil {
		return c.err
	}
	cpu := (c.clientTo - c.clientFrom).Seconds()
	r.Client = report.Cost{CPUSeconds: cpu, Cores: cpu / elapsed}
	stolen := c.allTo.Stolen - c.allFrom.Stolen
	r.StolenPercent = process.StolenPercent(stolen, time.Duration(c.to-c.from))
	used := c.allTo.Used - c.allFrom.Used + stolen
	r.BusyPercent = min(100, 100*used.Seconds()/elapsed/float64(max(c.allTo.CPUs, 1)))
	if quota := c.quotasTo.Since(c.quotasFrom); quota.Cores > 0 {
		r.CPUQuota = &quota
	}
	notClient := used.Seconds() - cpu
	others, known := c.othersTo.Since(c.othersFrom)
	if known && c.othersFrom != nil && c.othersTo != nil {
		exact := others.Seconds()
		r.WholeMachine, notClient = &report.Cost{CPUSeconds: exact, Cores: exact / elapsed}, exact+stolen.Seconds()
		r.WholeMachine.CompilerSeconds = c.compiler.Time.Seconds()
	}
	if c.pid == 0 {
		return nil
	}
	a, b := c.brokerFrom, c.brokerTo
	rest := max(0, notClient-(b.CPU()-a.CPU()).Seconds()) / elapsed
	r.OtherCores = &rest
	r.Broker = &report.Cost{
		PID:        c.pid,
		CPUSeconds: (b.CPU() - a.CPU()).Seconds(), UserSeconds: (b.User - a.User).Seconds(), SystemSeconds: (b.System - a.System).Seconds(),
		CompilerSeconds: c.compiler.Time.Seconds(),
		Cores:           (b.CPU() - a.CPU()).Seconds() / elapsed,
		RSSBytes:        c.rssSum / c.samples, MaxRSSBytes: c.rssMax, PeakRSSBytes: b.PeakRSSBytes, Threads: b.Threads,
		WrittenBytes: c.wroteTo - c.wroteFrom, ReadBytes: c.readTo - c.readFrom,
	}
	return nil
}

// addFinalSync adds to the machine's cost, if that is known, what a broker has left unwritten. The warm-up's share is left out.
func addFinalSync(whole *report.Cost, w load.Window, sync func(), readAll func() process.All) error {
	if whole == nil {
		return nil
	}
	othersFrom := readAll()
	ownFrom, errFrom := process.Self()
	sync() // the caller's thread does a part of the work
	ownTo, errTo := process.Self()
	others, known := readAll().Since(othersFrom)
	if !known {
		return errors.New("--final-sync: the CPU time of other processes is unknown")
	}
	whole.CPUSeconds += (others + ownTo - ownFrom).Seconds() * float64(w.End-w.From) / float64(w.End-w.Start)
	return errors.Join(errFrom, errTo)
}
