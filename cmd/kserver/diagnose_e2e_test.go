//go:build e2e

package main

import (
	"compress/gzip"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"kserver/cluster/configs"
	"kserver/cmd/kserver/internal/profiles"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/internal/testkit/testport"
	"kserver/security/certificates/certificatestest"
)

func TestDiagnoseRunningBroker(t *testing.T) {
	t.Parallel()
	metrics, dir := testport.Address(t), t.TempDir()
	address := startBroker(t, configs.FlagSetting("metrics.listeners", "http://"+metrics), configs.FlagSetting("log.dirs", dir))
	u := user{t, nil}
	u.run(exitOK, "topic", "create", "orders", "-b", address)
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	stdout, _ := u.run(exitOK, "diagnose", "-f", path, "--log", u.file("the log\n"), "--listeners", "PLAINTEXT://"+address, "--metrics.listeners", "http://"+metrics, "--log.dirs", dir)
	if strings.Contains(stdout, "not complete") || !strings.HasPrefix(stdout, path+" contains") {
		t.Errorf("it printed:\n%s", stdout)
	}
	files := readArchive(t, path)
	wants(t, files, "system.txt", "kserver ", "kernel ", "Max open files")
	wants(t, files, "configuration.txt", "log.dirs="+dir+"  # --log.dirs\n", "num.partitions=1  # default\n")
	wants(t, files, "log-dirs.txt", "== "+dir, "free for kserver", "orders-0/", `"partition.metadata"`)
	wants(t, files, "ready.txt", "[+]listeners ok")
	wants(t, files, "metrics.txt", "# TYPE kserver_")
	wants(t, files, "cluster.txt", "brokers: 1\n", "topics: 1, partitions: 1\n", "offline partitions: 0\n", "metadata.version  ", "controllers: leader 1")
	wants(t, files, "log.txt", "the log\n")
}

func TestDiagnoseCollectsProfiles(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	u, dir := user{t, nil}, t.TempDir()
	socket, path := filepath.Join(dir, "s"), filepath.Join(dir, "report.tar.gz")
	server, err := profiles.Serve(socket)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	u.run(exitOK, "diagnose", "-f", path, "--log", u.file(""), "--listeners", "PLAINTEXT://"+testport.Address(t),
		"--override", "profiles.socket="+socket)
	files := readArchive(t, path)
	for name, word := range map[string]string{"cpu.pprof": "nanoseconds", "heap.pprof": "inuse_space", "goroutine.pprof": t.Name()} {
		r, err := gzip.NewReader(strings.NewReader(files[name]))
		if err != nil {
			t.Fatalf("%s: %v: %q", name, err, files[name])
		}
		if profile, err := io.ReadAll(r); err != nil || !strings.Contains(string(profile), word) {
			t.Errorf("%s lacks %q: %v", name, word, err)
		}
	}
}

// TestDiagnoseWithLogin checks that diagnose authenticates to a broker with a client properties file.
func TestDiagnoseWithLogin(t *testing.T) {
	t.Parallel()
	pairs, client := certificatestest.Listener(t)
	settings := testkit.Pairs(configs.FlagSetting, pairs)
	var flags []string
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i] != "listeners" {
			flags = append(flags, "--override", pairs[i]+"="+pairs[i+1])
		}
	}
	b, err := configs.ParseBroker(settings...)
	if err != nil {
		t.Fatal(err)
	}
	u := user{t, nil}
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	args := append([]string{"diagnose", "--force", "-f", path, "--log", u.file("the log\n"), "--listeners", b.Network.Listeners[0].Name + "://" + startBroker(t, settings...)}, flags...)
	u.run(exitOK, args...)
	wants(t, readArchive(t, path), "cluster.txt", "--command-config")
	u.run(exitOK, append(args, "--command-config", client)...)
	wants(t, readArchive(t, path), "cluster.txt", "brokers: 1\n", "controllers: leader 1")
}
