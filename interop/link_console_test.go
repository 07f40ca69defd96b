package interop

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"kserver/interop/broker"
)

// TestLinkInTheConsole follows a link from Apache Kafka, which needs a login, on the console's pages until its source is killed.
func TestLinkInTheConsole(t *testing.T) {
	s, err := newSecured(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	password := passwordOf(linkUser)
	source := startSite(t, 1, withKafka(t, "4.4.0"), func(spec *broker.Spec) {
		maps.Copy(spec.Settings, s.nodeSettings())
		spec.Listeners, spec.Settings["sasl.enabled.mechanisms"] = "SASL_SSL://127.0.0.1:0", wayScram
		spec.Settings["listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config"] = securityPackage + "scram.ScramLoginModule required;"
		spec.Settings["super.users"] = "User:ANONYMOUS;User:" + linkUser
		spec.Users = []string{fmt.Sprintf("%s=[name=%s,password=%q]", wayScram, linkUser, password)}
	})
	user, err := s.newAccount(linkUser)
	source.must(err)
	secured := source.brokers[0].Listener("SASL_SSL")
	client := newKgoAt(t, secured, franzSecurity(user, wayScram)...)
	source.await("a login", func() error { return client.Ping(source.ctx) })
	source.create(1, nil, linkPlain)
	source.must(source.producer().ProduceSync(source.ctx, orders(linkPlain)...).FirstErr())

	file := writeFile(t, "prod.properties", s.properties(wayScram, "scram.ScramLoginModule", linkUser, password)+"bootstrap.servers="+secured)
	target := startSite(t, 1, func(spec *broker.Spec) {
		spec.Console, spec.Settings["cluster.link.config.dir"] = true, filepath.Dir(file)
	})
	target.link("create", "--source-config="+filepath.Base(file), "--topics", linkPlain)
	shows := func(path string, texts ...string) {
		t.Helper()
		target.await("the page "+path, func() error {
			resp, err := http.Get(target.brokers[0].ConsoleURL() + path)
			target.must(err)
			defer resp.Body.Close()
			page, err := io.ReadAll(resp.Body)
			if strings.Contains(string(page), password) {
				t.Fatalf("%s shows the password of the link", path)
			}
			for _, text := range texts {
				if !strings.Contains(string(page), text) {
					return fmt.Errorf("it lacks %q:\n%s", text, page)
				}
			}
			return err
		})
	}
	target.awaitCopy(source, linkPlain)
	shows("/links", linkName, "prod.properties", linkPlain, "mirroring", "<dt>Lag (records)</dt><dd>0</dd>")
	shows("/topic?name="+linkPlain, "This topic is a mirror")
	shows("/", "Cluster links")

	source.must(source.brokers[0].Kill())
	shows("/links", `class="problem"`)
	for _, path := range []string{"/health", "/"} {
		shows(path, "link prod needs attention")
	}
}
