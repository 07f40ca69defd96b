package main

import (
	"os"
	"strings"
	"testing"
)

// TestVariables checks that settings take values from the environment and from files, and are printed unexpanded.
func TestVariables(t *testing.T) {
	t.Parallel()
	file := func(text string) string {
		path := t.TempDir() + "/server.properties"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	secrets := file("rack=r7\n")
	const providers = "config.providers=env,file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n"
	for _, c := range []struct {
		text string
		code int
		want string
	}{
		{providers + "broker.rack=${file:" + secrets + ":rack}\nnum.io.threads=${env:THREADS}", exitOK, "\nbroker.rack=${file:" + secrets + ":rack}\n"},
		{providers + "num.io.threads=${env:SECRET}", exitUsage, "server.properties:3: num.io.threads=${env:SECRET}: is not a valid value for this key"},
		{providers + "broker.rack=${env:MISSING}", exitUsage, "server.properties:3: broker.rack: ${env:MISSING}: the environment has no such variable"},
		{"broker.rack=${env:THREADS}", exitOK, `broker.rack has a variable of provider "env", which is not in config.providers`},
		{"config.providers=vault", exitUsage, "server.properties:1: config.providers.vault.class is"},
	} {
		code, stdout, stderr := user{t, []string{"THREADS=3", "SECRET=hush"}}.execute("--config", file(c.text), "--print-config")
		if code != c.code || !strings.Contains(stdout+stderr, c.want) || strings.Contains(stdout+stderr, "hush") {
			t.Errorf("%s\ncode %d, want %d and %q:\n%s%s", c.text, code, c.code, c.want, stdout, stderr)
		}
	}
}
