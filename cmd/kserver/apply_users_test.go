//go:build e2e

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"kserver/client"
	"kserver/client/cli"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/testport"
	"kserver/security/sasl"
)

// startForUsers starts a broker with ACLs. admin connects without SCRAM, and users log in at address. shop-root is a super user too.
func startForUsers(t *testing.T) (admin user, address string) {
	address = testport.Address(t)
	open := startBroker(t, testkit.Pairs(configs.FlagSetting, []string{
		"listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://" + address, "sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512",
		configs.AuthorizerClass, "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS;User:shop-root",
	})...)
	return user{t, []string{cli.EnvBootstrap + "=" + open}}, address
}

// directory returns a new directory with files, given as names and contents.
func directory(t *testing.T, files ...string) string {
	dir := t.TempDir()
	for file := range slices.Chunk(files, 2) {
		name := filepath.Join(dir, file[0])
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(file[1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func (u user) runAll(lines ...string) {
	u.t.Helper()
	for _, line := range lines {
		u.run(exitOK, words(line)...)
	}
}

func TestApplyPasswords(t *testing.T) {
	t.Parallel()
	admin, address := startForUsers(t)
	admin.environ = append(admin.environ, "BOB=of bob\n")
	apply := func(password string) []string {
		dir := directory(t, "ann", password, "users.yaml", "users: [{name: ann, password_file: ann}, {name: bob, password_env: BOB}]")
		return []string{"apply", "-f", filepath.Join(dir, "users.yaml")}
	}
	admin.fails(exitFailed, "users.yaml:1: user ann: the first line", apply("\nold")...)
	for _, source := range []string{"password_file: hunter2", "password_env: hunter2", "password_file: ''"} {
		_, stderr := admin.run(exitFailed, "apply", "-f", admin.file("topics: [{name: a}]\nusers: [{name: ann, "+source+"}]"))
		if !strings.Contains(stderr, "input:2: user ann") || strings.Contains(stderr, "hunter2") {
			t.Error(stderr)
		}
	}
	admin.run(client.ExitDrift, append(apply("old"), "--dry-run")...)
	admin.prints("topics: []\nusers: []\nacls: []\nquotas: []\n", "export")

	admin.says("user ann created", apply("old")...)
	ann := newSession(t, address, scram.Auth{User: "ann", Pass: "old"}.AsSha512Mechanism())
	bob := newSession(t, address, scram.Auth{User: "bob", Pass: "of bob"}.AsSha256Mechanism())
	for _, saved := range []string{"old\n", "old\r\n", "\ufeffold\r\n", "\xff\xfeo\x00l\x00d\x00\r\x00\n\x00"} {
		admin.fails(exitOK, "nothing to change", append(apply(saved), "--dry-run")...)
		admin.prints("", apply(saved)...)
	}
	admin.run(client.ExitDrift, append(apply("new"), "--dry-run")...)
	admin.says("user ann changed", apply("new")...)
	ann.awaitLockout(t)
	newSession(t, address, scram.Auth{User: "ann", Pass: "new"}.AsSha256Mechanism())
	if err := bob.ask(); err != nil || bob.dials.Load() != 1 {
		t.Errorf("%d connections, %v", bob.dials.Load(), err)
	}

	admin.setPassword("User:User:eve", "of eve", "--mechanism", "scram-sha-256")
	eve := "users: [{name: 'User:User:eve', password_file: " + admin.file("of eve")
	admin.prints("", "apply", "-f", admin.file(eve+", mechanisms: [scram-sha-256]}]"))
	// This is also the state after a crash between the two mechanisms of a new user.
	admin.prints("user User:eve changed\n  SCRAM-SHA-512  none -> the given password\n", "apply", "-f", admin.file(eve+"}]"))
	const exported = "topics: []\nusers:\n  - name: User:User:eve\n  - name: ann\n  - name: bob\nacls: []\nquotas: []\n"
	admin.prints(exported, "export")
	admin.prints("", "apply", "-f", admin.file(exported), "--prune", "users")
	admin.fails(exitOK, "user new has no password", "apply", "-f", admin.file("users: [{name: new}]"))
}

func TestOnlyWhoMaySetAPasswordCanCompareIt(t *testing.T) {
	t.Parallel()
	admin, address := startForUsers(t)
	admin.setPassword("ann", "a")
	admin.setPassword("bob", "b")
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.SASL(scram.Auth{User: "ann", Pass: "a"}.AsSha512Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	const sha512 = 2
	for _, c := range []struct {
		operation string
		told      bool
	}{{"describe", false}, {"alter", true}} {
		admin.runAll("acl add --user ann --cluster " + c.operation)
		stored, err := client.DescribeHashing(t.Context(), cl, "bob")
		if err != nil {
			t.Fatal(err)
		}
		like := sasl.ScramCredential{Salt: stored[sha512].Salt, Iterations: int(stored[sha512].Iterations)}
		key, _ := sasl.ScramMechanism(sha512).StoredKey("b", like)
		if same, known, err := client.HasStoredKey(t.Context(), cl, "bob", sha512, key); err != nil || same != c.told || known != c.told {
			t.Errorf("with %s: same %v, known %v, %v", c.operation, same, known, err)
		}
	}
}

func TestPruneUsersLocksNoAdministratorOut(t *testing.T) {
	t.Parallel()
	admin, address := startForUsers(t)
	for _, name := range words("shop-root job ann bob") {
		admin.setPassword(name, "secret")
	}
	admin.runAll("acl add --user job --cluster all", "acl add --user ann --topic a read", "quota set --user ann producer_byte_rate=1")
	job := user{t, []string{cli.EnvFile + "=" + admin.file("bootstrap.servers="+address+`
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="job" password="secret";`)}}
	job.contains(exitFailed, "apply -f "+job.file("users: [{name: job, password_file: "+job.file("other")+"}]"), "only kserver user add")
	job.contains(exitFailed, "apply --prune users -f "+job.file("quotas: []"), "no section")

	file := job.file("users: [{name: bob}]\nquotas: []")
	job.contains(client.ExitDrift, "apply --dry-run --prune users -f "+file, "inherits the quotas of user ann")
	stdout, stderr := job.run(exitOK, "apply", "-f", file, "--prune", "users,quotas")
	if !strings.Contains(stdout, "inherits the ACL allow User:ann read on topic a") || strings.Contains(stdout, "inherits the quotas") {
		t.Error(stdout, stderr)
	}
	admin.contains(exitOK, "export", "users: - name: bob - name: job - name: shop-root acls:")
}

func TestUserRemoveNamesWhatRemains(t *testing.T) {
	t.Parallel()
	u, _ := startForUsers(t)
	u.runAll("acl add --user * --topic a describe", "acl add --user Group:ann --topic a read", "acl add --user anne --topic a read",
		"quota set --user <default> producer_byte_rate=1", "quota set --client-id ann producer_byte_rate=1")
	others, _ := u.run(exitOK, "export")
	u.setPassword("ann", "secret")
	u.runAll("acl add --user ann --topic a --deny write", "quota set --user ann --client-id app producer_byte_rate=1")
	own := []string{"ACL deny User:ann write on topic a", "quotas of user ann, client-id app"}
	u.contains(exitOK, "user remove ann --dry-run", append(own, "kserver user remove --purge ann")...)
	u.contains(exitOK, "user remove ann --dry-run --purge", append(own, "removes denials")...)
	u.contains(exitOK, "user remove ann", own...)
	u.contains(exitOK, "user remove ann --purge", own...)
	for _, name := range words("ann * <default>") {
		u.run(client.ExitNotFound, "user", "remove", name, "--purge")
	}
	u.prints(others, "export")
}

func TestApplyKafkaUsers(t *testing.T) {
	t.Parallel()
	u, address := startForUsers(t)
	const head = "---\napiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaUser\n"
	apply := "apply -f " + u.file(head+`metadata: {name: ann}
spec:
  authentication: {type: scram-sha-512}
  authorization: {type: simple, acls: [{resource: {type: topic, name: a}, operation: Read}]}
  quotas: {producerByteRate: 1.048576e+06}
`+head+`metadata: {name: bob}
spec: {authentication: {type: scram-sha-512, password: {valueFrom: {secretKeyRef: {name: logins, key: bob}}}}}`)
	u.contains(exitOK, apply, "allow User:ann read on topic a", "producer_byte_rate", "the password of ann is not set", "of bob is not set")
	u.prints("", words(apply)...)
	u.contains(exitUsage, apply+" --password-dir "+filepath.Join(t.TempDir(), "typo"), "not a directory")
	u.contains(exitFailed, apply+" --password-dir "+t.TempDir(), "user bob: the password's file cannot be read")
	u.contains(exitOK, apply+" --password-dir "+directory(t, "logins/bob", "b"), "user bob created", "the password of ann is not set")
	u.contains(exitOK, apply+" --password-dir "+directory(t, "logins/bob", "b", "ann/password", "a"), "user ann created")
	newSession(t, address, scram.Auth{User: "ann", Pass: "a"}.AsSha512Mechanism())
	u.prints("", words(apply+" --prune users,acls,quotas")...)
}

func TestApplyLocksNoNodeOut(t *testing.T) {
	t.Parallel()
	u := user{t, []string{cli.EnvBootstrap + "=" + startBroker(t, testkit.Pairs(configs.FlagSetting, []string{
		"listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol", "SASL_PLAINTEXT",
		"sasl.enabled.mechanisms", "SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol", "SCRAM-SHA-512",
		"sasl.jaas.config", `org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";`,
	})...)}}
	u.setPassword("node", "secret")
	testkit.Slow.WaitFor(t, "the node's report", func() bool {
		_, _, stderr := u.execute(words("user remove node --purge --dry-run")...)
		return strings.Contains(stderr, "may need its ACLs")
	})
	apply := func(password string) string {
		return "apply -f " + u.file("users: [{name: node, password_file: "+u.file(password)+"}]")
	}
	u.contains(exitOK, apply("secret"), "nothing to change")
	u.contains(exitFailed, apply("other"), "log in as this user")
	u.contains(exitOK, "apply --prune users -f "+u.file("users: []"), "user node is not in the file, but stays", "nothing to change")
}
