package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"kserver/cmd/kbench/scenario"
)

const scenarios = "../scenarios"

// Every scenario parses, names only known systems, and lists kserver first.
func TestScenarios(t *testing.T) {
	list, err := readScenarios(scenarios, nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(list) < 20 {
		t.Errorf("only %d scenarios", len(list))
	}
	for _, s := range list {
		if !strings.HasPrefix(s.Systems[0], "kserver") {
			t.Errorf("%s begins with %s", s.Name, s.Systems[0])
		}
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

// Every system documents what its acknowledgement guarantees, and refers to a known broker.
func TestSystems(t *testing.T) {
	for name, s := range systems {
		b, ok := brokers[s.broker]
		if !ok || s.durability == "" || len(s.settings) == 0 {
			t.Errorf("%s: %+v", name, s)
		}
		if b.amqp != (s.queue != "") {
			t.Errorf("%s: a queue and a broker that has none, or the other way round", name)
		}
		if (b.script == "") == (b.binary == nil) {
			t.Errorf("broker %s: either a script or a program of ours", s.broker)
		}
		if b.script != "" {
			if st, err := os.Stat(filepath.Join("..", "peers", b.script)); err != nil || st.Mode()&0o111 == 0 {
				t.Errorf("broker %s: %v cannot be run, %v", s.broker, b.script, err)
			}
		}
	}
}

// --old adds a system that differs from the first one only in its executable.
func TestOldBuild(t *testing.T) {
	s := &scenario.Scenario{Systems: []string{"kserver", "kserver-cache", "kafka"}}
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
	want := strings.Replace(current.Command, "log.write.caching=true", "log.flush.interval.messages=9223372036854775807", 1)
	if old.Binary != "/old" || old.Command != want || want == current.Command {
		t.Errorf("old %+v, current %+v", old, current)
	}
}

func TestAdditionalSettings(t *testing.T) {
	for name, want := range map[string]string{
		"kserver-old": " --override a=b", "kafka": "{port} a=b", "kserver-3-2ms": " --override a=b", "kafka-3": "=100 a=b",
	} {
		if got := new(programs).spec(name, "a=b").Command; !strings.HasSuffix(got, want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestStartProgram(t *testing.T) {
	p := &programs{kserver: "/bin/kserver", start: "/bin/start", peers: "/peers"}
	want := []string{"/bin/start", "--binary", "/peers/kafka.sh", "--cmd", "{binary} run {dir} {port}", "--dir", "/d", "--runs", "1",
		"--restarts=false", "--settle", "2s", "--idle", "4s", "--prepare", "{binary} format {dir} {port}"}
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
	script := filepath.Join(t.TempDir(), kafkaScript)
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho no room at all\nexit 3\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	r := &runningBrokers{dir: t.TempDir(), programs: &programs{peers: filepath.Dir(script)}}
	if _, err := r.get(t.Context(), "kafka"); err == nil || !strings.Contains(err.Error(), "no room at all") {
		t.Errorf("%v", err)
	}
	if err := r.stop(); err != nil {
		t.Error(err)
	}
}
