package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"kserver/bench/internal/launch"
	"kserver/cmd/kbench/scenario"
)

// broker is a process to start, or three of them.
type broker struct {
	kafka   bool          // Apache Kafka instead of kserver
	caching bool          // kserver acknowledges from the page cache
	volume  bool          // keeps its data on an emulated cloud volume
	three   bool          // a cluster of three nodes
	warmUp  time.Duration // of a new JVM, before its first scenario
}

// brokers are the processes by name. Several systems may share one.
var brokers = map[string]broker{
	"kafka":           {kafka: true, warmUp: 50 * time.Second},
	"kserver-cache":   {caching: true},
	"kserver":         {},
	"kafka-volume":    {kafka: true, volume: true, warmUp: 30 * time.Second},
	"kserver-volume":  {volume: true},
	"kafka-3":         {kafka: true, three: true, warmUp: 100 * time.Second}, // three compilers share the CPUs
	"kserver-cache-3": {caching: true, three: true},
	"kserver-3":       {three: true},
}

// oldSuffix ends the names of the system and the broker that run the executable of --old.
const oldSuffix = "-old"

func brokerOf(name string) broker { return brokers[strings.TrimSuffix(name, oldSuffix)] }

// In a command, {binary} is replaced by the executable or its script, and {dir} and {port} by its directory and port.
// Both brokers remove the files of a deleted topic before the next run.
const (
	kserverCommand = "{binary} --listeners PLAINTEXT://127.0.0.1:{port} --log.dirs {dir} --log.segment.delete.delay.ms 100"
	kafkaCommand   = "{binary} run {dir} {port}"
	kafkaFormat    = "{binary} format {dir} {port}"
)

// shareHeartbeat lets a share group form within a second on a single node of either broker. With the default, that takes ten.
var shareHeartbeat = []string{"group.share.heartbeat.interval.ms=500", "group.share.min.heartbeat.interval.ms=500"}

// One warm Kafka is switched between these settings. They apply to all its topics, also the internal ones.
const (
	kafkaSynced   = "log.flush.interval.messages=1"
	kafkaUnsynced = "log.flush.interval.messages=9223372036854775807" // its default
)

// writeCaching makes kserver acknowledge from the page cache.
const writeCaching = "log.write.caching=true"

// system is one side of a comparison.
type system struct {
	broker     string
	durability string
	topic      string // configuration of its topics, key=value; empty for the defaults
	flush      string // Kafka only: kafkaSynced or kafkaUnsynced
}

// Where a record is when it is acknowledged.
const (
	synced      = "on stable storage"
	pageCache   = "in the page cache"
	allReplicas = " of every in-sync replica"
)

var systems = map[string]system{
	"kafka":             {broker: "kafka", durability: pageCache, flush: kafkaUnsynced},
	"kafka-sync":        {broker: "kafka", durability: synced, flush: kafkaSynced},
	"kserver-cache":     {broker: "kserver-cache", durability: pageCache},
	"kserver":           {broker: "kserver", durability: synced},
	"kafka-3":           {broker: "kafka-3", durability: pageCache + allReplicas, flush: kafkaUnsynced},
	"kafka-sync-3":      {broker: "kafka-3", durability: synced + allReplicas, flush: kafkaSynced},
	"kserver-cache-3":   {broker: "kserver-cache-3", durability: pageCache + allReplicas},
	"kserver-3":         {broker: "kserver-3", durability: synced + allReplicas},
	"kafka-volume":      {broker: "kafka-volume", durability: pageCache, flush: kafkaUnsynced},
	"kafka-sync-volume": {broker: "kafka-volume", durability: synced, flush: kafkaSynced},
	"kserver-volume":    {broker: "kserver-volume", durability: synced},
	// A third volume would not fit in memory.
	"kserver-cache-volume": {broker: "kserver-volume", durability: pageCache, topic: "write.caching=true"},
}

// settings describes how a system differs from a single node with the defaults.
func (s system) settings() (all []string) {
	b := brokerOf(s.broker)
	add := func(applies bool, text string) {
		if applies {
			all = append(all, text)
		}
	}
	add(b.kafka, "heap 1 GiB, G1 with the flags of Kafka's start script")
	add(b.caching, writeCaching)
	add(s.flush == kafkaSynced, kafkaSynced)
	add(s.topic != "", "topic "+s.topic)
	add(b.volume, "XFS on an emulated volume of 0.9 ms, 3,000 IOPS and 125 MiB/s")
	add(b.three, "three nodes, broker and controller each; replication factor 3, min.insync.replicas=2")
	return all
}

func systemOf(name string) (system, error) {
	base, old := strings.CutSuffix(name, oldSuffix)
	s, ok := systems[base]
	if !ok {
		return s, fmt.Errorf("unknown system %s", name)
	}
	if old {
		s.broker += oldSuffix
	}
	return s, nil
}

// systemsOf returns the names of the systems that take part in a scenario. kbench compares the first with each of the others. That
// is Kafka, or with --old the build that is compared with the old one. Without --old, synced Kafka is compared with those after it too.
func (o *options) systemsOf(s *scenario.Scenario) []string {
	names := slices.DeleteFunc(slices.Clone(s.Systems), func(name string) bool { return !o.takesPart(name) })
	if o.old != "" && len(names) > 0 && strings.HasPrefix(names[len(names)-1], "kserver") {
		slices.Reverse(names)
		names = slices.Insert(names, 1, names[0]+oldSuffix)
	}
	return names
}

// entry is the description of a system that kbench compare reads.
type entry struct {
	Name       string              `json:"name"`
	Durability string              `json:"durability"`
	Version    string              `json:"version"`
	Settings   []string            `json:"settings"`
	Address    string              `json:"address,omitempty"`
	PID        int                 `json:"pid,omitempty"`
	Dir        string              `json:"dir"`
	Args       []string            `json:"args,omitempty"`
	Baseline   bool                `json:"baseline,omitempty"`
	Before     []string            `json:"before,omitempty"`
	NoPasses   bool                `json:"no_passes,omitempty"`
	Programs   map[string][]string `json:"programs,omitempty"`
}

// startCommand is the command of scenarios that measure startup. They get a program instead of a
// running broker.
const startCommand = "start"

func measuresStart(s *scenario.Scenario) bool { return s.Runs[0].Command.Name() == startCommand }

// writeSystems starts the brokers of a scenario and writes the descriptions of its systems for
// kbench compare.
func (o *options) writeSystems(ctx context.Context, s *scenario.Scenario, running *runningBrokers, file string) error {
	var list []entry
	for _, name := range o.systemsOf(s) {
		sys, err := systemOf(name)
		if err != nil {
			return err
		}
		e := entry{Name: name, Durability: sys.durability, Settings: sys.settings(), Dir: running.dir}
		warmedUp := slices.ContainsFunc(list, func(earlier entry) bool { return systems[earlier.Name].broker == sys.broker })
		e.NoPasses = o.cold || !brokerOf(sys.broker).kafka || warmedUp
		e.Baseline = sys.flush == kafkaSynced && o.old == ""
		if e.Version, err = o.versionOf(ctx, running.programs, sys.broker); err != nil {
			return err
		}
		if measuresStart(s) {
			e.Programs = map[string][]string{startCommand: running.programs.startProgram(sys.broker, running.dir)}
		} else if err := e.place(ctx, sys, running); err != nil {
			return err
		}
		list = append(list, e)
	}
	if len(list) == 0 {
		return fmt.Errorf("--systems matches no system of the scenario")
	}
	b, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, b, 0o644)
}

// place fills in the system's address, and starts its broker if necessary.
func (e *entry) place(ctx context.Context, sys system, running *runningBrokers) error {
	b, err := running.get(ctx, sys.broker)
	if err != nil {
		return err
	}
	e.Address, e.PID, e.Dir = b.Addr(), b.process.PID(), b.Dir
	if sys.topic != "" {
		e.Args = append(e.Args, "--topic-config", sys.topic)
	}
	if sys.flush == "" {
		return nil
	}
	e.Before = running.programs.configure(b, sys.flush)
	return execute(ctx, running.programs.configure(b, kafkaUnsynced)) // the setup is not measured, and syncs would only slow it
}

// configure returns the command that changes a setting of all nodes of a running broker. The nodes apply it before they learn of any
// later topic, because both are records of the metadata log.
func (p *programs) configure(b *runningBroker, setting string) []string {
	return []string{p.kserver, "config", "set", "broker", "default", setting, "--bootstrap-server", b.Addr()}
}

// startProgram returns the program that measures the start of a broker.
func (p *programs) startProgram(name, dir string) []string {
	spec := p.spec(name)
	words := []string{p.start, "--binary", spec.Binary, "--cmd", spec.Command, "--dir", dir, "--runs", "1", "--restarts=false"}
	if brokerOf(name).kafka {
		words = append(words, "--prepare", kafkaFormat)
	}
	return words
}

// binary is the executable of a broker, or its script.
func (p *programs) binary(name string) string {
	switch {
	case strings.HasSuffix(name, oldSuffix):
		return p.old
	case brokers[name].kafka:
		return p.kafka
	}
	return p.kserver
}

// versionOf returns the version that a broker's executable or script reports. For a local build, it
// adds the commit.
func (o *options) versionOf(ctx context.Context, p *programs, name string) (string, error) {
	out, err := exec.CommandContext(ctx, p.binary(name), "version").Output()
	if err != nil {
		return "", fmt.Errorf("version of %s: %w", name, err)
	}
	version, _, _ := strings.Cut(string(out), "\n")
	if o.kserver == "" && p.binary(name) == p.kserver {
		// Without git or a repository there is no commit to name.
		if out, err := exec.CommandContext(ctx, "git", "-C", o.root, "rev-parse", "--short", "HEAD").Output(); err == nil {
			version += ", commit " + strings.TrimSpace(string(out))
		}
	}
	return version, nil
}

// spec returns how to start a broker.
func (p *programs) spec(name string) launch.Spec {
	b, command := brokerOf(name), kserverCommand
	switch {
	case b.three:
		command = launch.NodeCommand(b.kafka, 3, "group.initial.rebalance.delay.ms=0", "log.segment.delete.delay.ms=100")
	case b.kafka:
		command = kafkaCommand + " " + strings.Join(shareHeartbeat, " ")
	default:
		command += " --override " + strings.Join(shareHeartbeat, " --override ")
	}
	if b.caching {
		command += " --override " + writeCaching
	}
	return launch.Spec{Command: command, Binary: p.binary(name), Backend: "auto"}
}
