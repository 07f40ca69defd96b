//go:build e2e

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kserver/internal/testkit"
	"kserver/security/certificates/certificatestest"
)

// TestMistakesBetweenNodes: both the connecting node (1) and the accepting node (2) log which setting to change.
func TestMistakesBetweenNodes(t *testing.T) {
	t.Parallel()
	const protocols = "listener.security.protocol.map"
	ours, other := certificatestest.New(t, "ours"), certificatestest.New(t, "other")
	tls := func(ca *certificatestest.Authority, host string) []string {
		pair := ca.Issue(t, "node", nil, host)
		return []string{
			protocols, "CONTROLLER:SSL", "ssl.client.auth", "required", "ssl.keystore.type", "PEM", "ssl.truststore.type", "PEM",
			"ssl.keystore.key", pair.Key, "ssl.keystore.certificate.chain", pair.Certificate, "ssl.truststore.certificates", ca.Certificate,
		}
	}
	login := func(mechanism, module string) []string {
		return []string{
			protocols, "CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms", mechanism, "sasl.mechanism.controller.protocol", mechanism,
			"listener.name.controller." + strings.ToLower(mechanism) + ".sasl.jaas.config", "org.apache.kafka.common.security." + module + ";",
		}
	}
	plain := func(password string) []string {
		return login("PLAIN", `plain.PlainLoginModule required username="node" password="`+password+`" user_node="`+password+`"`)
	}
	authorized := slices.Concat(plain("a"), testkit.OpenACLs[:2])
	const jaas = "listener.name.controller.plain.sasl.jaas.config"
	for name, test := range map[string]struct{ first, second, caller, called []string }{
		"no ClusterAction": {authorized, authorized,
			[]string{"does not authorize", "node=2", "User:node", "super.users"}, []string{"is not authorized", "node=1", "User:node", "super.users"}},
		"password": {plain("a"), plain("b"),
			[]string{"rejects this node's credentials", "node=2", "User:node", jaas}, []string{"another node failed to authenticate", "node=1", jaas}},
		"mechanism": {login("SCRAM-SHA-256", `scram.ScramLoginModule required username="node" password="a"`), plain("a"),
			[]string{"node=2", "sasl.mechanism.controller.protocol"}, []string{"another node failed to authenticate", "node=1", "sasl.enabled.mechanisms"}},
		"SASL to plaintext": {plain("a"), nil, []string{"node=2", "User:node", protocols}, []string{"node=1", "sasl_here=false", protocols}},
		"plaintext to SASL": {nil, plain("a"), []string{"node=2", "ANONYMOUS", protocols}, []string{"node=1", "sasl_here=true", protocols}},
		"TLS to plaintext":  {tls(ours, "127.0.0.1"), nil, []string{"node=2", "principal=", protocols}, []string{"uses TLS", protocols}},
		"plaintext to TLS":  {nil, tls(ours, "127.0.0.1"), []string{"node=2", "principal=", protocols}, []string{"a plaintext client connected", protocols}},
		"host": {tls(ours, "127.0.0.1"), tls(ours, "elsewhere"),
			[]string{"does not match its host name", "node=2", "User:CN=node", "ssl.keystore.location"}, []string{"refused the TLS", "ssl.keystore.location"}},
		"CA": {tls(ours, "127.0.0.1"), tls(other, "127.0.0.1"),
			[]string{"not trusted", "node=2", "ssl.truststore.location"}, []string{"refused the TLS", "ssl.truststore.location"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRestartable(t, "PLAINTEXT", []string{"controller", "controller"})
			c.set(1, test.first...)
			c.set(2, test.second...)
			caller, called := attemptStart(t, c.config(1)), attemptStart(t, c.config(2))
			waitFor(t, "the line of the caller", func() bool { return caller.Line(test.caller...) != "" })
			waitFor(t, "the line of the node that is called", func() bool { return called.Line(test.called...) != "" })
		})
	}
}

// TestSwappedControllers: a node that has the addresses of two controllers swapped does not mistake
// one for the other.
func TestSwappedControllers(t *testing.T) {
	t.Parallel()
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "controller", "controller"})
	v := c.config(1).Broker.Quorum.Voters
	v[1].Port, v[2].Port = v[2].Port, v[1].Port
	var voters []string
	for _, one := range v {
		voters = append(voters, fmt.Sprintf("%d@%s:%d", one.ID, one.Host, one.Port))
	}
	c.set(1, "controller.quorum.voters", strings.Join(voters, ","))
	log := attemptStart(t, c.config(1))
	attemptStart(t, c.config(2))
	waitFor(t, "the wrong node in the log", func() bool { return log.Line("the wrong node responds", "node=3", "has node id 2") != "" })
}

// TestBrokerOfAnotherCluster: a broker that finds only another cluster does not wait for the end of its registration timeout.
func TestBrokerOfAnotherCluster(t *testing.T) {
	c := newRestartable(t, "PLAINTEXT", []string{"controller", "broker"})
	c.start(1)
	c.set(2, "cluster.id", "cV5ftsbGSEyJ7F5UgT3XRQ", "initial.broker.registration.timeout.ms", "4000")
	if err := attemptStart(t, c.config(2)).wait(); err == nil || !strings.Contains(err.Error(), "belong to cluster cV5ftsbGSEyJ7F5UgT3XRQ") {
		t.Errorf("got %v", err)
	}
}
