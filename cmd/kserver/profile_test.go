//go:build e2e

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kserver/client"
	"kserver/client/cli"
	"kserver/internal/testkit/testport"
)

// writeProfile writes a profile to a new home directory, and returns the variable that names the directory.
func writeProfile(t *testing.T, name, text string) string {
	t.Helper()
	home := t.TempDir()
	dir := filepath.Join(home, ".config", "kserver", "profiles")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name+".properties"), []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	return "HOME=" + home
}

func TestProfiles(t *testing.T) {
	t.Parallel()
	broker, nobody := startBroker(t), testport.Address(t)
	u := user{t, []string{writeProfile(t, "test", "bootstrap.servers="+broker), cli.EnvBootstrap + "=" + nobody}}
	u.run(exitOK, "topic", "list", "--profile", "test")
	u.fails(client.ExitUnreachable, nobody, "topic", "list", "--profile", "test", "-b", nobody)
	u.fails(exitUsage, "prod.properties; other profiles: test", "topic", "list", "--profile", "prod")
	u.fails(exitUsage, "cannot be combined", "topic", "list", "--profile", "test", "--tls")
	u.environ = append(u.environ, cli.EnvProfile+"=test", cli.EnvRegistry+"=http://"+nobody)
	u.fails(exitUsage, "both KSERVER_PROFILE and KSERVER_BOOTSTRAP", "topic", "list")
	if _, _, stderr := u.execute("schema", "list", "--profile", "test", "--timeout", "1s"); strings.Contains(stderr, nobody) {
		t.Errorf("the profile's command goes to the registry of the environment: %s", stderr)
	}
	u.environ = []string{writeProfile(t, "bare", "security.protocol=SSL"), cli.EnvProfile + "=bare"}
	u.fails(exitUsage, "has no bootstrap.servers", "topic", "list")
	u.run(exitOK, "topic", "list", "-b", broker) // without the profile's TLS
}

// The file of the environment applies only to the cluster of the environment, and yields to flags.
func TestCommandConfigFromEnvironment(t *testing.T) {
	t.Parallel()
	broker, missing := startBroker(t), filepath.Join(t.TempDir(), "missing.properties")
	u := user{t, []string{writeProfile(t, "test", "bootstrap.servers="+broker), cli.EnvBootstrap + "=" + broker, cli.EnvFile + "=" + missing}}
	u.fails(exitUsage, missing, "topic", "list")
	u.run(exitOK, "topic", "list", "-b", broker)
	u.run(exitOK, "topic", "list", "--profile", "test")
	u.fails(exitUsage, "--sasl needs a user", "topic", "list", "--sasl", "plain")
	u.environ = []string{cli.EnvProfile + "=test", cli.EnvFile + "=" + missing}
	u.fails(exitUsage, "both KSERVER_PROFILE and KSERVER_COMMAND_CONFIG", "topic", "list")
}

func TestCommandConfigNamesTheCluster(t *testing.T) {
	t.Parallel()
	staging, prod := startBroker(t), startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + prod}}
	file := u.file("bootstrap.servers=" + staging)
	with := " --command-config " + file
	u.run(exitOK, "topic", "create", "orders", "staged", "-b", staging)
	u.run(exitOK, "topic", "create", "orders")
	for _, line := range []string{
		"topic delete orders", "schema delete s --registry " + prod, "produce orders -v 1", "consume orders -e -g g",
	} {
		u.contains(exitUsage, line+with, staging, prod)
		user{t, append(u.environ, cli.EnvFile+"="+file)}.contains(exitUsage, line, staging, prod)
	}
	u.contains(exitOK, "topic list"+with, "staged", "warning")
	u.contains(exitOK, "topic delete staged --dry-run"+with, "warning")
	u.contains(exitOK, "group reset-offsets g -t staged --to-earliest"+with, "warning")
	registry := user{t, []string{cli.EnvRegistry + "=" + prod}}
	if _, _, notes := registry.execute(words("schema list --timeout 1s" + with)...); !strings.Contains(notes, "warning: "+cli.EnvRegistry) {
		t.Errorf("no warning of the environment's registry: %s", notes)
	}
	u.contains(exitOK, "topic delete orders -b "+prod+with, "deleted")
	u.environ = []string{cli.EnvBootstrap + "=" + strings.Replace(staging, "127.0.0.1", "PLAINTEXT://localhost", 1)}
	u.contains(exitOK, "topic delete orders"+with, "deleted")
}

func TestFileThatNamesItsClusterWithAnotherKey(t *testing.T) {
	t.Parallel()
	prod := startBroker(t)
	u := user{t, []string{cli.EnvBootstrap + "=" + prod}}
	u.run(exitOK, words("topic create a b c")...)
	other := " --command-config " + u.file("spring.kafka.bootstrap-servers="+testport.Address(t))
	u.contains(exitUsage, "topic delete a"+other, "spring.kafka.bootstrap-servers", cli.EnvBootstrap)
	for _, text := range []string{"spring:\n  kafka:\n    bootstrap-servers:\n      - a:1\n", "spring.cloud.stream.kafka.binder.brokers=a:1"} {
		u.contains(exitUsage, "topic delete a --command-config "+u.file(text), cli.EnvBootstrap)
	}
	u.contains(exitOK, "topic list"+other, "warning")
	u.contains(exitOK, "topic delete a -b "+prod+other, "deleted")
	u.contains(exitOK, "topic delete b --command-config "+u.file("spring.kafka.bootstrap-servers="+prod), "deleted")
	u.contains(exitOK, "topic delete c --command-config "+u.file("metadata.recovery.rebootstrap.trigger.ms=1000"), "deleted")
}
