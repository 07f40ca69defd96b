package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"kserver/bench/internal/launch"
	"kserver/cmd/kbench/scenario"
)

const scenarios = "../scenarios"

// A scenario has the four systems in the order of the manual's columns, or two if durability makes no difference. Every system is used.
func TestScenarios(t *testing.T) {
	list, err := readScenarios(scenarios, nil)
	if err != nil {
		t.Fatal(err)
	}
	used := map[string]bool{}
	for _, s := range list {
		where := strings.TrimPrefix(s.Systems[0], "kafka")
		want := []string{"kafka" + where, "kserver-cache" + where, "kafka-sync" + where, "kserver" + where}
		if !slices.Equal(s.Systems, want) && !slices.Equal(s.Systems, []string{"kafka", "kserver"}) {
			t.Errorf("%s has the systems %q, want %q", s.Name, s.Systems, want)
		}
		for _, name := range s.Systems {
			used[name] = true
		}
	}
	for name, s := range systems {
		if _, ok := brokers[s.broker]; !ok || s.durability == "" || !used[name] {
			t.Errorf("%s has no broker, no durability or no scenario: %+v", name, s)
		}
	}
}

func TestGroups(t *testing.T) {
	list, err := readScenarios(scenarios, []string{"rate-1k", "full-volume", "start", "consumer"})
	if err != nil {
		t.Fatal(err)
	}
	want := [][]*scenario.Scenario{{list[0], list[3]}, {list[1]}, {list[2]}}
	if diff := cmp.Diff(want, groupsOf(list)); diff != "" {
		t.Error(diff)
	}
}

func TestReadScenariosRefuses(t *testing.T) {
	if _, err := readScenarios(scenarios, []string{"no-such"}); err == nil {
		t.Error("no such scenario, and no error")
	}
	dir := t.TempDir()
	text := "title x\nsystems nobody\nrun a produce\nshow produce.mb\n"
	if err := os.WriteFile(filepath.Join(dir, "x"+scenario.Extension), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := readScenarios(dir, nil); err == nil || !strings.Contains(err.Error(), "unknown system nobody") {
		t.Errorf("%v", err)
	}
}

// --old adds a system that differs from the last one only in its executable.
func TestOldBuild(t *testing.T) {
	s := &scenario.Scenario{Systems: []string{"kafka", "kserver-cache", "kserver"}}
	for _, c := range []struct {
		o    options
		want []string
	}{
		{options{}, s.Systems},
		{options{old: "/old"}, []string{"kserver", "kserver-old", "kserver-cache", "kafka"}},
		{options{old: "/old", systems: []string{"kserver-cache"}}, []string{"kserver-cache", "kserver-cache-old"}},
		{options{old: "/old", systems: []string{"kafka"}}, []string{"kafka"}},
	} {
		if got := c.o.systemsOf(s); !slices.Equal(got, c.want) {
			t.Errorf("--old %q --systems %q: %q, want %q", c.o.old, c.o.systems, got, c.want)
		}
	}
	sys, err := systemOf("kserver-cache-old")
	if err != nil {
		t.Fatal(err)
	}
	p := &programs{kserver: "/new", old: "/old"}
	old, current := p.spec(sys.broker), p.spec("kserver-cache")
	if old.Binary != "/old" || old.Command != current.Command {
		t.Errorf("old %+v, current %+v", old, current)
	}
}

// Both Kafkas are one process, which is switched before each run, and which only the first warms up.
func TestSyncedKafka(t *testing.T) {
	running := &runningBrokers{programs: &programs{kserver: "echo", kafka: "echo"}}
	process, err := (&launch.Spec{Command: "sleep 60"}).Start()
	if err != nil {
		t.Fatal(err)
	}
	running.list = []*runningBroker{{name: "kafka", process: process}}
	defer func() { _ = running.stop() }() // sleep does not exit cleanly
	s := &scenario.Scenario{Systems: []string{"kafka", "kafka-sync"}, Runs: []scenario.Run{{Command: scenario.Command{"produce"}}}}
	file := filepath.Join(t.TempDir(), "systems.json")
	if err := new(options).writeSystems(t.Context(), s, running, file); err != nil {
		t.Fatal(err)
	}
	var got []entry
	if text, err := os.ReadFile(file); err != nil || json.Unmarshal(text, &got) != nil {
		t.Fatalf("%v: %s", err, text)
	}
	for i, setting := range []string{kafkaUnsynced, kafkaSynced} {
		if e, second := got[i], i == 1; !slices.Contains(e.Before, setting) || e.Baseline != second || e.NoPasses != second {
			t.Errorf("%+v", e)
		}
	}
}

func TestStartProgram(t *testing.T) {
	p := &programs{kserver: "/bin/kserver", start: "/bin/start", kafka: "/peers/kafka.sh"}
	want := []string{"/bin/start", "--binary", "/peers/kafka.sh", "--cmd", p.spec("kafka").Command, "--dir", "/d", "--runs", "1",
		"--restarts=false", "--prepare", "{binary} format {dir} {port}"}
	if diff := cmp.Diff(want, p.startProgram("kafka", "/d")); diff != "" {
		t.Error(diff)
	}
	if got := p.startProgram("kserver", "/d"); got[2] != "/bin/kserver" || slices.Contains(got, "--prepare") {
		t.Errorf("%q", got)
	}
}

func TestLocate(t *testing.T) {
	o := &options{root: "../.."}
	if err := o.locate(); err != nil {
		t.Fatal(err)
	}
	if dir := filepath.Dir(o.out); !filepath.IsAbs(o.out) || !strings.HasSuffix(dir, "bench/results") || o.work != filepath.Join(dir, "tmp") {
		t.Errorf("out %s, work %s", o.out, o.work)
	}
	if _, err := time.Parse("2006-01-02", filepath.Base(o.out)); err != nil {
		t.Error(err)
	}
	if err := (&options{root: t.TempDir()}).locate(); err == nil {
		t.Error("a directory that is no repository was taken")
	}
}

// A broker that fails to start is reported with its last output, and no process is left running.
func TestBrokerThatFails(t *testing.T) {
	script := filepath.Join(t.TempDir(), "kafka.sh")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho no room at all\nexit 3\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	r := &runningBrokers{dir: t.TempDir(), programs: &programs{kafka: script}}
	if _, err := r.get(t.Context(), "kafka"); err == nil || !strings.Contains(err.Error(), "no room at all") {
		t.Errorf("%v", err)
	}
	if err := r.stop(); err != nil {
		t.Error(err)
	}
}
