package main

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// shop is recorded traffic of 200 records a second. Its consumers read 280 records a second.
const shop = `title     A shop
about     Not seen: acks.
topics    orders partitions=4 groups=2,1 cleanup.policy=compact
producers count=2 rate=120 size=0:10,100:80,1000:10 batch=2 codec=lz4 ratio=2 idempotent=true keys=50 key-skew=1 headers=1.5
topics    payments partitions=2 groups=1
producers rate=40 size=200 transaction=5
topics    similar count=3 skew=100:50,300:50
producers rate=40 size=4 acks=1
topics    idle count=2
temporary
run       load e2e
show      produce.p99
headline  produce p99, ms
show      broker.cores
`

func writeScenario(t *testing.T, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name+".scenario")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestWrongUsageOfRecordedTraffic(t *testing.T) {
	file := writeScenario(t, "shop", shop)
	// A command that is accepted by mistake reaches only this address, and no host.
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	address := silent.Addr().String()
	for line, want := range map[string]string{
		"run FILE --scale 0":                     "--scale must be positive",
		"run FILE --scale NaN":                   "--scale must be positive",
		"run FILE --scale Inf":                   "--scale must be positive",
		"run FILE --scale-producers NaN":         "--scale-producers must be positive",
		"capacity FILE --scale-producers 2":      "--scale-producers does not apply",
		"run FILE --codec zstd":                  "edit its file",
		"capacity FILE --driver raw":             "needs --driver real",
		"e2e --scale 2":                          "needs a scenario with recorded traffic",
		"compare latency --scale 2":              "--scale needs",
		"run FILE --hosts a,b,c,d,e,f,g,h,i,j":   "too few busy partitions",
		"e2e --hosts a,b,c -p 2":                 "needs one of the --partitions",
		"e2e --hosts=-v":                         "is no host",
		"e2e --remote-broker a":                  "give PID@HOST",
		"e2e --remote-broker 1@a --broker-pid 1": "--broker-pid does not apply",
		"e2e --remote-broker 1@a,01@a":           "names a process twice",
		"record --out shop.txt":                  "--out",
		"record --topics (":                      "--topics",
		"record --max-bytes 1":                   "--max-bytes must be",
	} {
		args := strings.Fields(line)
		if i := slices.Index(args, "FILE"); i >= 0 {
			args[i] = file
		}
		switch args[0] {
		case "record":
			args = append(args, "-b", address)
		case "compare":
			args = append(args, address)
		default:
			args = append(args, "-b", address, "--ssh", "false")
		}
		if _, err := execute(t, args...); exitCode(err) != exitUsage || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: exit code %d, %v; want %q", line, exitCode(err), err, want)
		}
	}
}
