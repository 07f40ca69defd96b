package main

import (
	"strings"
	"testing"
)

func TestDevRefusesSettings(t *testing.T) {
	for flag, want := range map[string]string{
		"--log.dirs=" + t.TempDir(): "chooses log.dirs", "--override=broker.id=4": "chooses broker.id",
		"--num.partitions=many": "num.partitions=many", "--override=num.partitons=2": "num.partitions",
	} {
		code, _, stderr := execute(t, []string{asProgram + "=1", "KSERVER_CONFIG=/missing"}, "dev", "--port=0", flag)
		if code != exitUsage || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d: %s", flag, code, stderr)
		}
	}
}

func TestDevRefusesPorts(t *testing.T) {
	_, taken, _ := strings.Cut(listen(t).Addr().String(), ":")
	for port, want := range map[string]string{taken: "address already in use", "65535": "there is no port 65536"} {
		if code, _, stderr := execute(t, nil, "dev", "--port", port); code == exitOK || !strings.Contains(stderr, want) {
			t.Errorf("port %s: exit code %d: %s", port, code, stderr)
		}
	}
}
