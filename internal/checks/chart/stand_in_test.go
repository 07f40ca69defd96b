//go:build e2e

package chart

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kserver/security/certificates/certificatestest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// standIn is a cluster whose pods are run by the type kubelet.
type standIn struct {
	*cluster
	*kubelet
	*namespace
}

func newStandIn(t *testing.T) *standIn {
	n := startKubernetes(t).namespace(t, "test")
	k := startKubelet(n)
	return &standIn{namespace: n, kubelet: k, cluster: &cluster{
		namespace: n, values: []string{patient}, command: func(command string) (string, error) { return k.exec("kafka-0", command) },
		options: []kgo.Opt{kgo.SeedBrokers(n.serviceName(release) + ":9092"), kgo.Dialer(k.dial)},
	}}
}

// A cluster with TLS, SCRAM, ACLs, racks, external access and dedicated controllers works, and survives an update and an outage.
func TestSecuredCluster(t *testing.T) {
	const password, external = `a"b\n $(POD_NAME) ${env:HOME};`, "kafka.example"
	c := newStandIn(t)
	authority := c.secure(c.dial, c.serviceName("kafka"), c.serviceName("*.kafka-nodes"))
	outside := authority.Issue(t, "kafka", nil, external)
	c.secret("public", map[string]string{"tls.crt": outside.Certificate, "tls.key": outside.Key})
	c.secret("admin", map[string]string{"password": password})
	c.secret("alice", map[string]string{"word": "hush\n"})

	c.change(`{controllers: {dedicated: true}, racks: {enabled: true}, tls: {secretName: tls, externalSecretName: public},
		auth: {secretName: admin, users: [{name: alice, secretName: alice, key: word}]}, external: {type: NodePort, host: ` + external + `}}`)
	c.awaitVoters(3)
	c.kserver("topic create " + topic + " --partitions 6")
	c.kserver("acl add --user alice --topic " + topic + " read write")

	fromOutside := kgo.SeedBrokers(external + ":30093")
	m, err := kadm.NewClient(c.client(fromOutside, login("admin", password))).BrokerMetadata(c.context())
	must(t, err)
	var brokers []string
	for _, b := range m.Brokers {
		if b.Rack != nil {
			brokers = append(brokers, fmt.Sprintf("%d %s:%d %s", b.NodeID, b.Host, b.Port, *b.Rack))
		}
	}
	want := []string{"0 kafka.example:30092 zone-0", "1 kafka.example:30093 zone-1", "2 kafka.example:30094 zone-2"}
	if !slices.Equal(brokers, want) {
		t.Errorf("brokers %q, want %q", brokers, want)
	}
	if err := c.client(login("admin", "wrong")).Ping(c.context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a wrong password: %v", err)
	}
	c.options = append(c.options, login("alice", "hush"))
	c.awaitReplicasOn(0, 1, 2)
	if _, err := kadm.NewClient(c.client()).DeleteTopic(c.context(), topic); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("deleting without an ACL: %v", err)
	}
	c.produce(100)
	c.produce(100, fromOutside)

	c.checkUpdateWaits()
	c.checkRecords(fromOutside)

	t.Log("deleting all pods at once")
	c.restartAll()
	c.produce(100)
	c.checkRecords()

	c.change("brokers: {replicas: 4}")
	c.awaitReplicasOn(0, 1, 2, 3)
	c.change("brokers: {replicas: 3}")
	c.awaitReplicasOn(0, 1, 2)

	// Two brokers cannot hold three replicas, so the drain fails and the third broker stays.
	third := c.pod("kafka-2")
	_, err = c.helm("upgrade "+release+" "+chart, append(c.values, "brokers: {replicas: 2}")...)
	refused(t, "too few brokers", err, "kafka-drain")
	c.settle()
	if c.pod("kafka-2") != third {
		t.Error("kafka-2 was removed without a drain")
	}
	c.checkRecords()
}

// The nodes' password and the CA change under load, by the steps of the manual.
func TestNewSecrets(t *testing.T) {
	c := newStandIn(t)
	names := []string{c.serviceName("kafka"), c.serviceName("*.kafka-nodes")}
	old, next := c.secure(c.dial, names...), certificatestest.New(t, "Next")
	c.roots.AppendCertsFromPEM([]byte(next.Certificate))
	for _, user := range []string{"admin", "admin-2", "alice"} {
		c.secret(user, map[string]string{"password": `of "` + user})
	}
	c.change("{tls: {secretName: tls}, auth: {secretName: admin, users: [{name: alice, secretName: alice}]}}")
	c.kserver("topic create " + topic + " --partitions 6")
	c.kserver("acl add --user alice --topic " + topic + " read write")
	c.kserver("acl add --user alice --group readers read")
	c.kserver("cluster health")
	c.options = append(c.options, login("alice", `of "alice`))
	l := c.startLoad()

	c.kserver("user add admin --password-file /run/secrets/kserver/auth/password")
	for i, step := range []struct {
		auth    string
		issuer  *certificatestest.Authority
		trusted string
	}{
		{"{users: [{name: admin-2, secretName: admin-2}], superUsers: ['User:admin-2']}", old, old.Certificate + next.Certificate},
		{"{username: admin-2, secretName: admin-2, users: [], superUsers: ['User:admin']}", next, old.Certificate + next.Certificate},
		{"{superUsers: []}", next, next.Certificate},
	} {
		name, pair := fmt.Sprint("tls-", i), step.issuer.Issue(t, "kafka", nil, names...)
		c.secret(name, map[string]string{"tls.crt": pair.Certificate, "tls.key": pair.Key, "ca.crt": step.trusted})
		c.change(fmt.Sprintf("{auth: %s, tls: {secretName: %s}}", step.auth, name))
		t.Log("the longest wait for an acknowledgement:", l.await())
	}
	c.kserver("user remove admin")
	c.kserver("cluster health")
	l.finish()
}

// checkUpdateWaits starts a rolling update in which the first pod to restart cannot catch up.
func (c *standIn) checkUpdateWaits() {
	c.kserver("config set topic " + topic + " follower.replication.throttled.replicas=*")
	c.kserver("config set broker 2 follower.replication.throttled.rate=1")
	others := []*runningPod{c.pod("kafka-0"), c.pod("kafka-1")}
	c.hold("kafka-2")
	c.values = append(c.values, "brokers: {config: {num.partitions: 2}}")
	must(c.t, c.install(c.values...))
	c.await("kafka-2 has stopped", func() bool { return c.pod("kafka-2") == nil })
	c.produce(3000)
	c.hold()

	var restarted *runningPod
	c.await("kafka-2 serves clients", func() bool {
		restarted = c.pod("kafka-2")
		return restarted != nil && restarted.serves("metrics", "/readyz")
	})
	probes := restarted.probes.Load()
	c.await("kafka-2 has been probed", func() bool { return restarted.probes.Load() > probes+10 })
	if restarted.ready.Load() || c.pod("kafka-0") != others[0] || c.pod("kafka-1") != others[1] {
		c.t.Fatal("the update has not waited for the replicas of kafka-2")
	}
	for _, address := range []string{c.serviceName("kafka-2.kafka-nodes") + ":9092", "kafka.example:30094"} {
		if target, _ := c.route(address); !strings.HasPrefix(target, restarted.ip+":") {
			c.t.Errorf("clients cannot reach %s while it catches up", address)
		}
	}
	c.kserver("config set broker 2 follower.replication.throttled.rate=1000000000")
	c.settle()
	if c.pod("kafka-0") == others[0] {
		c.t.Error("the update has not replaced kafka-0")
	}
}

// restartAll deletes all pods at once, and waits until their successors are ready.
func (c *standIn) restartAll() {
	pods, err := list[pod](c.namespace, "pods?labelSelector=app.kubernetes.io/name%3Dkserver")
	must(c.t, err)
	must(c.t, c.call("DELETE", c.path("pods"), "", nil))
	for _, p := range pods {
		c.await(p.Metadata.Name+" is ready again", func() bool {
			r := c.pod(p.Metadata.Name)
			return r != nil && r.Metadata.UID != p.Metadata.UID && r.ready.Load()
		})
	}
}

// One node grows into a cluster, which then scales down and up again.
func TestScaling(t *testing.T) {
	c := newStandIn(t)
	c.change("{brokers: {replicas: 1}, external: {type: NodePort, allowAnonymous: true}}")
	c.kserver("topic create " + topic + " --partitions 10")
	fromOutside := kgo.SeedBrokers(hostIP + ":30092")
	c.produce(100, fromOutside)

	c.change("brokers: {replicas: 3}")
	c.awaitVoters(3)
	c.kserver("topic alter --all --replicas 3")
	c.awaitReplicasOn(0, 1, 2)
	c.produce(100)

	first := c.pod("kafka-0")
	c.change("brokers: {replicas: 5}")
	c.awaitReplicasOn(0, 1, 2, 3, 4)
	c.awaitVoters(3)

	// Without the drain, these partitions would go offline with their only replica.
	c.kserver("topic create single --partitions 5 --replicas 1")
	c.change("brokers: {replicas: 3}")
	c.kserver("cluster health")
	c.awaitReplicasOn(0, 1, 2)
	if out := c.kserver("cluster"); strings.Contains(out, "kafka-3") || strings.Contains(out, "kafka-4") {
		t.Errorf("the cluster still knows the removed nodes:\n%s", out)
	}

	// One broker returns with its old volume, and the other with a new one.
	c.loseVolume("kafka-4")
	c.change("brokers: {replicas: 5}")
	c.awaitReplicasOn(0, 1, 2, 3, 4)
	c.checkRecords(fromOutside)
	if c.pod("kafka-0") != first {
		t.Error("scaling has restarted kafka-0")
	}
}

// The manual's steps add a volume for the journal to a running cluster, and remove it again.
func TestJournalVolume(t *testing.T) {
	c := newStandIn(t)
	c.change("brokers: {replicas: 3}")
	c.kserver("topic create " + topic + " --partitions 3")
	for _, enabled := range []bool{true, false} {
		c.produce(100)
		c.orphanPods(t)
		c.begin(fmt.Sprintf("brokers: {journal: {enabled: %t}}", enabled))
		for _, name := range []string{"kafka-0", "kafka-1", "kafka-2"} {
			c.deletePod(name)
			c.await(name+" is ready", func() bool { p := c.pod(name); return p != nil && p.ready.Load() })
		}
		c.settle()
		if out := c.kserver("config get broker 0"); strings.Contains(out, "/var/lib/kserver-journal") != enabled {
			t.Errorf("enabled %t:\n%s", enabled, out)
		}
		c.checkRecords()
	}
}

// One volume is lost, and later two of three. The manual's steps bring the cluster back each time.
func TestRecovery(t *testing.T) {
	c := newStandIn(t)
	c.change("brokers: {replicas: 3}")
	c.kserver("topic create " + topic + " --partitions 3")
	c.produce(100)
	c.awaitReplicasOn(0, 1, 2)

	survivor := c.pod("kafka-1")
	log, advice := c.pod("kafka-0").log, regexp.MustCompile(`lost\.log\.dirs=([\w-]+)`)
	c.destroy("kafka-0")
	c.hold()
	c.await("the log names the lost directory", func() bool { return advice.MatchString(readFile(t, log)) })
	c.begin("config: {lost.log.dirs: '" + advice.FindStringSubmatch(readFile(t, log))[1] + "'}")
	c.await("kafka-0 is ready", func() bool { return c.pod("kafka-0").ready.Load() })
	c.awaitReplicasOn(0, 1, 2)
	if c.pod("kafka-1") != survivor {
		t.Error("lost.log.dirs has restarted another pod")
	}

	c.destroy("kafka-0", "kafka-2")
	c.begin("recovery: {pod: kafka-1}")
	log = survivor.log
	c.deletePod("kafka-1")
	c.hold() // only now: while kafka-1 still leads the quorum, it would give them the metadata, and need no recovery
	c.await("the log has the plan", func() bool { return strings.Contains(readFile(t, log), "Nothing was changed") })

	c.begin("recovery: {confirm: true}")
	c.deletePod("kafka-1")
	c.awaitVoters(3)

	t.Log("deleting all pods while the recovery is still confirmed")
	c.restartAll()
	if n := strings.Count(readFile(t, log), "Recovered: node"); n != 1 {
		t.Errorf("kafka-1 has made %d recoveries", n)
	}
	c.change("recovery: {pod: '', confirm: false}")
	c.awaitReplicasOn(0, 1, 2)
	c.produce(100)
	c.checkRecords()
}

// destroy stops pods and empties their volumes. They start again after the next call of hold.
func (c *standIn) destroy(pods ...string) {
	c.hold(pods...)
	for _, name := range pods {
		c.deletePod(name)
		c.loseVolume(name)
	}
}

// deletePod deletes a pod, and waits until it has stopped.
func (c *standIn) deletePod(name string) {
	old := c.pod(name)
	must(c.t, c.call("DELETE", c.path("pods/"+name), "", nil))
	c.await(name+" has stopped", func() bool { return c.pod(name) != old })
}

// loseVolume destroys the data of a pod that is not running.
func (c *standIn) loseVolume(pod string) {
	_, err := os.Stat(c.claim("data-" + pod))
	must(c.t, errors.Join(err, os.RemoveAll(c.claim("data-"+pod))))
}
