package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/network"
	"kserver/bench/internal/program"
)

const (
	// stepTimeout limits the wait for a node to start or stop, for replicas to be in sync, and for the read-back.
	stepTimeout = 2 * time.Minute
	// resumeTimeout is how long the clients have to resume after an incident.
	resumeTimeout = time.Minute
	// calmTime is the time of undisturbed traffic before and after a fault.
	calmTime     = 3 * time.Second
	pollInterval = 200 * time.Millisecond
)

// run is one incident on one cluster. The first step that fails cancels ctx with its error, and the later steps then do nothing.
// An incident is therefore a plain list of steps.
type run struct {
	runID
	ctx    context.Context
	cancel context.CancelCauseFunc
	dir    string
	nodes  []*node // the brokers, then a dedicated controller if there is one
	roles  []role
	ledger *ledger
	began  time.Time // of the measured period
	result result

	senders     []sender // in the order of clientNames
	traffic     context.Context
	stopTraffic context.CancelFunc

	controller *node // the active controller when the incident begins
	leader     *node // a broker that is not the active controller
}

// runInside performs one run in the namespaces that runIsolated has created, and saves the result.
func runInside(ctx context.Context, o *options, in incident) error {
	r := &run{runID: runID{in.name, o.systems[0], o.tuned}, roles: in.roles(), ledger: newLedger()}
	log.SetPrefix(r.name() + ": ")
	log.SetFlags(log.Ltime | log.Lmsgprefix)
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	r.traffic, r.stopTraffic = context.WithCancel(r.ctx)
	nodes := brokers
	if in.dedicated {
		nodes++
	}
	o.Host, o.Port = network.Host, network.BrokerPort
	return o.InCluster("incidents-"+r.name(), nodes, func(places []*launch.Spec) error {
		r.configure(places)
		r.dir = filepath.Dir(r.nodes[0].Dir)
		r.setUp(o.results)
		r.measure(in)
		err := context.Cause(r.ctx)
		if err != nil {
			r.result.Error = err.Error()
		} else if r.System == kserver {
			err = r.result.check(in)
		}
		r.kill(r.nodes...)
		log.Print("done")
		return errors.Join(err, r.result.save(o.results, r.runID))
	})
}

// setUp starts the cluster and the clients. That takes more CPU than the rest of a run, so the runs take turns by locking a directory.
func (r *run) setUp(lockDir string) {
	lock, err := os.Open(lockDir)
	if !r.ok(err) {
		return
	}
	defer lock.Close()
	r.ok(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	r.ok(network.Create(r.ctx, len(r.nodes)))
	r.start(r.nodes...)
	r.createTopic(topic, partitions)
	r.startClients()
	r.settle()
	r.chooseNodes()
}

// measure runs the incident and fills in the result.
func (r *run) measure(in incident) {
	if r.failed() {
		return
	}
	log.Printf("begins; the leader is node %d, the active controller node %d", r.leader.Node, r.controller.Node)
	r.began = time.Now()
	in.steps(r)
	r.sleep(calmTime)
	measured := period{begin: r.began, calm: time.Now()}
	stalled := r.poll(in.resumeTimeout(), func() error { return r.ledger.flowing(r.roles, measured.calm) })
	measured.end = time.Now()
	r.stopTraffic()
	r.heal()
	if r.failed() {
		return
	}
	if stalled != nil {
		r.start(r.nodes...) // the records may be readable only with all nodes
	}
	kept := r.readBack()
	if kept != nil {
		r.result.Lost = r.ledger.losses(kept)
	}
	r.result.Stopped = map[role]map[string]stop{}
	for _, role := range r.roles {
		r.result.Stopped[role] = map[string]stop{}
		for _, client := range clientNames {
			r.result.Stopped[role][client] = r.ledger.stopped(client, role, measured, kept)
		}
	}
}

// settle waits until all replicas are in sync, the preferred replicas lead, and all clients make progress.
func (r *run) settle() {
	r.awaitInSync(topic)
	r.electPreferred()
	r.awaitClients()
	r.sleep(calmTime)
}

func (r *run) awaitClients() {
	now := time.Now()
	r.await("wait for the clients", func() error { return r.ledger.flowing(r.roles, now) })
}

// ok fails the run if there is an error, and reports whether the run continues.
func (r *run) ok(err error) bool {
	if err != nil {
		r.cancel(err)
	}
	return !r.failed()
}

func (r *run) failed() bool { return r.ctx.Err() != nil }

func (r *run) sleep(d time.Duration) { r.ok(program.Sleep(r.ctx, d)) }

// await fails the run unless try succeeds within stepTimeout.
func (r *run) await(what string, try func() error) {
	if err := r.poll(stepTimeout, try); err != nil {
		r.cancel(fmt.Errorf("%s: %w", what, err))
	}
}

// poll calls try until it succeeds. After the timeout, it returns the last error.
func (r *run) poll(timeout time.Duration, try func() error) error {
	for began := time.Now(); !r.failed(); r.sleep(pollInterval) {
		if err := try(); err == nil || time.Since(began) > timeout {
			return err
		}
	}
	return r.ctx.Err()
}
