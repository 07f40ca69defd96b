package doctor

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/internal/machine"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
)

// find returns the findings of one check.
func find(findings []Finding, check string) (out []Finding) {
	for _, f := range findings {
		if strings.HasPrefix(f.Check, check) {
			out = append(out, f)
		}
	}
	return out
}

func examine(t *testing.T, settings ...string) []Finding {
	t.Helper()
	return Examine(t.Context(), broker(t, settings...))
}

func broker(t *testing.T, settings ...string) *configs.Broker {
	t.Helper()
	b, err := configs.ParseBroker(testkit.Pairs(configs.FlagSetting, settings)...)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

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

func TestJudgements(t *testing.T) {
	const table = `22 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw
30 22 8:17 / /data rw,noatime shared:1 - xfs /dev/sdb1 rw,nobarrier
31 22 0:40 / /my\040disk rw - tmpfs tmpfs rw
32 22 8:33 / /gone ro - ext4 /dev/sdc1 rw
`
	for _, c := range []struct {
		got  Finding
		want Level
		says string
	}{
		{judgeOpenFiles(1024), Warning, "up to 1024"},
		{judgeOpenFiles(1 << 20), OK, ""},
		{judgeClock(timeError), Warning, "not synchronised"},
		{judgeClock(0), OK, ""},
		{judgeSpace("/d", 50, 1000, 60), Problem, "50 B of 1000 B"},
		{judgeSpace("/d", 90, 1000, 60), Warning, ""},
		{judgeSpace("/d", 900, 1000, 60), OK, ""},
		{judgeFileSystem("/x", mountOf(table, "/datas")), OK, "ext4, mounted at /"},
		{judgeFileSystem("/x", mountOf(table, "/data/x")), Warning, "xfs, mounted at /data"},
		{judgeFileSystem("/x", mountOf(table, "/my disk")), Warning, "tmpfs, mounted at /my disk"},
		{judgeFileSystem("/x", mountOf(table, "/gone")), Problem, ""},
	} {
		if c.got.Level != c.want || !strings.Contains(c.got.Result, c.says) || (c.got.Advice == "") != (c.want == OK) {
			t.Errorf("%+v, want %s with %q", c.got, c.want, c.says)
		}
	}
}

func TestKernel(t *testing.T) {
	for v, want := range map[machine.KernelVersion]Level{
		{Major: 3, Minor: 19}: Warning, {Major: 4, Minor: 17}: Warning, {Major: 4, Minor: 18}: OK, {Major: 5}: OK, machine.Kernel(): OK,
	} {
		if f := Kernel(v); f.Level != want {
			t.Errorf("%s: %+v", v, f)
		}
	}
}

func TestSwap(t *testing.T) {
	root := t.TempDir()
	for path, text := range map[string]string{
		"proc/swaps": "Filename Type Size Used Priority\n/dev/sda2 partition 1 0 -2\n", "proc/sys/vm/swappiness": "60\n",
	} {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if f := swap(root); f.Level != Warning || !strings.Contains(f.Result, "60") {
		t.Errorf("%+v", f)
	}
	if f := swap(t.TempDir()); f.Level != OK {
		t.Errorf("%+v", f)
	}
}
