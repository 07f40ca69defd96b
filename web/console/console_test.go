package console

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client/cli"
	"kserver/cluster"
	"kserver/cluster/configs"
	"kserver/internal/testkit"
	"kserver/internal/testkit/slowtest"
	"kserver/web"
)

// browser fetches pages from an in-process console and broker.
type browser struct {
	t       *testing.T
	console *Console
	client  *http.Client
	address string // of the broker
}

// open starts a broker with these settings (alternating keys and values), and its console.
func open(t *testing.T, settings ...string) *browser {
	t.Helper()
	broker, cfg, _ := startBroker(t, settings...)
	return consoleOf(t, broker, cfg)
}

// startBroker starts a broker, which runs until stop or the end of the test.
func startBroker(t *testing.T, settings ...string) (_ *cluster.Broker, _ *configs.Broker, stop func()) {
	t.Helper()
	slowtest.SkipIfShort(t)
	settings = append([]string{"offsets.topic.num.partitions", "2", "log.flush.interval.messages", "1000"}, settings...)
	cfg, err := configs.ParseBroker(testkit.Pairs(configs.FlagSetting, testkit.Alone(t, settings...))...)
	if err != nil {
		t.Fatal(err)
	}
	broker, err := cluster.New(cluster.Config{Broker: cfg, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	_, stop = testkit.Serve(t, broker)
	return broker, cfg, stop
}

// brokerNode implements Node.
type brokerNode struct{ *cluster.Broker }

func (n brokerNode) Stats() Stats { return Stats(n.Broker.Stats()) }

// consoleOf opens a console on the first listener of a broker.
func consoleOf(t *testing.T, broker *cluster.Broker, cfg *configs.Broker) *browser {
	t.Helper()
	listener, address, _ := strings.Cut(broker.Listening()[0], "://")
	to := web.Cluster{Seeds: []string{address}}
	if security := cfg.Network.Security[listener]; security.SASL != nil {
		to.Mechanism = security.SASL.Mechanisms[0].Name
	}
	return browse(t, address, Config{Cluster: to, Node: brokerNode{broker}})
}

// browse opens a console.
func browse(t *testing.T, address string, cfg Config) *browser {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &browser{t: t, console: serveAt(t, "http://127.0.0.1:0", cfg), client: &http.Client{Jar: jar}, address: address}
}

// serveAt runs a console until the end of the test.
func serveAt(t *testing.T, listener string, cfg Config) *Console {
	t.Helper()
	c, err := Open([]string{listener}, 256)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	cfg.Commands = cli.Runner{}
	c.Serve(cfg)
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

// admin returns a separate admin client for the broker.
func (b *browser) admin() *kadm.Client {
	b.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.address))
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(client.Close)
	return kadm.NewClient(client)
}

// anyStatus makes get and post accept every status.
const anyStatus = 0

// get reads a page, which has to have this status.
func (b *browser) get(status int, path string) string {
	b.t.Helper()
	return b.read(status, path, func(at string) (*http.Response, error) { return b.client.Get(at) })
}

// post submits a form and follows the redirect. The final page must have this status.
func (b *browser) post(status int, path string, form url.Values) string {
	b.t.Helper()
	return b.read(status, path, func(at string) (*http.Response, error) { return b.client.PostForm(at, form) })
}

func (b *browser) read(status int, path string, ask func(at string) (*http.Response, error)) string {
	b.t.Helper()
	resp, err := ask(b.console.URLs()[0] + path)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	if resp.StatusCode != status && status != anyStatus {
		b.t.Fatalf("%s: status %d, want %d\n%s", path, resp.StatusCode, status, text)
	}
	return string(text)
}

// shows fails unless a page has all of these texts.
func shows(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("the page does not have %q:\n%s", text, page)
		}
	}
}
