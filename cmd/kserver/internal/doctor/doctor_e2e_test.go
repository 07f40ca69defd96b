//go:build e2e

package doctor

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/internal/testkit/testport"
)

// Anything that would stop a broker from starting or being reached is reported as a problem. The checks
// write nothing.
func TestProblems(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free := testport.Address(t)
	missing := filepath.Join(dir, "a", "b")

	// Without a metrics endpoint, any process that accepts the connection is assumed to be the broker.
	findings := examine(t, "listeners", "PLAINTEXT://"+free, "metrics.listeners", "http://"+taken.Addr().String(), "log.dirs", missing+","+file)
	taken.Close()
	if got := find(findings, "directory"); len(got) != 2 || got[0].Level != OK || got[0].Result != "will be created" || got[1].Level != Problem {
		t.Errorf("%+v", got)
	}
	if Healthy(findings) {
		t.Error("healthy with a file in log.dirs")
	}
	if _, err := os.Stat(filepath.Dir(missing)); !os.IsNotExist(err) {
		t.Error("a directory was made")
	}
	if got := find(findings, "port"); len(got) != 2 || got[0].Level != OK {
		t.Errorf("%+v", got)
	}

	findings = examine(t, "listeners", "PLAINTEXT://192.0.2.1:9092", "log.dirs", dir)
	if got := find(findings, "port"); len(got) != 1 || got[0].Level != Problem || !strings.Contains(got[0].Result, "no address 192.0.2.1") {
		t.Errorf("%+v", got)
	}
}
