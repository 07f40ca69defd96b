// Package probe asks the broker of this machine whether it is live or ready, by the configuration that it was
// started with.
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

// Ready returns why the broker does not serve clients, nil if it does.
func Ready(ctx context.Context, b *configs.Broker) error {
	if address, ok := own(b.Metrics.Listeners); ok {
		_, err := get(ctx, "http://"+address+metrics.ReadyPath, maxAnswer)
		return err
	}
	l, err := clientListener(b)
	if err != nil {
		return err
	}
	return askVersions(ctx, l, b.Network.Security[l.Name].TLS != nil)
}

// Live returns why nothing answers, nil if the process runs.
func Live(ctx context.Context, b *configs.Broker) error {
	if address, ok := own(b.Metrics.Listeners); ok {
		_, err := get(ctx, "http://"+address+metrics.LivePath, maxAnswer)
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

// Get returns the answer to a path of metrics.listeners, cut after most bytes.
func Get(ctx context.Context, b *configs.Broker, path string, most int64) ([]byte, error) {
	address, ok := own(b.Metrics.Listeners)
	if !ok {
		return nil, errors.New("metrics.listeners is not set, or names no port")
	}
	return get(ctx, "http://"+address+path, most)
}

// clientListener is a listener for clients, without TLS if there is one. A dedicated controller has
// only listeners for other nodes; those answer from its start on, before it is ready.
func clientListener(b *configs.Broker) (found configs.Listener, err error) {
	err = errors.New("no address to ask at: set metrics.listeners, or a port in listeners")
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

// own is the first listener that has a port, as this machine reaches it.
func own(listeners []configs.Listener) (address string, ok bool) {
	for _, l := range listeners {
		if l.Port > 0 {
			return Local(l), true
		}
	}
	return "", false
}

// Local is where this machine reaches a listener, which may be open at all addresses.
func Local(l configs.Listener) string {
	host := l.Host
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, strconv.Itoa(l.Port))
}

// maxAnswer bounds what is read of an answer about health, in bytes.
const maxAnswer = 64 << 10

// get returns the answer, cut after most bytes, and the text of any answer but 200 as an error. It uses no proxy and follows no
// redirect.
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

// askVersions sends ApiVersions, which needs no login. A broker accepts clients only while it is ready.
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
		// Nothing is sent that has to be kept from anybody, and the certificate may be for another name.
		c := tls.Client(conn, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12})
		if err := c.HandshakeContext(ctx); err != nil && !refusedByServer(err) {
			return fmt.Errorf("%s: %w", address, err)
		}
		return nil // whether it asks for a certificate then or not, it serves
	}
	request := binary.BigEndian.AppendUint32(nil, 10)
	request = append(request, 0, 18, 0, 0, 0, 0, 0, 7, 0xff, 0xff) // ApiVersions, version 0, correlation id 7, no client id
	if _, err := conn.Write(request); err != nil {
		return fmt.Errorf("%s: %w", address, err)
	}
	answer := make([]byte, 10)
	if _, err := io.ReadFull(conn, answer); err != nil {
		return fmt.Errorf("%s does not answer: %w", address, errors.Join(context.Cause(ctx), err))
	}
	if id, code := binary.BigEndian.Uint32(answer[4:]), binary.BigEndian.Uint16(answer[8:]); id != 7 || code != 0 {
		return fmt.Errorf("%s does not answer as a Kafka broker does", address)
	}
	return nil
}

// refusedByServer reports whether the server has ended a handshake by an alert, such as one that asks for a certificate.
func refusedByServer(err error) bool {
	remote, ok := errors.AsType[*net.OpError](err)
	return ok && remote.Op == "remote error"
}
