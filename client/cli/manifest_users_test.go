package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const kafkaUser = "---\napiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\nmetadata: {name: ann}\nspec: "

func TestKafkaUser(t *testing.T) {
	const acls = `authorization: {type: simple, acls: [
  {resource: {type: topic, name: a, patternType: prefix}, operations: [Read, DescribeConfigs]},
  {resource: {type: transactionalId, name: b}, operation: Write, host: 10.0.0.1, type: deny},
  {resource: {type: cluster}, operations: [IdempotentWrite]}]}`
	for spec, want := range map[string][]string{
		"{authentication: {type: tls}, " + acls + "}": {
			"allow User:CN=ann read on topics that begin with a", "allow User:CN=ann describe_configs on topics that begin with a",
			"deny User:CN=ann at 10.0.0.1 write on transactional id b", "allow User:CN=ann idempotent_write on the cluster",
		},
		"{authentication: {type: tls-external}, quotas: {requestPercentage: 5}}": {"user CN=ann map[request_percentage:5]"},
		"{quotas: {producerByteRate: 1e+06}, authorization: null}":               {"user ann map[producer_byte_rate:1e+06]"},
		"{authentication: {type: scram-sha-512}, template: {secret: {}}}":        {"ann from ann/password"},

		"{authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: s, key: k}}}}}": {"ann from s/k"},
	} {
		m, err := ParseManifest("f", []byte(kafkaUser+spec))
		if err != nil {
			t.Fatalf("%s: %v", spec, err)
		}
		var got []string
		for _, u := range m.Users {
			got = append(got, u.Name+" from "+*u.PasswordFile)
		}
		for _, entry := range m.ACLs {
			lines, _ := entry.lines()
			for _, l := range lines {
				got = append(got, l.String())
			}
		}
		for _, q := range m.Quotas {
			got = append(got, fmt.Sprint(q.Entity, " ", q.Limits))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q", spec, got)
		}
		if checkPrune(m, []string{"users", "acls", "quotas"}) == nil {
			t.Errorf("%s: --prune accepts a kind about which the file is silent", spec)
		}
	}
}

func TestUserErrorsRepeatNoPassword(t *testing.T) {
	const rule = "{authorization: {type: simple, acls: [{resource: {type: topic, name: a"
	for text, want := range map[string]string{
		"users:\n- {name: ann, password: hunter2}":                      "f:2: a password does not belong",
		"users:\n- {name: ann, password: {value: hunter2}}":             "f:2: a password does not belong",
		"users:\n- hunter2":                                             "f:2: unexpected str",
		"users:\n- \"hunter2\\n\"":                                      "f:2: unexpected str",
		"users:\n- {name: ann, password_file: a, password_env: b}":      "not both",
		"users:\n- {name: ann, mechanisms: [scram-sha-512]}":            "mechanisms needs",
		"users:\n- {name: ann, password_env: a, mechanisms: [hunter2]}": "give scram-sha-256",
		"users:\n- {name: ann}\n- {name: 'User:ann'}":                   "f:3: the name collides",
		"users:\n- {password_env: a}":                                   "no name",

		kafkaUser + "{authentication: {type: scram-sha-512, password: hunter2}}":          "f:5: unexpected str",
		kafkaUser + "{authentication: {type: scram-sha-512, password: {value: hunter2}}}": "f:5: unknown field value",
		kafkaUser + "{authentication: {type: oauth}}":                                     "f:2: authentication",
		kafkaUser + "{authorization: {type: opa}}":                                        "f:2: authorization",
		kafkaUser + "{quotas: {rate: 1}}":                                                 "unknown field rate",
		kafkaUser + rule + "}, operation: Read, operations: [Write]}]}}":                  "f:5: give operation or operations",
		kafkaUser + rule + ", patternType: match}, operation: Read}]}}":                   "f:5: patternType",
		kafkaUser + rule + "}}]}}":                                                        "f:5: give the operations",
	} {
		_, err := ParseManifest("f", []byte(text))
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
