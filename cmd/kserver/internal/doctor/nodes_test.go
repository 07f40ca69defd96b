package doctor

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"kserver/security/certificates/certificatestest"
)

// Mistakes that would stop the nodes of a new cluster from connecting are reported before any node runs.
func TestMistakesBetweenNodes(t *testing.T) {
	ca := certificatestest.New(t, "ca")
	tls := func(host string) []string {
		pair := ca.Issue(t, "node", nil, host)
		return []string{
			"listener.security.protocol.map", "CONTROLLER:SSL", "ssl.client.auth", "required", "ssl.keystore.type", "PEM",
			"ssl.keystore.key", pair.Key, "ssl.keystore.certificate.chain", pair.Certificate,
			"ssl.truststore.type", "PEM", "ssl.truststore.certificates", ca.Certificate,
		}
	}
	authorizer := []string{"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
	for name, test := range map[string]struct {
		settings    []string
		check, want string
		level       Level
	}{
		"no super users": {authorizer, "principal", "User:ANONYMOUS to super.users", Problem},
		"other super users": {slices.Concat(authorizer, tls("127.0.0.1"), []string{"super.users", "User:admin"}),
			"principal", "User:CN=node,O=Example to super.users", Problem},
		"super user": {slices.Concat(authorizer, tls("127.0.0.1"), []string{"super.users", "User:CN=node,O=Example"}), "principal", "", OK},
		"right host": {tls("127.0.0.1"), "certificate", "", OK},
		"wrong host": {tls("elsewhere"), "certificate", "ssl.keystore.location", Problem},
		"password": {[]string{
			"listener.security.protocol.map", "CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN",
			"listener.name.controller.plain.sasl.jaas.config",
			`org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="ba" user_node="a";`,
		}, "login", "user_node", Problem},
	} {
		t.Run(name, func(t *testing.T) {
			own, other := closingAddress(t), closingAddress(t)
			got := find(examine(t, append(test.settings, "node.id", "1", "process.roles", "controller", "log.dirs", t.TempDir(),
				"listeners", "CONTROLLER://"+own, "controller.quorum.voters", "1@"+own+",2@"+other)...), test.check)
			if len(got) != 1 || got[0].Level != test.level || !strings.Contains(got[0].Advice, test.want) {
				t.Errorf("got %+v", got)
			}
		})
	}
}

// closingAddress is a port of this test that closes each connection.
func closingAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}

func TestFilesOfAnotherUser(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "00000000000000000000.log")
	if err := errors.Join(os.WriteFile(file, nil, 0o644), os.Chmod(dir, 0o777), os.Chmod(filepath.Dir(dir), 0o755)); err != nil {
		t.Fatal(err)
	}
	service := account{name: "service", uid: "54321"}
	if at := service.obstacle(filepath.Dir(dir), unix.X_OK); at != "" {
		t.Skip("other users cannot enter", at)
	}
	if got := service.dataFiles(dir, nil); got[0].Level != Problem || !strings.Contains(got[0].Result, file) {
		t.Errorf("a file of another user: %+v", got)
	}
	if err := os.Chmod(file, 0o666); err != nil {
		t.Fatal(err)
	}
	if got := service.dataFiles(dir, nil); got[0].Level != OK {
		t.Errorf("a file for all users: %+v", got)
	}
	missing := filepath.Join(filepath.Dir(dir), "state")
	if got := service.dataFiles(missing, nil); len(got) != 1 || got[0].Level != Problem {
		t.Errorf("a directory that the user cannot create: %+v", got)
	}
	if got := service.dataFiles(missing, []string{missing}); len(got) > 0 {
		t.Errorf("a directory that systemd creates: %+v", got)
	}
}
