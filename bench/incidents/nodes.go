package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/bench/internal/launch"
	"kserver/bench/internal/network"
	"kserver/cmd/kbench/wire"
	"kserver/internal/testkit"
)

const brokers = 3

// kafkaEnv turns the JVM's optimizing compiler off: at these rates it would use more CPU than it saves.
const kafkaEnv = "env HEAP=512m JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 "

// kafkaDefaults restores the defaults that kafka.sh changes.
const kafkaDefaults = " group.initial.rebalance.delay.ms=3000 log.segment.delete.delay.ms=60000 log.initial.task.delay.ms=30000"

type node struct {
	*launch.Spec
	process    *launch.Process // nil while the node is down
	expectExit context.CancelFunc
}

func (n *node) data() string { return filepath.Join(n.Dir, "data") }

// configure gives both systems the same settings. A place after those of the brokers is a dedicated controller.
func (r *run) configure(places []*launch.Spec) {
	for _, p := range places {
		roles, listeners := testkit.Combined, launch.ForClients+","+launch.ForControllers
		if len(places) > brokers {
			roles, listeners, p.Voters = testkit.Broker, launch.ForClients, places[brokers].Voter()
		}
		if p.Node > brokers {
			roles, listeners = testkit.Controller, launch.ForControllers
		}
		command := launch.NodeCommand(r.System == kafka, brokers,
			"process.roles="+roles, "listeners="+listeners, "advertised.listeners="+listeners)
		if r.System == kafka {
			p.Binary, command = "bench/peers/kafka.sh", kafkaEnv+command+kafkaDefaults
		}
		p.Dir, p.Command = filepath.Dir(p.Dir), network.Enter+command
		r.nodes = append(r.nodes, &node{Spec: p})
	}
}

// followers returns the brokers other than r.leader.
func (r *run) followers() []*node {
	return []*node{r.nodes[r.leader.Node%brokers], r.nodes[(r.leader.Node+1)%brokers]}
}

// start starts those of the nodes that are down, and waits until the brokers among them respond.
func (r *run) start(nodes ...*node) {
	for _, n := range nodes {
		if n.process != nil || r.failed() {
			continue
		}
		var err error
		if n.process, err = n.Start(); err != nil {
			r.cancel(err)
		} else {
			var needed context.Context
			needed, n.expectExit = context.WithCancel(r.ctx)
			go r.watch(needed, fmt.Sprint("node ", n.Node), n.process.Process)
		}
	}
	for _, n := range nodes {
		if n.Node <= brokers {
			r.await(fmt.Sprint("start node ", n.Node), func() error {
				_, err := ask[*kmsg.MetadataResponse](r.ctx, n, kmsg.NewPtrMetadataRequest())
				return err
			})
		}
	}
}

// watch fails the run if a process exits while it is needed.
func (r *run) watch(needed context.Context, name string, p *testkit.Process) {
	if <-p.Exited(); needed.Err() == nil {
		r.cancel(fmt.Errorf("%s exited: %v", name, p.Err()))
	}
}

// shutDown stops the nodes cleanly, one after the other.
func (r *run) shutDown(nodes ...*node) {
	for _, n := range nodes {
		if !r.failed() {
			n.expectExit()
			r.ok(n.process.Terminate(stepTimeout))
			n.process = nil
		}
	}
}

// kill kills the nodes at the same time, also if the run has failed.
func (r *run) kill(nodes ...*node) {
	for _, n := range nodes {
		if n.process != nil {
			n.expectExit()
			r.ok(n.process.Signal(syscall.SIGKILL))
			defer n.process.Wait()
			n.process = nil
		}
	}
	r.ledger.fault(time.Now())
}

// paused calls f while a node is stopped by SIGSTOP.
func (r *run) paused(n *node, f func()) {
	if !r.failed() && r.ok(n.process.Signal(syscall.SIGSTOP)) {
		r.ledger.fault(time.Now())
		f()
		r.ok(n.process.Signal(syscall.SIGCONT))
	}
}

// tearTails appends the first half of a batch to a node's steady partitions, as a power failure during a write does.
func (n *node) tearTails() error {
	batch, err := wire.EncodeValues([][]byte{make([]byte, 200)}, wire.CodecNone, time.Now().UnixMilli())
	if err != nil {
		return err
	}
	for p := range steadyPartitions {
		segments, err := filepath.Glob(filepath.Join(n.data(), fmt.Sprint(topic, "-", p), "*.log"))
		if err != nil || len(segments) == 0 {
			return errors.Join(err, fmt.Errorf("node %d has no segment of partition %d", n.Node, p))
		}
		f, err := os.OpenFile(segments[len(segments)-1], os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return err
		}
		_, err = f.Write(batch.Bytes()[:len(batch.Bytes())/2])
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}
