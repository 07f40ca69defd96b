package interop

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kserver/internal/testkit/testport"
	"kserver/interop/broker"
	"kserver/interop/tools"
)

// kerberosRealm is an MIT Kerberos KDC on the loopback interface. It stops when the test ends.
type kerberosRealm struct {
	dir string
	// env holds the environment variables that point programs to the KDC.
	env []string
	// run runs one of MIT's programs.
	run func(name string, args ...string)
}

const realmName = "EXAMPLE.ORG"

// startRealm makes a realm. The test is skipped where the programs are missing.
func startRealm(t *testing.T) *kerberosRealm {
	t.Helper()
	programs := make(map[string]string)
	for _, name := range []string{"kdb5_util", "kadmin.local", "krb5kdc", "kinit"} {
		path, err := exec.LookPath(name)
		if err != nil {
			path, err = exec.LookPath("/usr/sbin/" + name)
		}
		if err != nil {
			t.Skipf("there is no %s: install krb5-kdc, krb5-admin-server and krb5-user", name)
		}
		programs[name] = path
	}
	port, err := testport.Port()
	if err != nil {
		t.Fatal(err)
	}
	address := "127.0.0.1:" + strconv.Itoa(port)
	r := &kerberosRealm{dir: t.TempDir()}
	files := map[string]string{
		// As on RHEL 9.
		"krb5.conf": "includedir " + r.dir + "/included/\n[libdefaults]\n dns_canonicalize_hostname = fallback\n qualify_shortname = \"\"\n",
		"included/realm": fmt.Sprintf("[libdefaults]\n default_realm = %s\n dns_lookup_kdc = false\n dns_lookup_realm = false\n"+
			" rdns = false\n udp_preference_limit = 1\n[realms]\n %s = {\n  kdc = %s\n }\n", realmName, realmName, address),
		"kdc.conf": fmt.Sprintf("[kdcdefaults]\n kdc_listen = %s\n kdc_tcp_listen = %s\n[realms]\n %s = {\n  database_name = %s/principal\n"+
			"  key_stash_file = %s/stash\n }\n[logging]\n kdc = FILE:%s/kdc.log\n", address, address, realmName, r.dir, r.dir, r.dir),
	}
	if err := os.Mkdir(r.dir+"/included", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r.env = append(os.Environ(), "KRB5_CONFIG="+r.dir+"/krb5.conf", "KRB5_KDC_PROFILE="+r.dir+"/kdc.conf", "KRB5CCNAME="+r.dir+"/tickets",
		"JAVA_TOOL_OPTIONS=-Djava.security.krb5.conf="+r.dir+"/krb5.conf")
	run := func(name string, args ...string) {
		cmd := exec.CommandContext(testContext(t), programs[name], args...)
		cmd.Env = r.env
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s %q: %v\n%s", name, args, err, out)
		}
	}
	run("kdb5_util", "create", "-s", "-P", "master", "-r", realmName)
	for _, principal := range []string{"kafka/localhost", "kafka/127.0.0.1", "alice"} {
		run("kadmin.local", "-q", "addprinc -randkey "+principal)
		run("kadmin.local", "-q", "ktadd -k "+r.keytab(principal)+" "+principal)
	}
	run("kadmin.local", "-q", "modprinc -kvno 7 kafka/localhost") // the keytab has the right key under another version
	kdc := exec.Command(programs["krb5kdc"], "-n", "-r", realmName)
	kdc.Env = r.env
	if err := kdc.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = kdc.Process.Kill()
		_ = kdc.Wait()
	})
	eventually(t, "the key distribution center answers", func() error {
		c, err := net.Dial("tcp", address)
		if err == nil {
			err = c.Close()
		}
		return err
	})
	run("kinit", "-k", "-t", r.keytab("alice"), "alice")
	r.run = run
	return r
}

// keytab is the file with a principal's keys.
func (r *kerberosRealm) keytab(principal string) string {
	return filepath.Join(r.dir, strings.ReplaceAll(principal, "/", "-")+".keytab")
}

// jaas returns the JAAS line with which Java and kserver use a principal's keytab.
func (r *kerberosRealm) jaas(principal string) string {
	return fmt.Sprintf(`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="%s" principal="%s@%s";`,
		r.keytab(principal), principal, realmName)
}

// TestGSSAPI logs in with Kerberos as alice, the only authorized user, from Kafka's tools, kserver's CLI
// and kcat. kcat requests mutual authentication; Java does not.
func TestGSSAPI(t *testing.T) {
	t.Parallel()
	java, realm := javaTools(t), startRealm(t)
	port, err := testport.Port()
	if err != nil {
		t.Fatal(err)
	}
	address := "localhost:" + strconv.Itoa(port)
	restartableWith(t, func(spec *broker.Spec) {
		spec.Listeners = "SASL_PLAINTEXT://" + address
		spec.Settings = map[string]string{
			"sasl.enabled.mechanisms":                "GSSAPI",
			"sasl.kerberos.service.name":             "kafka",
			"sasl.jaas.config":                       realm.jaas("kafka/localhost"),
			"sasl.kerberos.principal.to.local.rules": "RULE:[1:$1@$0](.*@" + realmName + ")s/@.*//U",
			"authorizer.class.name":                  "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":                            "User:ANONYMOUS;User:ALICE",
		}
	})
	const topic = "tickets"
	properties := writeFile(t, "client.properties",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name=kafka\nsasl.jaas.config="+realm.jaas("alice")+"\n")
	cmd := java.Start(testContext(t), classTopics, "--bootstrap-server", address, "--create", "--topic", topic, "--command-config", properties)
	cmd.Env = realm.env
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	cached := writeFile(t, "cached.properties", "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\n"+
		"sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true;\n")
	for _, properties := range []string{properties, cached} {
		if suite.spec.Binary == "" {
			break
		}
		cmd := exec.CommandContext(testContext(t), suite.spec.Binary, "topic", "list", "-b", address, "--command-config", properties)
		cmd.Env = realm.env
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), topic) {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	program, err := tools.Unpacked("usr/bin/kcat")
	available(t, err)
	if found, _ := filepath.Glob("/usr/lib/*/sasl2/libgssapiv2.so"); len(found) == 0 {
		t.Skip("kcat cannot log in by GSSAPI here: install libsasl2-modules-gssapi-mit")
	}
	for _, c := range []struct{ in, mode, want string }{{"with a ticket\n", "-P", ""}, {"", "-C", "with a ticket\n"}} {
		cmd := program.Command("-b", address, "-t", topic, c.mode, "-e", "-X", "broker.address.family=v4", "-X", "security.protocol=sasl_plaintext",
			"-X", "sasl.mechanisms=GSSAPI", "-X", "sasl.kerberos.principal=alice", "-X", "sasl.kerberos.keytab="+realm.keytab("alice"))
		var stdout, stderr bytes.Buffer
		cmd.Env = append(realm.env, cmd.Env[len(os.Environ()):]...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(c.in), &stdout, &stderr
		if err := runWithin(testContext(t), cmd); err != nil || stdout.String() != c.want {
			t.Fatalf("kcat %s: %v, %q\n%s", c.mode, err, stdout.String(), stderr.String())
		}
	}
}

// Nodes log in to each other with a keytab, and take the default realm from an included file.
func TestNodesWithGSSAPI(t *testing.T) {
	t.Parallel()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("Kafka takes the path of krb5.conf only as a Java property")
	}
	realm := startRealm(t)
	nodes := startCluster(t, 3, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "java.security.krb5.conf": realm.dir + "/krb5.conf",
		"sasl.kerberos.service.name": "kafka", "sasl.jaas.config": realm.jaas("kafka/127.0.0.1"),
	})
	out, err := exec.CommandContext(testContext(t), suite.spec.Binary, "cluster", "health", "--wait", "-b", addresses(nodes)).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// The KDC has four keys of each user, and the keytab only one. kinit shows that MIT Kerberos accepts each setup.
func TestKerberosKeyTypes(t *testing.T) {
	t.Parallel()
	if suite.spec.Kind != broker.Kserver {
		t.Skip("it tests kserver's client")
	}
	realm := startRealm(t)
	port, err := testport.Port()
	if err != nil {
		t.Fatal(err)
	}
	address := "127.0.0.1:" + strconv.Itoa(port)
	restartableWith(t, func(spec *broker.Spec) {
		spec.Listeners = "SASL_PLAINTEXT://" + address
		spec.Settings = map[string]string{
			"sasl.enabled.mechanisms": "GSSAPI", "sasl.kerberos.service.name": "kafka",
			"sasl.jaas.config": realm.jaas("kafka/127.0.0.1"), "java.security.krb5.conf": realm.dir + "/krb5.conf",
		}
	})
	for i, c := range []struct{ key, flag, setting string }{
		{"aes128-cts", "-requires_preauth", ""},
		{"aes128-cts", "+requires_preauth", ""},
		{"aes256-sha2", "+requires_preauth", ""},
		{"aes128-sha2", "-requires_preauth", ""},
		{"aes256-cts", "+requires_preauth", "default_tkt_enctypes = aes rc4-hmac"},
		{"aes256-cts", "+requires_preauth", "default_tgs_enctypes = rc4-hmac aes"},
	} {
		user := fmt.Sprint("user", i)
		realm.run("kadmin.local", "-q", "addprinc -pw secret -e "+c.key+" "+c.flag+" "+user)
		realm.run("kadmin.local", "-q", "ktadd -norandkey -k "+realm.keytab(user)+" "+user)
		realm.run("kadmin.local", "-q", "cpw -pw secret -e aes256-cts,aes128-cts,aes256-sha2,aes128-sha2 "+user)
		if err := os.WriteFile(realm.dir+"/included/types", []byte("[libdefaults]\n"+c.setting+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		realm.run("kinit", "-k", "-t", realm.keytab(user), user)
		properties := writeFile(t, user,
			"security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.jaas.config="+realm.jaas(user))
		cmd := exec.CommandContext(testContext(t), suite.spec.Binary, "topic", "list", "-b", address, "--command-config", properties)
		cmd.Env = realm.env
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%+v: %v\n%s", c, err, out)
		}
	}
}
