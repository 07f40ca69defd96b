// Package probe checks whether the local broker is live or ready. It finds the broker through its
// configuration.
package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/cluster/configs"
	"kserver/cluster/metrics"
	"kserver/protocol"
	"kserver/security/certificates"
)

// SettingsError means that the settings name no address to ask, so that waiting does not help.
type SettingsError string

func (e SettingsError) Error() string { return string(e) }

// Ready returns nil if the broker serves clients, and otherwise the reason.
func Ready(ctx context.Context, b *configs.Broker) error {
	if _, ok := own(b.Metrics.Listeners); ok {
		_, err := Get(ctx, b, metrics.ReadyPath, maxResponse)
		return err
	}
	l, err := clientListener(b)
	if err != nil {
		return err
	}
	return askVersions(ctx, l, b.Network.Security[l.Name].TLS != nil)
}

// InSync returns nil if the node is ready and has caught up with the cluster, and otherwise the reason.
// It needs metrics.listeners.
func InSync(ctx context.Context, b *configs.Broker) error {
	_, err := Get(ctx, b, metrics.InSyncPath, maxResponse)
	return err
}

// Live returns nil if the broker process responds, and otherwise the reason.
func Live(ctx context.Context, b *configs.Broker) error {
	if _, ok := own(b.Metrics.Listeners); ok {
		_, err := Get(ctx, b, metrics.LivePath, maxResponse)
		if errors.Is(err, errNoCertificate) || refusedByServer(err) {
			return nil // the node has responded, and a restart would not repair its files
		}
		return err
	}
	l, err := clientListener(b)
	if err != nil {
		return err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", Local(l))
	if err != nil {
		return err
	}
	return conn.Close()
}

// Get fetches a path from metrics.listeners and returns the body, truncated to the given number of
// bytes.
func Get(ctx context.Context, b *configs.Broker, path string, most int64) ([]byte, error) {
	return getFrom(ctx, new(net.Dialer), b, path, most)
}

// RefusesAnonymous reports whether the running node refuses a scrape that comes from another machine without a login.
func RefusesAnonymous(ctx context.Context, b *configs.Broker) bool {
	remote := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}} // the node exempts only 127.0.0.1
	_, err := getFrom(ctx, remote, b, metrics.Path+"?"+metrics.ProbeQuery, maxResponse)
	return err != nil && strings.Contains(err.Error(), configs.AnonymousMetrics)
}

func getFrom(ctx context.Context, dialer *net.Dialer, b *configs.Broker, path string, most int64) ([]byte, error) {
	l, ok := own(b.Metrics.Listeners)
	if !ok {
		return nil, SettingsError("metrics.listeners is not set, or names no port")
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dialer.DialContext}
	if l.HTTPS() {
		transport.TLSClientConfig = ownTLS(b.Network.Security[configs.MetricsListener])
	}
	return get(ctx, transport, strings.ToLower(l.Name)+"://"+Local(l)+path, most)
}

var errNoCertificate = errors.New("the listener requires a client certificate")

// ownTLS connects to a listener of this node, and presents the listener's own certificate if it requires one. It does not verify the
// server: nothing secret is sent, and the certificate may be for another name.
func ownTLS(s configs.Security) *tls.Config {
	config := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	if s.ClientAuth() == "required" {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			store, err := certificates.Open(&certificates.Config{Keys: s.TLS.Certificates.Keys}, certificates.Options{})
			if err != nil {
				return nil, fmt.Errorf("%w: %w", errNoCertificate, err)
			}
			return &store.Client("").Certificates[0], nil
		}
	}
	return config
}

// clientListener returns a client listener, preferably one without TLS. A dedicated controller has
// only listeners for other nodes, which respond even before it is ready.
func clientListener(b *configs.Broker) (found configs.Listener, err error) {
	err = SettingsError("no address to connect to: set metrics.listeners, or a port in listeners")
	listeners := b.Network.Listeners
	if !b.Roles.Broker {
		listeners = b.Network.Controller
	}
	for _, l := range listeners {
		if l.Port > 0 && (err != nil || b.Network.Security[l.Name].TLS == nil) {
			found, err = l, nil
		}
	}
	return found, err
}

// own returns the first listener with a fixed port.
func own(listeners []configs.Listener) (_ configs.Listener, ok bool) {
	for _, l := range listeners {
		if l.Port > 0 {
			return l, true
		}
	}
	return configs.Listener{}, false
}

// Local returns the address for connecting to a listener from this machine, even if it binds all
// addresses.
func Local(l configs.Listener) string {
	host := l.Host
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, strconv.Itoa(l.Port))
}

// maxResponse limits the health response that is read, in bytes.
const maxResponse = 64 << 10

// get returns the response body, truncated to the given number of bytes. For a status other than 200
// it returns the body as an error. It uses no proxy and follows no redirects.
func get(ctx context.Context, transport *http.Transport, url string, most int64) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	web := http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := web.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, most))
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s\n%s", url, resp.Status, strings.TrimSpace(string(text)))
	}
	return text, err
}

// askVersions sends ApiVersions, which needs no authentication. A broker accepts clients only once it
// has joined its cluster, and says if it cannot check their logins.
func askVersions(ctx context.Context, l configs.Listener, secure bool) error {
	address := Local(l)
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	conn := socket
	if secure {
		conn = tls.Client(socket, ownTLS(configs.Security{}))
	}
	resp, err := client.AskVersions(conn, 3)
	switch {
	case refusedByServer(err):
		return nil // the broker is serving, even if it requires a client certificate
	case errors.Is(err, client.ErrNotKafka), errors.As(err, new(*kerr.Error)):
		return fmt.Errorf("%s does not respond like a Kafka broker", address)
	case err != nil:
		return fmt.Errorf("%s does not respond: %w", address, errors.Join(context.Cause(ctx), err))
	}
	if _, outage := protocol.Tag(&resp.UnknownTags, protocol.TagLoginOutage); outage {
		return errors.New("the broker cannot check some logins; its log and kserver cluster health say why")
	}
	return nil
}

// refusedByServer reports whether the server ended the TLS handshake with an alert, such as
// "certificate required".
func refusedByServer(err error) bool {
	remote, ok := errors.AsType[*net.OpError](err)
	return ok && remote.Op == "remote error"
}
