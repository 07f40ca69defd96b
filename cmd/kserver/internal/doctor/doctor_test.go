package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/internal/machine"
	"kserver/internal/testkit"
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
