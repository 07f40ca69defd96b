// Package openmessaging translates the workload files of the OpenMessaging benchmark into flags of kbench.
//
// The fields and their defaults are those of the benchmark's class Workload. A field whose value kbench
// cannot reproduce is named in Workload.NotHonoured, and so is an unknown one.
package openmessaging

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"kserver/cmd/kbench/integrity"
)

// maxFileBytes bounds a file. Real ones have a few hundred bytes.
const maxFileBytes = 1 << 20

// distinctKeys is the number of keys that both key distributors of the benchmark have.
const distinctKeys = 10_000

// maximumRate is the producerRate by which the benchmark's files say "as fast as possible". A higher one means the same.
const maximumRate = 10_000_000

// fields are the contents of a file.
type fields struct {
	Name                      string  `yaml:"name"`
	Topics                    whole   `yaml:"topics"`
	PartitionsPerTopic        whole   `yaml:"partitionsPerTopic"`
	KeyDistributor            string  `yaml:"keyDistributor"`
	MessageSize               whole   `yaml:"messageSize"`
	UseRandomizedPayloads     bool    `yaml:"useRandomizedPayloads"`
	RandomBytesRatio          float64 `yaml:"randomBytesRatio"`
	RandomizedPayloadPoolSize whole   `yaml:"randomizedPayloadPoolSize"`
	PayloadFile               string  `yaml:"payloadFile"`
	SubscriptionsPerTopic     whole   `yaml:"subscriptionsPerTopic"`
	ProducersPerTopic         whole   `yaml:"producersPerTopic"`
	ConsumerPerSubscription   whole   `yaml:"consumerPerSubscription"`
	ProducerRate              whole   `yaml:"producerRate"`
	ConsumerBacklogSizeGB     whole   `yaml:"consumerBacklogSizeGB"`
	BacklogDrainRatio         float64 `yaml:"backlogDrainRatio"`
	TestDurationMinutes       whole   `yaml:"testDurationMinutes"`
	WarmupDurationMinutes     whole   `yaml:"warmupDurationMinutes"`

	Unknown map[string]yaml.Node `yaml:",inline"`
}

// whole is a number from 0 to 2^31-1. The library would cut 0.5 down to 0, which means something else.
type whole int

func (w *whole) UnmarshalYAML(n *yaml.Node) error {
	var v int32
	if n.ShortTag() != "!!int" || n.Decode(&v) != nil || v < 0 {
		return fmt.Errorf("line %d: %.40q is not a whole number from 0 to 2147483647", n.Line, n.Value)
	}
	*w = whole(v)
	return nil
}

// Flag is a flag of kbench run, and the field that it comes from.
type Flag struct{ Field, Name, Value string }

// Workload is a translated file.
type Workload struct {
	Name        string
	Flags       []Flag
	NotHonoured []string // each begins with the name of a field
	Search      bool     // the file asks for the highest sustainable rate

	fields            *fields
	consumed, backlog bool
	duration          time.Duration
}

// Read translates the named file.
func Read(file string) (*Workload, error) {
	in, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	text, err := io.ReadAll(io.LimitReader(in, maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	f, err := parse(text)
	if err == nil {
		err = f.check()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return f.translate(), nil
}

func parse(text []byte) (*fields, error) {
	if len(text) > maxFileBytes {
		return nil, errors.New("the file is too large for a workload")
	}
	var document yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&document); err != nil && err != io.EOF {
		return nil, err
	}
	if len(document.Content) == 0 || document.Content[0].Kind != yaml.MappingNode {
		return nil, errors.New("the file is no workload: it needs lines such as \"topics: 1\"")
	}
	var next any
	if err := decoder.Decode(&next); next != nil || err != nil && err != io.EOF {
		return nil, errors.New("the file has more than one document")
	}
	f := &fields{KeyDistributor: "NO_KEY", BacklogDrainRatio: 1, WarmupDurationMinutes: 1}
	return f, document.Decode(f)
}

var keyDistributions = map[string]string{"NO_KEY": "", "KEY_ROUND_ROBIN": "round-robin", "RANDOM_NANO": "uniform"}

func (f *fields) check() error {
	var wrong []string
	rule := func(ok bool, format string, args ...any) {
		if !ok {
			wrong = append(wrong, fmt.Sprintf(format, args...))
		}
	}
	if _, driver := f.Unknown["driverClass"]; driver {
		return errors.New("this is a driver file; give a workload file, and the driver's settings as flags")
	}
	rule(f.Topics > 0, "topics must be at least 1")
	rule(f.PartitionsPerTopic > 0, "partitionsPerTopic must be at least 1")
	rule(f.ProducersPerTopic > 0, "producersPerTopic must be at least 1")
	rule(f.MessageSize > 0, "messageSize must be at least 1")
	rule(f.SubscriptionsPerTopic == 0 || f.ConsumerPerSubscription > 0, "consumerPerSubscription must be at least 1")
	rule(f.TestDurationMinutes > 0, "testDurationMinutes must be at least 1")
	rule(max(f.TestDurationMinutes, f.WarmupDurationMinutes) <= 1e6, "testDurationMinutes and warmupDurationMinutes must be at most a million")
	rule(f.RandomBytesRatio >= 0 && f.RandomBytesRatio <= 1, "randomBytesRatio must be 0 to 1")
	_, known := keyDistributions[f.KeyDistributor]
	rule(known, "keyDistributor must be NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO")
	rule(f.ConsumerBacklogSizeGB == 0 || f.SubscriptionsPerTopic > 0, "consumerBacklogSizeGB needs subscriptionsPerTopic")
	if len(wrong) == 0 {
		return nil
	}
	if len(f.Unknown) > 0 { // probably the misspelt names
		wrong = append(wrong, fmt.Sprintf("these fields are unknown: %q", slices.Sorted(maps.Keys(f.Unknown))))
	}
	return errors.New(strings.Join(wrong, "; "))
}

// CheckLimits reports whether one process can run the workload as it is, when no flags override it.
func (w *Workload) CheckLimits(producers, consumers int) error {
	switch f := w.fields; {
	case w.backlog && f.rate() == 0:
		return fmt.Errorf("consumerBacklogSizeGB needs a producerRate below %d", maximumRate)
	case float64(f.Topics)*float64(f.ProducersPerTopic) > float64(producers):
		return fmt.Errorf("topics times producersPerTopic must be at most %d, the producers of one process", producers)
	case float64(f.Topics)*float64(f.SubscriptionsPerTopic)*float64(f.members()) > float64(consumers):
		return fmt.Errorf("topics times subscriptionsPerTopic times consumerPerSubscription must be at most %d, "+
			"the consumers of one process", consumers)
	}
	return nil
}

// rate is the value of --rate, where 0 is no limit.
func (f *fields) rate() whole {
	if f.ProducerRate >= maximumRate {
		return 0
	}
	return f.ProducerRate
}

// members is the number of consumers of a group that get a partition.
func (f *fields) members() whole { return min(f.ConsumerPerSubscription, f.PartitionsPerTopic) }

func (f *fields) translate() *Workload {
	w := &Workload{
		Name: strings.Join(strings.Fields(f.Name), " "), Search: f.ProducerRate == 0, fields: f, consumed: f.SubscriptionsPerTopic > 0,
		backlog: f.ConsumerBacklogSizeGB > 0, duration: time.Duration(f.TestDurationMinutes) * time.Minute,
	}
	w.flag("topics", "topics", f.Topics)
	w.flag("partitionsPerTopic", "partitions", f.PartitionsPerTopic)
	w.flag("producersPerTopic", "producers", f.ProducersPerTopic)
	w.flag("producerRate", "rate", f.rate())
	if distribution := keyDistributions[f.KeyDistributor]; distribution != "" {
		w.flag("keyDistributor", "keys", distinctKeys)
		w.flag("keyDistributor", "key-distribution", distribution)
	}
	f.translatePayload(w)
	f.translateConsumers(w)
	if !w.Search {
		w.flag("testDurationMinutes", "duration", w.duration)
		w.flag("warmupDurationMinutes", "warm-up", time.Duration(f.WarmupDurationMinutes)*time.Minute)
	} else {
		w.duration = searchDuration
		w.flag("testDurationMinutes", "duration", w.duration)
		w.note("testDurationMinutes and warmupDurationMinutes: without a producerRate, the run lasts as long as the search")
	}
	for _, name := range slices.Sorted(maps.Keys(f.Unknown)) {
		w.note("%.60q in line %d: kbench does not know this field", name, f.Unknown[name].Line)
	}
	return w
}

// searchDuration is the time for which a search confirms a rate.
const searchDuration = 30 * time.Second

func (f *fields) translatePayload(w *Workload) {
	size := f.MessageSize
	if w.consumed && size < integrity.StampSize {
		size = integrity.StampSize
		w.note("messageSize: records have %d bytes, because they carry their send time", size)
	}
	w.flag("messageSize", "record-size", size)
	if f.UseRandomizedPayloads {
		w.flag("randomBytesRatio", "random", f.RandomBytesRatio)
		if f.RandomizedPayloadPoolSize > 0 {
			w.note("randomizedPayloadPoolSize: values are cut from 1 MiB of generated bytes, which matters only with compression")
		}
	} else if f.PayloadFile != "" {
		w.note("payloadFile: values are random bytes of the same size, which matters only with compression")
	}
}

func (f *fields) translateConsumers(w *Workload) {
	if !w.consumed {
		w.flag("subscriptionsPerTopic", "consumers", 0)
		return
	}
	w.flag("subscriptionsPerTopic", "groups", f.SubscriptionsPerTopic)
	w.flag("consumerPerSubscription", "consumers", f.members())
	if f.members() < f.ConsumerPerSubscription {
		w.note("consumerPerSubscription: a group has %d members, because the others would get no partition", f.members())
	}
	if w.backlog {
		w.flag("consumerBacklogSizeGB", "backlog", fmt.Sprint(f.ConsumerBacklogSizeGB, "GiB"))
		w.note("testDurationMinutes: it begins when the backlog starts to drain, and not when it has drained")
		if f.BacklogDrainRatio != 1 {
			w.note("backlogDrainRatio: the result gives the time until the whole backlog has drained")
		}
	}
}

func (w *Workload) flag(field, name string, value any) {
	w.Flags = append(w.Flags, Flag{field, name, fmt.Sprint(value)})
}

func (w *Workload) note(format string, args ...any) {
	w.NotHonoured = append(w.NotHonoured, fmt.Sprintf(format, args...))
}

// Scenario returns the text of a scenario for kbench compare that runs the workload.
func (w *Workload) Scenario() string {
	var b strings.Builder
	fmt.Fprintf(&b, "title %s\nleast %v\n", cmp.Or(w.Name, "OpenMessaging workload"), w.duration)
	for _, note := range w.NotHonoured {
		fmt.Fprintf(&b, "about Not honoured: %s.\n", note)
	}
	b.WriteString("about Not honoured: warmupDurationMinutes: a comparison has its own --warm-up.\n")
	command, shows := "e2e --linger 5ms", []string{"e2e.p99", "e2e.p50", "produce.p99", "produce.mb"}
	switch {
	case w.Search:
		command, shows = "capacity", []string{"capacity.mb", "produce.p99"}
	case !w.consumed:
		command, shows = "produce", []string{"produce.p99", "produce.p50", "produce.mb"}
	case w.backlog:
		shows = []string{"backlog.mb", "produce.p99"}
	}
	if w.fields.ProducerRate >= maximumRate { // the latencies show only the length of the queues
		shows = []string{"produce.mb"}
	}
	fmt.Fprintf(&b, "run load %s --driver real --temporary-topic", command)
	for _, flag := range w.Flags {
		if flag.Name != "duration" && flag.Name != "warm-up" && (flag.Name != "consumers" || command != "produce") {
			fmt.Fprintf(&b, " --%s %s", flag.Name, flag.Value)
		}
	}
	fmt.Fprintf(&b, "\ntemporary\nshow %s\nshow broker.cpu_gb\n", strings.Join(shows, "\nshow "))
	return b.String()
}
