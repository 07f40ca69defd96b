package interop

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kserver/interop/broker"
	"kserver/interop/tools"
)

// TestTeams runs the files of docs/teams.md with Keycloak, on three brokers with dedicated controllers and TLS.
func TestTeams(t *testing.T) {
	if suite.spec.Kind != broker.Kserver {
		t.Skip("Kafka has no groups")
	}
	javaTools(t)
	c := startCompany(t)
	secrets := filepath.Dir(writeFile(t, "shop-app", "shop-secret\n"))
	c.run("admin", "apply", "-f", writeFile(t, "shop.yaml", teamsFile(t, "shop.yaml")), "--prefix", "shop-", "--password-dir", secrets)
	c.run("admin", "apply", "-f", writeFile(t, "billing.yaml", teamsFile(t, "billing.yaml")), "--prefix", "billing-")
	runTool(t, "", classACLs, "--bootstrap-server", addresses(c.nodes), "--command-config", c.profile("admin"),
		"--add", "--deny-principal", "Group:billing", "--operation", "Delete", "--topic", "billing-ledger")

	bob, topics := newPerson(t), c.nodes[0].ConsoleURL()+"/topics"
	bob.do("visit", topics)
	bob.do("click", "text=Log in with single sign-on", "#username")
	bob.enterPassword("bob", ".who")
	c.logIn(bob, "company")
	wantTopics := func(want ...string) {
		t.Helper()
		views := map[string]func() string{
			"the console": func() string { return bob.do("visit", topics) },
			"topic list":  func() string { return c.run("company", "topic", "list") },
		}
		for name, view := range views {
			eventually(t, name, func() error {
				text := view()
				got := regexp.MustCompile(`billing-ledger|shop-\w+`).FindAllString(text, -1)
				if !slices.Equal(got, want) || strings.Contains(text, "Log in") {
					return fmt.Errorf("it shows %q, want %q:\n%s", got, want, text)
				}
				return nil
			})
		}
	}
	wantTopics("billing-ledger", "shop-carts")
	eventuallyLines(t, "whoami", func() string { return c.run("company", "whoami", "--topic", "billing-ledger") },
		"^User:bob at", "^Group:billing$", "^delete +denied +deny Group:billing delete on topic billing-ledger$")
	c.compareClients(bob)

	c.keycloak.leaveGroups("company", "bob")
	wantTopics()
	bob.do("click", "text=Log out", "text=Log in with single sign-on")
	bob.do("click", "text=Log in with single sign-on", "#username") // the provider has forgotten bob too
}

// company is the cluster of TestTeams, with its provider. It has the profiles admin and company.
type company struct {
	*secured
	t        *testing.T
	keycloak *keycloak
	home     string
}

func checkout() string { return filepath.Dir(filepath.Dir(tools.SourceDir())) }

// teamsFile returns the block that docs/teams.md saves under a name.
func teamsFile(t *testing.T, name string) string {
	page, err := os.ReadFile(filepath.Join(checkout(), "docs/teams.md"))
	block := regexp.MustCompile("(?s)<!-- file: " + regexp.QuoteMeta(name) + " -->\n```\\w+\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatalf("teams.md has no file %s (%v)", name, err)
	}
	return string(block[1])
}

func startCompany(t *testing.T) *company {
	s, err := newSecured(t.TempDir())
	available(t, err)
	c := &company{secured: s, t: t, keycloak: startKeycloak(t), home: t.TempDir()}
	// For a browser, localhost is another site than the console's 127.0.0.1.
	here := strings.NewReplacer("http://127.0.0.1:8180", strings.Replace(c.keycloak.direct, "127.0.0.1", "localhost", 1))
	// Keycloak ignores the port of a loopback address that is registered without one.
	c.keycloak.create("", strings.Replace(teamsFile(t, "company.json"), "127.0.0.1:9080", "127.0.0.1", 1))
	c.setTokenLife(tokenSeconds)

	spec := suite.spec
	spec.Dir, spec.Console, spec.Settings = filepath.Join(suite.work, uniqueName(t)), true, map[string]string{}
	for line := range strings.Lines(here.Replace(teamsFile(t, "teams.properties"))) {
		if key, value, _ := strings.Cut(strings.TrimSpace(line), "="); strings.HasPrefix(key, "sasl.") || strings.Contains(key, ".oidc.") {
			spec.Settings[key] = value
		}
	}
	nodes, err := s.startDedicated(testContext(t), spec)
	available(t, err)
	killWithTest(t, nodes, spec.Dir)

	cluster := fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=%s\n",
		addresses(s.nodes), s.file("ca.pem"))
	login := regexp.MustCompile(`(?m)^sasl\..*\n`).FindAllString(here.Replace(teamsFile(t, "company.properties")), -1)
	available(t, errors.Join(os.MkdirAll(filepath.Dir(c.profile("admin")), 0o700),
		os.WriteFile(c.profile("admin"), []byte(cluster+"sasl.mechanism="+wayScram+"\nsasl.jaas.config="+scramLogin("admin")), 0o600),
		os.WriteFile(c.profile("company"), []byte(cluster+strings.Join(login, "")), 0o600)))
	return c
}

// setTokenLife also makes each refresh token valid only once.
func (c *company) setTokenLife(seconds int) {
	c.keycloak.administer(http.MethodPut, "/company", fmt.Sprintf(`{"accessTokenLifespan": %d, "revokeRefreshToken": true}`, seconds))
}

func (c *company) profile(name string) string {
	return filepath.Join(c.home, ".config/kserver/profiles", name+".properties")
}

func (c *company) command(profile string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(testContext(c.t), suite.spec.Binary, append(args, "--profile", profile)...)
	cmd.Env = []string{"HOME=" + c.home}
	return cmd
}

// run returns the standard output of a command.
func (c *company) run(profile string, args ...string) string {
	c.t.Helper()
	cmd := c.command(profile, args...)
	cmd.Stderr = c.t.Output()
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("%q: %v", args, err)
	}
	return string(out)
}

// logIn runs kserver login for somebody whose browser has a session at the provider.
func (c *company) logIn(p *person, profile string) {
	cmd := c.command(profile, "login")
	stderr, err := cmd.StderrPipe()
	available(c.t, errors.Join(err, cmd.Start()))
	prompt, _ := bufio.NewReader(stderr).ReadString('\n')
	p.do("visit", regexp.MustCompile(`http://\S+`).FindString(prompt))
	p.do("click", "[name=accept]", "text=Device Login Successful")
	if err := cmd.Wait(); err != nil {
		c.t.Fatalf("kserver login: %v\n%s", err, prompt)
	}
}

// compareClients gives the same token to three clients. Each must be able to use the team's topic, but not to write the shared one.
func (c *company) compareClients(p *person) {
	t := c.t
	clients := map[string]tryWays{
		"billing-java": securedProgram(javaProgram("4.4.0", "JavaSecured")), "billing-franz-go": eachWay(franzSecured),
		"billing-librdkafka": eachWay(librdkafkaSecured),
	}
	c.run("company", append([]string{"topic", "create"}, slices.Collect(maps.Keys(clients))...)...) // forwarded to the controller
	c.setTokenLife(1800)                                                                            // these clients cannot refresh it
	available(t, os.Link(c.profile("company"), c.profile("clients")))
	c.logIn(p, "clients")
	token := strings.TrimSpace(c.run("clients", "login", "--print-token"))
	c.setTokenLife(tokenSeconds)
	accounts := map[string]*account{}
	for name := range clients {
		a, err := c.newAccount(name)
		available(t, err)
		a.token, accounts[name] = token, a
	}
	c.serveTokens(t, accounts)
	for name, try := range clients {
		got := try(t, accounts[name], []string{wayToken}, "shop-carts")
		if len(got) != 1 || got[0].read != wayToken || !regexp.MustCompile("(?i)authori[sz]").MatchString(got[0].refusal) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
