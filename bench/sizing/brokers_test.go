package sizing

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"kserver/bench/internal/launch"
)

// programs holds the paths of the executables that the running test has built, by package.
var programs = map[string]string{}

// built returns the executable that a go command makes of a package.
func built(t testing.TB, pkg string, command ...string) string {
	if programs[pkg] == "" {
		file := filepath.Join(t.TempDir(), filepath.Base(pkg))
		args := slices.Concat(command, []string{"-ldflags=-s -w", "-o", file, pkg})
		if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		programs[pkg] = file
		t.Cleanup(func() { delete(programs, pkg) })
	}
	return programs[pkg]
}

const oneNode = "{binary} --listeners PLAINTEXT://127.0.0.1:{port} --log.dirs {dir}/1"

var (
	oneDir     = wholeRequest(1, oneNode)
	fourDirs   = wholeRequest(1, oneNode+",{dir}/2,{dir}/3,{dir}/4")
	threeNodes = wholeRequest(3, launch.NodeCommand(false, 3))
)

// wholeRequest measures the CPU time of real brokers for one Produce request. Unlike a stage, it includes the hand-offs between threads.
func wholeRequest(nodes int, command string) func(testing.TB) time.Duration {
	return func(t testing.TB) time.Duration {
		kserver, kbench := built(t, "kserver/cmd/kserver", "build"), built(t, "kserver/cmd/kbench", "build")
		dir, err := os.MkdirTemp("/dev/shm", "kserver-sizing-")
		check(t, err)
		defer os.RemoveAll(dir)
		specs, err := (&launch.Spec{Command: command, Binary: kserver, Dir: dir}).Nodes(nodes)
		check(t, err)
		p, err := launch.StartTogether(specs)
		check(t, err)
		defer func() { check(t, p.Terminate(time.Minute)) }()
		check(t, p.AwaitBrokers(t.Context(), specs[0].Addr(), nodes, time.Minute))
		load := exec.Command(kbench, "produce", "--driver=raw", "-b", specs[0].Addr(), "--broker-pid", fmt.Sprint(p.PID()), "--json=-",
			"--partitions=12", "--batch-records=1", "--rate=2000", "--warm-up=500ms", "--duration=1500ms")
		out, err := load.Output()
		var result struct {
			Broker struct {
				Micros float64 `json:"cpu_seconds_per_million_records"`
			}
		}
		if err != nil || json.Unmarshal(out, &result) != nil || result.Broker.Micros == 0 {
			t.Fatalf("%v: %v\n%s", load, err, out)
		}
		return time.Duration(result.Broker.Micros * float64(time.Microsecond))
	}
}
