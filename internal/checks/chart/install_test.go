//go:build e2e

package chart

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kserver/internal/properties"
)

// TestInstall checks the objects of the chart with the API server. No pod runs.
func TestInstall(t *testing.T) {
	k := startKubernetes(t)
	for crd := range strings.SplitSeq(readFile(t, "testdata/crds.yaml"), "---\n") {
		must(t, k.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", crd, nil))
	}
	t.Run("values", func(t *testing.T) { testValueSets(t, k) })
	t.Run("text", func(t *testing.T) { testText(t, k.namespace(t, "text")) })
	t.Run("password", func(t *testing.T) { testLineBreak(t, k.namespace(t, "password")) })
	t.Run("upgrades", func(t *testing.T) { testUpgrades(t, k.namespace(t, "upgrades")) })
}

// install is like upgrade, for a namespace without a kubelet, in which no hook could finish.
func (n *namespace) install(values ...string) error {
	_, err := n.helm("upgrade --install --no-hooks "+release+" "+chart, values...)
	return err
}

// Each set of values installs and upgrades, and its pods are admitted.
func testValueSets(t *testing.T, k *kubernetes) {
	for i, c := range []struct {
		values string
		pods   int
	}{
		{"", 3},
		{"{brokers: {replicas: 1}, podDisruptionBudget: {enabled: false}}", 1},
		{"{controllers: {dedicated: true}, external: {type: NodePort, allowAnonymous: true}}", 6},
		{readFile(t, "testdata/everything.yaml"), 9},
	} {
		n := k.namespace(t, fmt.Sprint("values-", i))
		must(t, n.install(c.values))
		eventually(t, func() error {
			if pods, err := list[pod](n, "pods"); len(pods) != c.pods {
				return fmt.Errorf("%s\n%d pods were admitted, want %d: %v", c.values, len(pods), c.pods, err)
			}
			return nil
		})
		must(t, n.install(c.values, "image: {tag: next}"))
	}
}

// The user's text arrives unchanged.
func testText(t *testing.T, n *namespace) {
	must(t, n.install(readFile(t, "testdata/everything.yaml")))
	var files struct{ Data map[string]string }
	must(t, n.get("configmaps/true", &files))
	for file, want := range map[string]map[string]string{
		"true-3.properties": {
			"node.id": "3", "log.retention.bytes": "0", "num.partitions": "", "log.retention.ms": "9223372036854775807",
			"log.cleaner.min.cleanable.ratio": "0.25", "auto.create.topics.enable": "false", "super.users": `User:admin;User:CN=a\, b`,
			"ssl.principal.mapping.rules": `RULE:^CN=(\w+) #: {{ "é" }}.*$/$1/L,` + "\nDEFAULT",
			"advertised.listeners": "CLIENT://true-3.true-nodes.text.svc.k8s.example:9092," +
				"INTERNAL://true-3.true-nodes.text.svc.k8s.example:9091,EXTERNAL://kafka-3.example.com:443",
		},
		"true-controller-4.properties": {"node.id": "1004", "log.retention.bytes": "10000000000", "num.partitions": "12"},
	} {
		entries, err := properties.Parse(file, files.Data[file])
		must(t, err)
		got := map[string]string{}
		for _, e := range entries {
			got[e.Key] = e.Value
		}
		for key := range want {
			if got[key] != want[key] {
				t.Errorf("%s: %s is %q, want %q", file, key, got[key], want[key])
			}
		}
	}
	var external struct {
		Metadata struct{ Annotations map[string]string }
	}
	must(t, n.get("services/true-3-external", &external))
	a := external.Metadata.Annotations
	if a["example.com/hostname"] != "kafka-3.example.com" || a["example.com/note"] != "a: \"b\"\n# {{ c }}" {
		t.Errorf("annotations %q", a)
	}
	must(t, n.get("configmaps/true-dashboard", &files))
	if files.Data["kserver.json"] != readFile(t, "../../../monitoring/grafana.json") {
		t.Error("the dashboard has changed")
	}
	var rules struct {
		Spec struct{ Groups []struct{ Rules []any } }
	}
	must(t, n.get("monitoring.coreos.com/v1 prometheusrules/true", &rules))
	if got, want := len(rules.Spec.Groups[0].Rules), strings.Count(readFile(t, "../../../monitoring/alerts.yaml"), " expr:"); got != want {
		t.Errorf("%d rules, want %d", got, want)
	}
}

// A password with a line break is refused for a new cluster. An installed one may already use it.
func testLineBreak(t *testing.T, n *namespace) {
	n.secret("echoed", map[string]string{"password": "hush\n"})
	n.secret("plain", map[string]string{"password": "hush"})
	refused(t, "a line break", n.install("auth: {secretName: echoed}"), "has a line break")
	must(t, n.install("auth: {secretName: plain}"))
	must(t, n.install("auth: {secretName: echoed}"))
}

func testUpgrades(t *testing.T, n *namespace) {
	must(t, n.install())
	for values, reason := range map[string]string{
		"brokers: {replicas: 2}":              "voters cannot shrink from 3 to 1",
		"brokers: {storage: {size: 1Ti}}":     "kubectl delete statefulset --cascade=orphan kafka",
		"brokers: {storage: {className: a}}":  "brokers.storage cannot change",
		"brokers: {journal: {enabled: true}}": "brokers.journal cannot change",
		"controllers: {dedicated: true}":      "controllers.dedicated cannot change from false to true",
		"tls: {secretName: a}":                "cannot change from PLAINTEXT to SSL",
		"auth: {secretName: a}":               "cannot change from PLAINTEXT to SASL_PLAINTEXT",
		"clusterDomain: other":                "clusterDomain cannot change",
		"fullnameOverride: other":             "fullnameOverride cannot change",
	} {
		refused(t, values, n.install(values), reason)
	}

	// Only some changes restart the pods.
	template := func() string {
		var set struct{ Spec struct{ Template any } }
		must(t, n.get("apps/v1 statefulsets/kafka", &set))
		return fmt.Sprint(set)
	}
	before := template()
	for _, c := range []struct {
		values   string
		restarts bool
	}{{"brokers: {replicas: 5}", false}, {"config: {lost.log.dirs: a}", false}, {"config: {num.partitions: 2}", true}} {
		must(t, n.install(c.values))
		if restarts := template() != before; restarts != c.restarts {
			t.Errorf("%s restarts the pods: %t", c.values, restarts)
		}
	}

	// The manual's way to grow the volumes keeps the pods.
	names := func() (uids []string) {
		pods, err := list[pod](n, "pods?labelSelector=apps.kubernetes.io/pod-index%3D0")
		must(t, err)
		for _, p := range pods {
			uids = append(uids, p.Metadata.UID)
		}
		return uids
	}
	pods := names()
	n.orphanPods(t)
	must(t, n.install("{config: {num.partitions: 2}, brokers: {storage: {size: 1Ti}}}"))
	if after := names(); len(pods) != 1 || !slices.Equal(after, pods) {
		t.Errorf("the first pod was %v, and is %v", pods, after)
	}
}

// orphanPods deletes the StatefulSet of the brokers, and keeps its pods.
func (n *namespace) orphanPods(t *testing.T) {
	must(t, n.call("DELETE", n.path("apps/v1 statefulsets/kafka"), "propagationPolicy: Orphan", nil))
	eventually(t, func() error {
		if n.get("apps/v1 statefulsets/kafka", nil) == nil {
			return fmt.Errorf("the StatefulSet is still there")
		}
		return nil
	})
}
