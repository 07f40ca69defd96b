package interop

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kserver/internal/testkit/testport"
	"kserver/interop/tools"
)

// keycloak is an identity provider on the loopback interface. Its realm has the clients app and node, whose secrets are their names.
type keycloak struct {
	t      *testing.T
	direct string
	// realm is the URL of the realm, through a proxy that delays each request. tokens and keys are its endpoints.
	realm, tokens, keys string
	delay               atomic.Int64 // a time.Duration
	issued              atomic.Int64 // tokens of app
}

const tokenSeconds = 40

func startKeycloak(t *testing.T) *keycloak {
	script, err := tools.UnpackKeycloak(t.TempDir())
	available(t, err)
	port, err := testport.Port()
	available(t, err)
	cmd := exec.Command(script, "start-dev", "--http-host=127.0.0.1", fmt.Sprint("--http-port=", port), "--db=dev-mem",
		"--bootstrap-admin-client-id=admin", "--bootstrap-admin-client-secret=admin", "--log-level=warn")
	cmd.Env = append(os.Environ(), "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = t.Output(), t.Output(), &syscall.SysProcAttr{Setpgid: true}
	available(t, cmd.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have failed
		_ = cmd.Wait()
	})
	target := &url.URL{Scheme: "http", Host: fmt.Sprint("127.0.0.1:", port)}
	k, forward := &keycloak{t: t, direct: target.String()}, httputil.NewSingleHostReverseProxy(target)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(time.Duration(k.delay.Load()))
		forward.ServeHTTP(w, r)
		if client, _, _ := r.BasicAuth(); client == "app" {
			k.issued.Add(1)
		}
	}))
	t.Cleanup(proxy.Close)
	k.realm = proxy.URL + "/realms/kafka"
	k.tokens, k.keys = k.realm+"/protocol/openid-connect/token", k.realm+"/protocol/openid-connect/certs"
	const client = `{"clientId": %q, "secret": %[1]q, "serviceAccountsEnabled": true, "protocolMappers": [{"name": "audience",
		"protocol": "openid-connect", "protocolMapper": "oidc-audience-mapper",
		"config": {"included.custom.audience": "kafka", "access.token.claim": "true"}}]}`
	k.create("", fmt.Sprintf(`{"realm": "kafka", "enabled": true, "accessTokenLifespan": %d, "clients": [%s, %s]}`,
		tokenSeconds, fmt.Sprintf(client, "app"), fmt.Sprintf(client, "node")))
	return k
}

// create posts an object to the admin API.
func (k *keycloak) create(path, object string) { k.administer(http.MethodPost, path, object) }

// administer sends a request to the admin API, once Keycloak has started, and returns the response.
func (k *keycloak) administer(method, path, object string) []byte {
	var login struct {
		Token string `json:"access_token"`
	}
	eventually(k.t, "Keycloak", func() error {
		resp, err := http.PostForm(k.direct+"/realms/master/protocol/openid-connect/token",
			url.Values{"grant_type": {"client_credentials"}, "client_id": {"admin"}, "client_secret": {"admin"}})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return json.NewDecoder(resp.Body).Decode(&login)
	})
	req, err := http.NewRequestWithContext(testContext(k.t), method, k.direct+"/admin/realms"+path, strings.NewReader(object))
	available(k.t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + login.Token}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	available(k.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= http.StatusMultipleChoices {
		k.t.Fatalf("%s: %s %s (%v)", req.URL, resp.Status, body, err)
	}
	return body
}

// leaveGroups takes a user out of all its groups.
func (k *keycloak) leaveGroups(realm, user string) {
	ids := func(path string) (list []struct{ ID string }) {
		available(k.t, json.Unmarshal(k.administer(http.MethodGet, path, ""), &list))
		return list
	}
	groups := "/" + realm + "/users/" + ids("/" + realm + "/users?exact=true&username=" + user)[0].ID + "/groups"
	for _, group := range ids(groups) {
		k.administer(http.MethodDelete, groups+"/"+group.ID, "")
	}
}

// rotateKey makes the realm sign with a new key at once, and waits until app has got two tokens, so that it has used the first.
func (k *keycloak) rotateKey() {
	k.create("/kafka/components",
		`{"name": "next", "providerId": "rsa-generated", "providerType": "org.keycloak.keys.KeyProvider", "config": {"priority": ["999"]}}`)
	before := k.issued.Load()
	eventually(k.t, "tokens with the new key", func() error {
		if n := k.issued.Load() - before; n < 2 {
			return fmt.Errorf("%d tokens", n)
		}
		return nil
	})
}
