package machine

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func writeFile(t *testing.T, root, name, text string) {
	t.Helper()
	name = filepath.Join(root, name)
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestThrottling(t *testing.T) {
	for name, c := range map[string]struct {
		groups string
		files  map[string]string // below sys/fs/cgroup
		busy   string            // the group that is throttled
		want   Throttling
	}{
		"no quota":  {"0::/a\n", map[string]string{"a/cpu.max": "max 100000\n"}, "a", Throttling{}},
		"version 2": {"0::/a\n", map[string]string{"a/cpu.max": "50000 100000\n"}, "a", Throttling{0.5, 100, 90}},
		"the pod's quota, not the container's": {
			"0::/pod/c\n", map[string]string{"pod/c/cpu.max": "100000 100000\n", "pod/cpu.max": "150000 100000\n"}, "pod", Throttling{1.5, 100, 90},
		},
		"version 1, in a container": {
			"4:cpuset:/\n3:cpu,cpuacct:/pods/c\n0::/\n",
			map[string]string{"cpu/cpu.cfs_quota_us": "10000\n", "cpu/cpu.cfs_period_us": "50000\n"}, "cpu", Throttling{0.2, 100, 90},
		},
		"version 1, no quota": {
			"3:cpu:/\n", map[string]string{"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, "cpu", Throttling{},
		},
	} {
		root := newRoot(t)
		writeFile(t, root, "proc/self/cgroup", c.groups)
		for file, text := range c.files {
			writeFile(t, root, "sys/fs/cgroup/"+file, text)
		}
		read := func(periods, throttled int) Quotas {
			writeFile(t, root, "sys/fs/cgroup/"+c.busy+"/cpu.stat", fmt.Sprintf("nr_periods %d\nnr_throttled %d\nnr_bursts 7\n", periods, throttled))
			return readQuotas(root)
		}
		before := read(1000, 10)
		after := read(1100, 100)
		if got := after.Since(before); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		if got := after.Since(nil); got != (Throttling{}) {
			t.Errorf("%s: a group that was unknown before counts %+v", name, got)
		}
	}
}
