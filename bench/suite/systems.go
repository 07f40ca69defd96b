package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kserver/bench/internal/launch"
	"kserver/cmd/kbench/scenario"
)

// Descriptions of the durability that an acknowledgement guarantees.
const (
	synced    = "on stable storage"
	pageCache = "in the page cache of one machine (lost on power failure)"
)

const (
	kafkaScript  = "kafka.sh"
	rabbitScript = "rabbitmq.sh"
)

// broker is a process to start. In its command, {binary} is replaced by the executable or its
// script, and {dir} and {port} by its directory and port.
type broker struct {
	script  string // of bench/peers; empty for our own programs
	binary  func(p *programs) string
	command string
	prepare string // command for a new directory, before the first start
	amqp    bool   // speaks AMQP instead of Kafka's protocol
	tls     bool   // accepts only TLS
	volume  bool   // keeps its data on an emulated cloud volume
	three   bool   // a cluster of three nodes, which needs no command
	delay   string // that a relay adds to the round trip between three nodes; empty for no relay
}

// setting returns the words that add a key=value to the command of kserver or Kafka.
func (b broker) setting(s string) string {
	if b.script == "" {
		return " --override " + s
	}
	return " " + s
}

// brokers are the processes by name. Several systems may share one.
var brokers = map[string]broker{
	"kserver":          {binary: kserverBinary, command: kserverCommand},
	"kserver-copy":     {binary: kserverBinary, command: kserverCommand + " --sendfile.enable false"},
	"kserver-cache":    {binary: kserverBinary, command: kserverCommand + writeCaching},
	"kserver-dirs":     {binary: kserverBinary, command: fourDirs},
	"dirs-cache":       {binary: kserverBinary, command: fourDirs + writeCaching},
	"floor":            {binary: kbenchBinary, command: "{binary} floor --listen 127.0.0.1:{port} --dir {dir}"},
	"floor-sync":       {binary: kbenchBinary, command: "{binary} floor --durable --listen 127.0.0.1:{port} --dir {dir}"},
	"floor-decompress": {binary: kbenchBinary, command: "{binary} floor --decompress --listen 127.0.0.1:{port} --dir {dir}"},
	"kserver-cleaner":  {binary: kserverBinary, command: kserverCommand + " --override " + quickCleaner},
	"kafka-cleaner":    {script: kafkaScript, command: "{binary} run {dir} {port} " + quickCleaner},
	"kafka":            {script: kafkaScript, command: "{binary} run {dir} {port}", prepare: "{binary} format {dir} {port}"},
	"kserver-tls":      {binary: kserverBinary, command: kserverCommand + launch.TLSSettings(" --override "), tls: true},
	"kafka-tls":        {script: kafkaScript, command: "{binary} run {dir} {port}" + launch.TLSSettings(" ") + launch.KafkaTLS, tls: true},
	"kserver-volume":   {binary: kserverBinary, command: kserverCommand, volume: true},
	"kafka-volume":     {script: kafkaScript, command: "{binary} run {dir} {port}", volume: true},
	"kserver-3":        {binary: kserverBinary, three: true},
	"kafka-3":          {script: kafkaScript, three: true},
	"kserver-3-0ms":    {binary: kserverBinary, three: true, delay: "0ms"},
	"kserver-3-2ms":    {binary: kserverBinary, three: true, delay: "2ms"},
	"kafka-3-2ms":      {script: kafkaScript, three: true, delay: "2ms"},
	"rabbitmq":         {script: rabbitScript, command: "{binary} run {dir} {port}", amqp: true},
}

// oldSuffix ends the names of the system and the broker that run the executable of --old.
const oldSuffix = "-old"

func brokerOf(name string) broker { return brokers[strings.TrimSuffix(name, oldSuffix)] }

func kserverBinary(p *programs) string { return p.kserver }
func kbenchBinary(p *programs) string  { return p.kbench }

// kserverCommand removes the files of a deleted topic before the next run, as the scripts of the peers do.
const kserverCommand = "{binary} --listeners PLAINTEXT://127.0.0.1:{port} --log.dirs {dir} --log.segment.delete.delay.ms 100"

// fourDirs starts kserver with four log directories on one disk.
var fourDirs = strings.Replace(kserverCommand, "{dir}", "{dir}/1,{dir}/2,{dir}/3,{dir}/4", 1)

// writeCaching makes kserver acknowledge from the page cache.
const writeCaching = " --override log.write.caching=true"

// quickCleaner makes a broker notice a log to compact at once, instead of within 15 s.
const quickCleaner = "log.cleaner.backoff.ms=20"

// quickRetention bounds the disk usage of scenarios with retention. The default is five minutes.
const quickRetention = "log.retention.check.interval.ms=1000"

// system is one side of a comparison.
type system struct {
	broker     string
	durability string
	settings   []string
	topic      []string // configuration of its topics, key=value
	queue      string   // kind of RabbitMQ's queues
	noVerify   bool
	prime      time.Duration // warm-up time; 0 uses the default
}

// jvmPrime is the warm-up time of a JVM, which is several times faster after JIT compilation.
const jvmPrime = 6 * time.Second

// tlsPrime is the warm-up time of a JVM with TLS, whose ciphers are fast only after JIT compilation.
const tlsPrime = 30 * time.Second

// clusterPrime is the warm-up time of three JVMs, whose compilers share the CPUs with the load.
const clusterPrime = 30 * time.Second

var kafkaSettings = []string{"one KRaft node, broker and controller", "heap 1 GiB, G1 with the flags of Kafka's start script"}

const tlsDescription = "TLS 1.3 with TLS_AES_128_GCM_SHA256"

const volumeDescription = "XFS on an emulated volume of 0.9 ms, 3,000 IOPS and 125 MiB/s"

const delayDescription = "replication through a relay that adds 2 ms to the round trip"

// threeSettings describes a cluster of three nodes on one machine and one disk.
var threeSettings = []string{"three nodes, broker and controller each", "replication factor 3, min.insync.replicas=2"}

var systems = map[string]system{
	"kserver":       {broker: "kserver", durability: synced, settings: []string{"defaults"}},
	"kserver-cache": {broker: "kserver-cache", durability: pageCache, settings: []string{"log.write.caching=true, like Kafka's default"}},
	"kserver-copy":  {broker: "kserver-copy", durability: synced, settings: []string{"sendfile.enable=false"}},
	"kafka":         {broker: "kafka", durability: pageCache, settings: kafkaSettings, prime: jvmPrime},
	"kafka-sync": {broker: "kafka", durability: synced, topic: []string{"flush.messages=1"},
		settings: append(append([]string(nil), kafkaSettings...), "topic flush.messages=1"), prime: jvmPrime},
	"kserver-volume": {broker: "kserver-volume", durability: synced, settings: []string{volumeDescription}},
	"kafka-volume":   {broker: "kafka-volume", durability: pageCache, settings: append(slices.Clone(kafkaSettings), volumeDescription), prime: jvmPrime},
	"kafka-volume-sync": {broker: "kafka-volume", durability: synced, topic: []string{"flush.messages=1"},
		settings: append(slices.Clone(kafkaSettings), "topic flush.messages=1", volumeDescription), prime: jvmPrime},
	"kserver-tls": {broker: "kserver-tls", durability: synced, settings: []string{tlsDescription}},
	"kafka-tls": {broker: "kafka-tls", durability: synced, topic: []string{"flush.messages=1"},
		settings: append(slices.Clone(kafkaSettings), "topic flush.messages=1", tlsDescription), prime: tlsPrime},
	"kafka-tls-cache": {broker: "kafka-tls", durability: pageCache,
		settings: append(slices.Clone(kafkaSettings), tlsDescription), prime: tlsPrime},
	"kserver-dirs": {broker: "kserver-dirs", durability: synced, settings: []string{"four log directories"}},
	"kserver-dirs-cache": {broker: "dirs-cache", durability: pageCache,
		settings: []string{"four log directories", "log.write.caching=true"}},
	"kserver-header": {broker: "kserver-cache", durability: pageCache, topic: []string{"compressed.batch.validation=header"},
		settings: []string{"log.write.caching=true, like Kafka's default", "topic compressed.batch.validation=header"}},
	"kserver-cleaner": {broker: "kserver-cleaner", durability: synced, settings: []string{quickCleaner}},
	"kafka-cleaner":   {broker: "kafka-cleaner", durability: pageCache, settings: append(slices.Clone(kafkaSettings), quickCleaner)},
	"floor-decompress": {broker: "floor-decompress", durability: "in the page cache (minimal baseline server)",
		settings: []string{"kbench floor --decompress"}},
	"kserver-3": {broker: "kserver-3", durability: synced + " of every in-sync replica", settings: threeSettings},
	"kafka-3": {broker: "kafka-3", durability: "in the page cache of every in-sync replica",
		settings: append(slices.Clone(threeSettings), kafkaSettings[1:]...), prime: clusterPrime},
	"kafka-3-sync": {broker: "kafka-3", durability: synced + " of every in-sync replica", topic: []string{"flush.messages=1"},
		settings: append(slices.Clone(threeSettings), append([]string{"topic flush.messages=1"}, kafkaSettings[1:]...)...), prime: clusterPrime},
	"kserver-3-0ms": {broker: "kserver-3-0ms", durability: synced + " of every in-sync replica",
		settings: append(slices.Clone(threeSettings), "replication through a relay without delay")},
	"kserver-3-2ms": {broker: "kserver-3-2ms", durability: synced + " of every in-sync replica",
		settings: append(slices.Clone(threeSettings), delayDescription)},
	"kafka-3-2ms": {broker: "kafka-3-2ms", durability: "in the page cache of every in-sync replica",
		settings: append(slices.Clone(threeSettings), delayDescription, kafkaSettings[1]), prime: clusterPrime},
	"floor":      {broker: "floor", durability: "in the page cache (minimal baseline server)", settings: []string{"kbench floor"}},
	"floor-sync": {broker: "floor-sync", durability: synced + " (minimal baseline server)", settings: []string{"kbench floor --durable"}},
	"rabbitmq-classic": {broker: "rabbitmq", queue: "classic", noVerify: true, durability: "persistent message in a durable classic queue, confirmed",
		settings: []string{"classic queues, version 1, lazy off"}},
	"rabbitmq-quorum": {broker: "rabbitmq", queue: "quorum", noVerify: true, durability: "in the synced log of a quorum queue with one member, confirmed",
		settings: []string{"quorum queues"}},
	"rabbitmq-stream": {broker: "rabbitmq", queue: "stream", noVerify: true, durability: "in the page cache: streams do not sync, confirmed",
		settings: []string{"streams, stream client"}},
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

// systemsOf returns the names of the systems that take part in a scenario.
func (o *options) systemsOf(s *scenario.Scenario) []string {
	names := slices.DeleteFunc(slices.Clone(s.Systems), func(name string) bool { return !o.takesPart(name) })
	if o.old != "" && len(names) > 0 && strings.HasPrefix(names[0], "kserver") {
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
	Prime      time.Duration       `json:"prime_ns,omitempty"`
	NoVerify   bool                `json:"no_verify,omitempty"`
	Programs   map[string][]string `json:"programs,omitempty"`
}

// startCommand is the command of scenarios that measure startup. They get a program instead of a
// running broker.
const startCommand = "start"

// writeSystems starts the brokers of a scenario and writes the descriptions of its systems for
// kbench compare.
func (o *options) writeSystems(ctx context.Context, s *scenario.Scenario, running *runningBrokers, file string) error {
	var list []entry
	for _, name := range o.systemsOf(s) {
		sys, err := systemOf(name)
		if err != nil {
			return err
		}
		version, err := o.versionOf(ctx, running.programs, sys.broker)
		if err != nil {
			return err
		}
		if o.quick {
			sys.prime = 0
		} else if brokerOf(sys.broker).script == kafkaScript {
			sys.prime = cmp.Or(o.jvmPrime, sys.prime)
		}
		sys.settings = slices.Concat(sys.settings, running.settings)
		e := entry{Name: name, Durability: sys.durability, Version: version, Settings: sys.settings, Prime: sys.prime, NoVerify: sys.noVerify, Dir: running.dir}
		if s.Runs[0].Command.Name() == startCommand {
			e.Programs = map[string][]string{startCommand: running.programs.startProgram(sys.broker, running.dir)}
		} else if err := e.place(ctx, &sys, running); err != nil {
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
func (e *entry) place(ctx context.Context, sys *system, running *runningBrokers) error {
	b, err := running.get(ctx, sys.broker)
	if err != nil {
		return err
	}
	e.PID, e.Dir = b.process.PID(), b.Dir
	for _, c := range sys.topic {
		e.Args = append(e.Args, "--topic-config", c)
	}
	if brokerOf(sys.broker).tls {
		e.Args = append(e.Args, "--command-config", filepath.Join(b.Dir, launch.ClientFile))
	}
	if sys.queue == "" {
		e.Address = b.Addr()
		e.Programs = map[string][]string{"java-produce": {
			filepath.Join(running.programs.peers, "java-produce.sh"), running.programs.kbench, e.Address, fmt.Sprint(e.PID),
		}}
		return nil
	}
	e.Programs = map[string][]string{"produce": {
		running.programs.rabbitload, "--kind", sys.queue, "--port", fmt.Sprint(b.Port), "--broker-pid", fmt.Sprint(e.PID),
		"--warm-up", "{warm-up}", "--duration", "{duration}",
	}}
	return nil
}

// startProgram returns the program that measures the start of a broker.
func (p *programs) startProgram(name, dir string) []string {
	b := brokerOf(name)
	words := []string{p.start, "--binary", p.binary(name), "--cmd", b.command, "--dir", dir, "--runs", "1", "--restarts=false",
		"--settle", "2s", "--idle", "4s"}
	if b.prepare != "" {
		words = append(words, "--prepare", b.prepare)
	}
	return words
}

// binary is the executable of a broker, or its script.
func (p *programs) binary(name string) string {
	if strings.HasSuffix(name, oldSuffix) {
		return p.old
	}
	if b := brokers[name]; b.script == "" {
		return b.binary(p)
	}
	return filepath.Join(p.peers, brokers[name].script)
}

// versionOf returns the version that a broker's executable or script reports. For a local build, it
// adds the commit.
func (o *options) versionOf(ctx context.Context, p *programs, name string) (string, error) {
	word := "version"
	if p.binary(name) == p.kbench {
		word = "--version"
	}
	out, err := exec.CommandContext(ctx, p.binary(name), word).Output()
	if err != nil {
		return "", fmt.Errorf("version of %s: %w", name, err)
	}
	version, _, _ := strings.Cut(string(out), "\n")
	if brokerOf(name).script == "" && o.kserver == "" && p.binary(name) != p.old {
		// Without git or a repository there is no commit to name.
		if out, err := exec.CommandContext(ctx, "git", "-C", o.root, "rev-parse", "--short", "HEAD").Output(); err == nil {
			version += ", commit " + strings.TrimSpace(string(out))
		}
	}
	return version, nil
}

// spec returns how to start a broker, with additional settings of the form key=value.
func (p *programs) spec(name string, settings ...string) launch.Spec {
	b := brokerOf(name)
	command := b.command
	if b.three {
		command = launch.NodeCommand(b.script == kafkaScript, 3, "group.initial.rebalance.delay.ms=0", "log.segment.delete.delay.ms=100")
	}
	for _, s := range settings {
		command += b.setting(s)
	}
	if strings.HasSuffix(name, oldSuffix) { // earlier releases have only Kafka's key
		command = strings.Replace(command, writeCaching, fmt.Sprint(" --override log.flush.interval.messages=", int64(math.MaxInt64)), 1)
	}
	return launch.Spec{Command: command, Binary: p.binary(name), Backend: "auto"}
}
