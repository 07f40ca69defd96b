package interop

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kserver/interop/broker"
)

// The file that kserver export writes for Apache Kafka gives a kserver that exports the same file.
func TestExportFromKafkaApplyToKserver(t *testing.T) {
	javaTools(t)
	if suite.spec.Kind != broker.Kserver {
		t.Skip("needs kserver")
	}
	start := func(kind broker.Kind) *broker.Broker {
		return restartableWith(t, func(spec *broker.Spec) {
			spec.Kind, spec.Heap, spec.Settings = kind, "400m", map[string]string{
				"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
			}
		})
	}
	kafka, ours := start(broker.Apache), start(broker.Kserver)
	run := func(b *broker.Broker, input, line string) (string, error) {
		cmd := exec.CommandContext(testContext(t), suite.spec.Binary, strings.Fields(line+" --timeout 1m -b "+b.Addr())...)
		var stderr strings.Builder
		cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
		out, err := cmd.Output()
		if err != nil {
			err = fmt.Errorf("%s: %s: %w\n%s%s", b.Kind(), line, err, out, &stderr)
		}
		return string(out), err
	}
	must := func(b *broker.Broker, input, line string) string {
		t.Helper()
		out, err := run(b, input, line)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	// converge applies a file, and waits until the broker's metadata has the changes.
	converge := func(b *broker.Broker, file, flags string) {
		t.Helper()
		must(b, file, "apply -f - "+flags)
		eventually(t, "nothing is left to apply", func() error {
			_, err := run(b, file, "apply -f - --dry-run "+flags)
			return err
		})
	}
	converge(kafka, `
topics:
  - {name: orders, partitions: 3, config: {retention.ms: 9223372036854775807, compression.type: zstd, preallocate: False}}
  - {name: "123", config: {cleanup.policy: "compact, delete", min.cleanable.dirty.ratio: 1}}
  - {name: users.v1, config: {min.cleanable.dirty.ratio: 0.00010}}
acls:
  - {principal: "User:CN=ann,O=shop", resource: topic, name: ord, pattern: prefixed, operations: [write, read]}
  - {principal: "User:*", host: 127.0.0.2, permission: deny, resource: group, name: "*", operations: [all]}
  - {principal: "User:bob", resource: cluster, operations: [idempotent_write]}
  - {principal: "User:bob", resource: transactional_id, name: pay, operations: [write]}
quotas:
  - {user: <default>, limits: {request_percentage: 250.5}}
  - {user: ann, client_id: shop, limits: {producer_byte_rate: 1e6, consumer_byte_rate: 2097152}}
  - {ip: 127.0.0.2, limits: {connection_creation_rate: 10}}
`, "")
	file := must(kafka, "", "export")
	if strings.Count(file, "\n  - ") != 10 {
		t.Errorf("want 3 topics, 4 entries of ACLs and 3 of quotas:\n%s", file)
	}
	converge(ours, file, "")
	if again := must(ours, "", "export"); again != file {
		t.Errorf("Kafka:\n%s\nkserver:\n%s", file, again)
	}
	// Kafka can neither compare a password nor name its super users.
	password := filepath.Join(t.TempDir(), "ann")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	users := "users: [{name: ann, password_file: " + password + "}]"
	must(kafka, users, "apply -f -")
	for _, c := range []struct{ file, flags, want string }{
		{users, "--dry-run", "cannot tell whether the password differs"},
		{"users: []", "--prune users", "does not tell its super users"},
		{"users: [{name: ann, password_file: ann}]", "--prefix an --password-dir " + filepath.Dir(password), "sets no passwords here"},
		{"acls: [{principal: 'Group:a', resource: group, name: a, operations: [read]}]", "--dry-run", "Group:a matches nobody"},
	} {
		eventually(t, c.want, func() error {
			if _, err := run(kafka, c.file, "apply -f - "+c.flags); !strings.Contains(fmt.Sprint(err), c.want) {
				return fmt.Errorf("%s: %v", c.file, err)
			}
			return nil
		})
	}
	must(kafka, users, "apply -f -")
	must(kafka, "", "user remove ann --purge")
	const empty = "topics: []\nusers: []\nacls: []\nquotas: []\n"
	converge(kafka, empty, "--prune topics,acls,quotas")
	if left := must(kafka, "", "export"); left != empty {
		t.Errorf("Kafka still has:\n%s", left)
	}
}
