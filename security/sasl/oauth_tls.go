package sasl

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"

	"kserver/security/certificates"
)

// ProviderTLS returns the TLS settings for connections to the identity provider, from the ssl.*
// options of an OAUTHBEARER module, or nil if there are none. It opens no file.
func (j JAAS) ProviderTLS() (*certificates.Config, error) {
	if len(j.withPrefix("ssl.")) == 0 {
		return nil, nil
	}
	cfg, err := certificates.Read(func(key string) (string, bool) {
		value, ok := j.Options[key]
		return value, ok
	})
	if err != nil {
		return nil, optionError(err)
	}
	return cfg, nil
}

// ProviderTLS returns the TLS settings with which a client gets its tokens, or nil. c may be nil.
func ProviderTLS(c Client) *certificates.Config {
	t, _ := c.(tokenClient)
	return t.tls
}

func optionError(err error) error { return fmt.Errorf("the JAAS option %w", err) }

// CheckProviderTLS loads the stores of a ProviderTLS result, so that mistakes are reported at startup.
func CheckProviderTLS(cfg *certificates.Config) error {
	if cfg == nil {
		return nil
	}
	if _, err := certificates.Open(cfg, certificates.Options{}); err != nil {
		return optionError(err)
	}
	return nil
}

// CheckLoginURL refuses a provider's address at which a person's password or token would cross the network in plain text.
func CheckLoginURL(address string) error {
	u, err := url.Parse(address)
	if err == nil && u.Host != "" {
		ip, _ := netip.ParseAddr(u.Hostname()) // a name gives the zero value
		loopback := ip.IsLoopback() || u.Hostname() == "localhost"
		if u.Scheme == "https" || (u.Scheme == "http" && loopback) {
			return nil
		}
	}
	return fmt.Errorf("%q is neither an https:// URL nor an http:// URL on the loopback interface", address)
}

// ProviderClient returns the HTTP client for requests to an identity provider. If cfg is nil, the
// client trusts the system's CAs.
func ProviderClient(cfg *certificates.Config) *http.Client {
	return &http.Client{Transport: providerTransport{cfg}}
}

// providerTransport reloads the key store and trust store for each request, so renewed files take
// effect without a restart. It closes each connection after its response, so that none waits idle beyond a node's stop.
// The cost is small because requests are rare.
type providerTransport struct{ cfg *certificates.Config }

func (p providerTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	transport := http.DefaultTransport
	if p.cfg != nil {
		store, err := certificates.Open(p.cfg, certificates.Options{})
		if err != nil {
			if req.Body != nil {
				_ = req.Body.Close()
			}
			return nil, optionError(err)
		}
		transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: store.Client(req.URL.Hostname())}
	}
	once := req.Clone(req.Context())
	once.Close = true
	resp, err := transport.RoundTrip(once)
	if err != nil {
		// A dial and its TLS handshake do not end with their request. This cancels those that were abandoned.
		(&http.Client{Transport: transport}).CloseIdleConnections()
	}
	return resp, err
}
