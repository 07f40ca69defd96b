package interop

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"kserver/interop/broker"
)

// TestSecretsChangeUnderLoad follows docs/secrets.md while Java clients run, which must see no error. The brokers log in to each
// other by SCRAM. The controllers and the clients use tokens from Keycloak.
func TestSecretsChangeUnderLoad(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("the steps are kserver's")
	}
	javaTools(t)
	provider := startKeycloak(t)
	old, err := newSecured(t.TempDir())
	available(t, err)
	next, err := newSecured(t.TempDir())
	available(t, err)
	join := func(paths ...string) (text string) {
		for _, path := range paths {
			part, err := os.ReadFile(path)
			available(t, err)
			text += string(part)
		}
		return text
	}
	bothCAs := join(old.file("ca.pem"), next.file("ca.pem"))
	trust := "ssl.truststore.type=PEM\nssl.truststore.location=" + writeFile(t, "both.pem", bothCAs) + "\n"

	const jaasKey, oauth = "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config", "sasl.oauthbearer."
	var settings map[string]string
	nodes := startClusterWith(t, 3, func(spec *broker.Spec) {
		spec.TLS, settings = old.trust(), spec.Settings
		spec.TLS.RootCAs.AddCert(next.authority.Leaf)
		maps.Copy(settings, old.nodeSettings())
		maps.Copy(settings, map[string]string{
			"listener.security.protocol.map": "CONTROLLER:SASL_SSL,SASL_SSL:SASL_SSL", "sasl.enabled.mechanisms": wayScram + ",OAUTHBEARER",
			"sasl.mechanism.controller.protocol": "OAUTHBEARER", "security.inter.broker.protocol": "SASL_SSL", jaasKey: scramLogin("node"),
			"super.users":                 "User:admin;User:node;User:node-2",
			"cluster.initial.scram.users": fmt.Sprintf("%s=[name=admin,password=%q]", wayScram, passwordOf("admin")),
			oauth + "jwks.endpoint.url":   provider.keys, oauth + "token.endpoint.url": provider.tokens,
			oauth + "expected.issuer": provider.realm, oauth + "expected.audience": "kafka", oauth + "sub.claim.name": "azp",
			oauth + "client.credentials.client.id": "node", oauth + "client.credentials.client.secret": "node",
		})
	})
	admin := writeFile(t, "admin.properties", old.properties(wayScram, "scram.ScramLoginModule", "admin", passwordOf("admin"))+trust)
	run := func(line, input string) {
		t.Helper()
		args := append(strings.Fields(line), "-b", addresses(nodes), "--command-config", admin)
		cmd := exec.CommandContext(testContext(t), suite.spec.Binary, args...)
		cmd.Stdin = strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	run("topic create steady --partitions 6", "")
	run("acl add --user app --topic steady read write", "")
	run("acl add --user app --group steady read", "")
	run("cluster health --wait", "")
	progress := startSteadyClients(t, addresses(nodes), provider, trust)
	progress("the start")
	restart := func() {
		for _, b := range nodes {
			available(t, errors.Join(b.Terminate(), b.Run(testContext(t))))
			run("cluster health --wait", "")
			progress(fmt.Sprint("the restart of node ", b.ID()))
		}
	}

	run("user add node", passwordOf("node"))
	run("user add node-2", passwordOf("node-2"))
	settings[jaasKey] = scramLogin("node-2")
	restart()
	run("user remove node", "")
	progress("the change of the password")

	steps := [][2]string{{"ca.pem", bothCAs}, {"broker.pem", join(next.file("broker.pem"))}, {"ca.pem", join(next.file("ca.pem"))}}
	for i, step := range steps {
		available(t, os.Rename(writeFile(t, "new", step[1]), old.file(step[0])))
		for _, b := range nodes {
			eventually(t, "the reload on both listeners", func() error {
				if log, err := b.Output(); strings.Count(log, "certificates reloaded") < 2*(i+1) {
					return errors.Join(err, errors.New(log))
				}
				return nil
			})
		}
	}
	progress("the change of the CA")

	provider.delay.Store(int64(4 * time.Second))
	provider.rotateKey()
	progress("the change of the provider's key")
	restart()
}

// startSteadyClients runs SteadyClients.java. progress waits until more records have been produced and consumed.
func startSteadyClients(t *testing.T, brokers string, provider *keycloak, trust string) (progress func(after string)) {
	const oauth = securityPackage + "oauthbearer."
	cmd := javaTools(t).Start(t.Context(), "SteadyClients", brokers, "steady")
	cmd.Env = append(os.Environ(), "JAVA_TOOL_OPTIONS=-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+provider.tokens,
		"INTEROP_PROPERTIES="+writeFile(t, "app.properties", trust+strings.Join([]string{
			"security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url=" + provider.tokens,
			"sasl.login.callback.handler.class=" + oauth + "OAuthBearerLoginCallbackHandler",
			"sasl.jaas.config=" + oauth + `OAuthBearerLoginModule required clientId="app" clientSecret="app";`,
		}, "\n")))
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	available(t, err)
	out, err := cmd.StdoutPipe()
	available(t, errors.Join(err, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() }) // killed with the test's context
	lines := bufio.NewScanner(out)
	return func(after string) {
		t.Helper()
		defer time.AfterFunc(testTimeout, func() { _ = cmd.Process.Kill() }).Stop()
		if _, err := in.Write([]byte{0}); err != nil || !lines.Scan() || !strings.HasPrefix(lines.Text(), "consumed") {
			t.Fatalf("the clients have failed or stalled after %s: %s", after, lines.Text())
		}
		t.Logf("%s after %s", lines.Text(), after)
	}
}
