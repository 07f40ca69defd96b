package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/client/cli"
	"kserver/internal/testkit/testport"
)

// readArchive returns the files of an archive by their names without the folder.
func readArchive(t *testing.T, path string) map[string]string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Mode() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	compressed, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string]string)
	for archive := tar.NewReader(compressed); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		files[filepath.Base(header.Name)] = string(text)
	}
}

// wants checks that a file of the archive has each of the texts.
func wants(t *testing.T, files map[string]string, name string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(files[name], text) {
			t.Errorf("%s has no %q:\n%.3000s", name, text, files[name])
		}
	}
}

// In a pod, the client's settings come from the environment, and the archive leaves through standard output.
func TestDiagnoseInPod(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	missing, path := filepath.Join(dir, "missing.properties"), filepath.Join(dir, "archive")
	stdout, stderr := user{t, []string{cli.EnvFile + "=" + missing}}.run(exitOK, "diagnose", "-f", "-", "--log.dirs", dir,
		"--listeners", "PLAINTEXT://"+testport.Address(t))
	if err := os.WriteFile(path, []byte(stdout), 0o600); err != nil || !strings.Contains(stderr, "cluster.txt") {
		t.Fatal(err, stderr)
	}
	wants(t, readArchive(t, path), "cluster.txt", missing)
}

func TestDiagnoseKeepsFiles(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	if err := os.WriteFile(path, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	u := user{t, nil}
	args := []string{"diagnose", "-f", path, "--log", u.file("the log\n"), "--listeners", "PLAINTEXT://" + testport.Address(t)}
	u.fails(exitFailed, "file already exists", args...)
	if text, err := os.ReadFile(path); err != nil || string(text) != "mine" {
		t.Errorf("the file holds %q, %v", text, err)
	}
	u.run(exitOK, append(args, "--force")...)
	wants(t, readArchive(t, path), "cluster.txt", "connection refused")
	u.fails(exitFailed, "is not a regular file", "diagnose", "--force", "-f", t.TempDir())
}

// TestDiagnoseWithoutVariables checks that the rest of the archive is written when a variable is set
// only in the service's environment.
func TestDiagnoseWithoutVariables(t *testing.T) {
	t.Parallel()
	u := user{t, nil}
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	args := []string{"diagnose", "--force", "-f", path, "--log", u.file("the log\n"), "--config"}
	u.run(exitOK, append(args, u.file("config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"+
		"listeners=PLAINTEXT://127.0.0.1:1\nssl.key.password=${env:ONLY_THERE}\nbroker.rack=r1\n"))...)
	files := readArchive(t, path)
	wants(t, files, "configuration.txt", "broker.rack=r1", "not complete: ", "ONLY_THERE")
	wants(t, files, "cluster.txt", "connection refused")

	u.run(exitOK, append(args, "missing.properties")...)
	files = readArchive(t, path)
	wants(t, files, "configuration.txt", "not complete: ", "missing.properties: no such file")
	wants(t, files, "cluster.txt", "see configuration.txt")
	wants(t, files, "log.txt", "the log\n")
}

// TestDiagnoseJournal checks that without --log the log comes from the service's journal.
func TestDiagnoseJournal(t *testing.T) {
	bin, path := t.TempDir(), filepath.Join(t.TempDir(), "report.tar.gz")
	if err := os.WriteFile(filepath.Join(bin, "journalctl"), []byte("#!/bin/sh\necho \"journalctl $*\"\necho password=planted\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin)
	user{t, nil}.run(exitOK, "diagnose", "-f", path, "--listeners", "PLAINTEXT://127.0.0.1:1")
	wants(t, readArchive(t, path), "log.txt", "journalctl -u kserver -n 2000 ", "\npassword [hidden]\n")
}

// TestDiagnoseSecrets plants secrets wherever a broker's settings, environment and log can have them, and looks for them in the archive.
func TestDiagnoseSecrets(t *testing.T) {
	t.Parallel()
	const pemLine, pemEnd = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQDplanted7Zx0Kq", "q83plantedEnd=="
	const otherLine, otherEnd = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQDplanted1Yb3Lr", "plantedOther="
	const valid = `listeners=PLAINTEXT://127.0.0.1:1
ssl.keystore.password=planted-a
listener.name.plaintext.ssl.key.password=planted-b
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="planted-user" password="planted-c" user_alice="planted-d";
listener.name.plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required password='planted-e';
ssl.keystore.key=-----BEGIN PRIVATE KEY-----\n` + pemLine + `\n` + pemEnd + `\n-----END PRIVATE KEY-----
sasl.oauthbearer.token.endpoint.url=https://planted-f:planted/g@login.example/token?key=planted-h
rsm.config.store.key=planted-i
broker.rack=r1
`
	const broken = `no.such.key=planted-j
num.partitions=none
ssl.truststore.certificates=-----BEGIN CERTIFICATE-----
` + pemLine + `
` + pemEnd + `
-----END CERTIFICATE-----
`
	const log = otherLine + `
` + otherEnd + `
-----END PRIVATE KEY-----
time=1 level=INFO msg=started
level=WARN msg="wrong ssl.key.password=planted-k"
level=WARN msg="Invalid value planted-l for configuration ssl.keystore.password: no"
{"level":"WARN","token":"planted-m","msg":"x"}
level=WARN msg="cannot reach https://planted-n:planted-o@login.example/"
level=WARN msg="tried planted-c and planted-p"
-----BEGIN PRIVATE KEY-----
` + otherLine + `
` + otherEnd + `
-----END PRIVATE KEY-----
time=2 level=INFO msg=stopped
-----BEGIN PRIVATE KEY-----
` + otherLine + `
`
	environ := []string{"KSERVER_PASSWORD=planted-p", "KSERVER_SSL_TRUSTSTORE_PASSWORD=planted-q", "KAFKA_OTHER_THING=planted-r", "OTHER=planted-s", "KSERVER_NODE_ID=7"}
	for name, text := range map[string]string{"valid": valid, "broken": valid + broken} {
		t.Run(name, func(t *testing.T) {
			u := user{t, environ}
			path := filepath.Join(t.TempDir(), "report.tar.gz")
			stdout, stderr := u.run(exitOK, "diagnose", "-f", path, "--config", u.file(text), "--log", u.file(log), "--override", "ssl.key.password=planted-t")
			files := readArchive(t, path)
			files["output"] = stdout + stderr
			for file, text := range files {
				for line := range strings.Lines(text) {
					if strings.Contains(line, "planted") || strings.Contains(line, pemLine[:16]) || strings.Contains(line, "PlainLoginModule") {
						t.Errorf("%s: %s", file, line)
					}
				}
			}
			wants(t, files, "configuration.txt", "\nbroker.rack=r1  # ", "node.id=7  # KSERVER_NODE_ID\n", "\nssl.keystore.password=[hidden]  # ", "=https://login.example/token?[hidden]")
			wants(t, files, "log.txt", "msg=started\n", "ssl.key.password [hidden]\n", "msg=stopped\n")
			wants(t, files, "cluster.txt", "connection refused")
			if name == "broken" {
				wants(t, files, "configuration.txt", "num.partitions=none: ", ":10: unknown configuration key")
			}
		})
	}
}
