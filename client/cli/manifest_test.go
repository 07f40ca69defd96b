package cli

import (
	"fmt"
	"strings"
	"testing"
)

const kafkaTopic = "apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaTopic\n"

func TestManifestSpellings(t *testing.T) {
	const spec = "partitions: '3', replicas: 2, config: {cleanup.policy: 'compact,delete'}"
	for _, text := range []string{
		"topics: [{name: a, " + spec + "}]",
		"---\n# empty\n---\ntopics: [{name: a, partitions: 3, replicas: 2, config: {cleanup.policy: 'compact,delete'}}]\n---\n",
		kafkaTopic + "metadata: {name: a, creationTimestamp: null}\nstatus: {x: 1}\nspec: {" + spec + "}\n---\nacls: []",
		kafkaTopic + "metadata: {name: b}\nspec: {topicName: a, partitions: 3, replicas: '2', config: {cleanup.policy: [compact, delete]}}",
		kafkaTopic + "spec: {topicName: __consumer_offsets}\n---\n" + kafkaTopic + "metadata: {name: a}\nspec: {" + spec + "}",
		"kind: List\nitems: [{apiVersion: kafka.strimzi.io/v1, kind: KafkaTopic, metadata: {name: a}, spec: {" + spec + "}}]",
	} {
		m, err := ParseManifest("f", []byte(text))
		if err != nil || len(m.Topics) != 1 || !strings.HasPrefix(fmt.Sprint(m.Topics[0]), "{a 3 2 map[cleanup.policy:compact,delete] f:") {
			t.Errorf("%q: %v, %v", text, m, err)
		}
	}
}

func TestManifestErrorsNameTheLine(t *testing.T) {
	const acl = "acls:\n- {principal: 'User:a', resource: topic, name: t, operations: [read]}\n- "
	for text, want := range map[string]string{
		"# nothing\n":                                                 "f is empty",
		"topics:\n- name: a\n  partition: 3\n":                        "f:3: unknown field partition",
		"topics:\n- name: a\n  partitions: many\n":                    "f:3: partitions: give a number",
		"topics:\n- name: a\n  partitions: 1.5\n":                     "f:3: partitions: give a number",
		"topics:\n- name: a\n  replicas: 0\n":                         "f:3: replicas: give a number",
		"topics:\n- name: a\n  config:\n    retention.ms:\n":          "f:4: a value is missing",
		"topics: []\nacls:\n":                                         "f:2: a value is missing",
		"topics: []\ntopics: []\n":                                    "f:2: mapping key",
		"topics: []\n---\ntopics: []\n":                               "f:3: a second document",
		"topics:\n- name: a\n\tpartitions: 1\n":                       "found a tab",
		"topics:\n- name: a.b\n- name: a_b\n":                         "f:3: the name collides with that in line 2",
		"topics:\n- name: __consumer_offsets\n":                       "f:2: the cluster manages",
		"topics:\n- name: \"\\e\"\n":                                  `f:2: "\x1b" is not a valid topic name`,
		"topics:\n- partitions: 1\n":                                  "f:2: the topic has no name",
		"quotas:\n- {ip: '::1', user: a}\n":                           "f:2: select the clients",
		"quotas:\n- {user: a, limits: {rate: 1}}\n":                   "f:2: unknown quota rate",
		acl + "{principal: a}":                                        "f:3: principal",
		acl + "{principal: 'User:a', resource: any}":                  "f:3: resource",
		acl + "{principal: 'User:a', resource: topic}":                "f:3: the resource has no name",
		acl + "{principal: 'User:a', resource: cluster}":              "f:3: give the operations",
		acl + "{principal: 'U:a', resource: cluster, pattern: match}": "f:3: pattern",

		"---\n---\n":                             "f is empty",
		"kind: List\nitems: [null, !!null {}]":   "f is empty",
		"- a\n":                                  "f:1: unexpected seq",
		"topics: [{name: a, replicas: '0'}]":     "f:1: replicas: give a number",
		"kind: KafkaUser\nmetadata: {name: ann}": "f:1: KafkaUser ann",
		"&a {kind: List, items: [*a]}":           "f:1: List",
		"kind: KafkaTopic\napiVersion: other/v1": "only Strimzi",
		kafkaTopic + "spec: {partition: 3}":      "f:3: unknown field partition",
		kafkaTopic + "partitions: 3":             "f:3: unknown field partitions",
		kafkaTopic + "spec: {partitions: 1.5}":   "f:3: partitions: give a number",
		kafkaTopic + "spec: {config: {a: }}":     "f:3: a value is missing",

		kafkaTopic + "metadata: {name: a}\n---\ntopics: [{name: a}]":          "f:5: the name collides with that in line 1",
		kafkaTopic + "metadata: {annotations: {strimzi.io/managed: 'false'}}": "is skipped",
		kafkaTopic + "metadata: {labels: {strimzi.io/cluster: a}}\n---\n" +
			kafkaTopic + "metadata: {labels: {strimzi.io/cluster: b}}": "f:5: the objects belong to two clusters",
	} {
		if _, err := ParseManifest("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestManifestFromHelm(t *testing.T) {
	const other = "{kind: Service, metadata: {labels: {a: b, a: c}}, spec: {x: 1, x: 2}, spec: {}}"
	const topic = kafkaTopic + "metadata: {name: 1e3}\n" +
		"spec: {partitions: 3.0, config: {a: 8.64e+07, b: '1e+06', c: 9.223372036854776e+18, d: 1.5, e: 9007199254740993}}\n"
	const want = "{1e3 3 0 map[a:86400000 b:1000000 c:9223372036854775807 d:1.5 e:9007199254740993]"
	for _, text := range []string{topic, topic + "---\n" + other, topic + "---\nkind: List\nitems: [" + other + "]"} {
		if m, err := ParseManifest("f", []byte(text)); err != nil || !strings.HasPrefix(fmt.Sprint(m.Topics[0]), want) {
			t.Errorf("%q: %v, %v", text, m, err)
		}
	}
	for _, text := range []string{
		topic + topic, topic + "kind: Service", kafkaTopic + "spec: {config: {a: 1, a: 2}}", "{kind: List, items: [], items: []}",
	} {
		if _, err := ParseManifest("f", []byte(text)); err == nil || !strings.Contains(err.Error(), "mapping key") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
