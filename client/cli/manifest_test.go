package cli

import (
	"strings"
	"testing"
)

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
		"topics: []\n---\ntopics: []\n":                               "f:2: a second document",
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
	} {
		if _, err := ParseManifest("f", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
