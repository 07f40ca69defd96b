package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Commands that look at the broker of this machine use the installed settings unless they are given others.
func TestInstalledSettings(t *testing.T) {
	t.Chdir(t.TempDir())
	installedRoot = t.TempDir()
	t.Cleanup(func() { installedRoot = "/" })
	data, config := t.TempDir(), filepath.Join(installedRoot, "etc/kserver/server.properties")
	for name, text := range map[string]string{
		"etc/kserver/server.properties": "listeners=PLAINTEXT://127.0.0.1:0\nnum.partitions=7\n",
		"etc/default/kserver":           "KSERVER_LOG_DIRS=" + data + "\n",
		"etc/systemd/system/kserver.service": "[Service]\nEnvironmentFile=/etc/default/kserver\n" +
			"ExecStart=kserver --log-level debug --config /etc/kserver/server.properties\n",
	} {
		name = filepath.Join(installedRoot, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		args      []string
		installed bool
	}{
		{[]string{"doctor"}, true},
		{[]string{"doctor", "--config", config}, true},
		{[]string{"--print-config"}, true},
		{[]string{"--print-config", "--num.partitions", "2"}, false},
		{[]string{"--print-config", "--config", os.DevNull}, false},
	} {
		var stdout, stderr strings.Builder
		run(test.args, nil, &stdout, &stderr)
		if strings.Contains(stdout.String(), data) != test.installed || strings.Contains(stderr.String(), config) != test.installed {
			t.Errorf("%v:\n%s%s", test.args, &stdout, &stderr)
		}
	}
}

// Root can read a settings file that the service cannot.
func TestDoctorChecksFilesForTheServiceUser(t *testing.T) {
	t.Chdir(t.TempDir())
	installedRoot = t.TempDir()
	t.Cleanup(func() { installedRoot = "/" })
	data, config := t.TempDir(), filepath.Join(installedRoot, "server.properties")
	unit := filepath.Join(installedRoot, "etc/systemd/system/kserver.service")
	if err := errors.Join(
		os.WriteFile(config, []byte("listeners=PLAINTEXT://127.0.0.1:0\nlog.dirs="+data+"\n"), 0o600),
		os.MkdirAll(filepath.Dir(unit), 0o755),
		os.WriteFile(unit, []byte("[Service]\nUser=54321\nExecStart=kserver --config /server.properties\n"), 0o644),
	); err != nil {
		t.Fatal(err)
	}
	var stdout, stderr strings.Builder
	run([]string{"doctor"}, nil, &stdout, &stderr)
	for _, want := range []string{"user 54321 cannot read " + config, "user 54321 lacks permissions on " + data} {
		if !strings.Contains(stdout.String(), want) {
			t.Errorf("%q is missing:\n%s%s", want, &stdout, &stderr)
		}
	}
}
