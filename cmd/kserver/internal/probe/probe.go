// Package probe checks whether the local broker is live or ready. It finds the broker through its
// configuration.
package probe

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"kserver/cluster/configs"
	"kserver/cluster/metrics"
)

// SettingsError means that the settings name no address to ask, so that waiting does not help.
type SettingsError string

func (e SettingsError) Error() string { return string(e) }

// Ready returns nil if the broker serves clients, and otherwise the reason.
func Ready(ctx context.Context, b *configs.Broker) error {
	if address, ok := own(b.Metrics.Listeners); ok {
		_, err := get(ctx, "http://"+address+metrics.ReadyPath, maxResponse)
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
	if address, ok := own(b.Metrics.Listeners); ok {
		_, err := get(ctx, "http://"+address+metrics.LivePath, maxResponse)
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
	address, ok := own(b.Metrics.Listeners)
	if !ok {
		return nil, SettingsError("metrics.listeners is not set, or names no port")
	}
	return get(ctx, "http://"+address+path, most)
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

// own returns the local address of the first listener with a fixed port.
func own(listeners []configs.Listener) (address string, ok bool) {
	for _, l := range listeners {
		if l.Port > 0 {
			return Local(l), true
		}
	}
	return "", false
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
func get(ctx context.Context, url string, most int64) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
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

// askVersions sends ApiVersions, which needs no authentication. A broker accepts clients only while it
// is ready.
func askVersions(ctx context.Context, l configs.Listener, secure bool) error {
	address := Local(l)
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if secure {
		// Nothing secret is sent, and the certificate may be for another name.
		c := tls.Client(conn, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12})
		if err := c.HandshakeContext(ctx); err != nil && !refusedByServer(err) {
			return fmt.Errorf("%s: %w", address, err)
		}
		return nil // the broker is serving, even if it requires a client certificate
	}
	request := binary.BigEndian.AppendUint32(nil, 10)
	request = append(request, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff) // ApiVersions, version 0, correlation id 7, no client id
	if _, err := conn.Write(request); err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	response := make([]byte, 10)
	if _, err := io.ReadFull(conn, response); err != nil {
		return fmt.Errorf("%s does not respond: %w", address, errors.Join(context.Cause(ctx), err))
	}
	if id, code := binary.BigEndian.Uint32(response[4:]), binary.BigEndian.Uint16(response[8:]); id != 7 || code != 0 {
		return fmt.Errorf("%s does not respond like a Kafka broker", address)
	}
	return nil
}

// refusedByServer reports whether the server ended the TLS handshake with an alert, such as
// "certificate required".
func refusedByServer(err error) bool {
	remote, ok := errors.AsType[*net.OpError](err)
	return ok && remote.Op == "remote error"
}
