package awsidentity

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
)

// requestTimeout limits a request for credentials.
const requestTimeout = 5 * time.Second

// proxy chooses the proxy of a request for credentials. Tests replace it.
var proxy = http.ProxyFromEnvironment

// TrustBundle adds the CAs of AWS_CA_BUNDLE to those that t trusts. The variable may be meant for another program, so the error matters
// only if the other CAs do not verify a server.
func (p Profile) TrustBundle(t *http.Transport) error {
	if p.bundle == "" {
		return nil
	}
	roots, _ := x509.SystemCertPool() // without any, the bundle suffices
	roots = cmp.Or(roots, x509.NewCertPool())
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	text, err := os.ReadFile(p.bundle)
	if err != nil || !roots.AppendCertsFromPEM(text) {
		return fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %w", cmp.Or(err, errors.New(p.bundle+" has no PEM certificate")))
	}
	return nil
}

// httpClient returns a client for one search for credentials.
func (p Profile) httpClient() *awshttp.BuildableClient {
	return awshttp.NewBuildableClient().WithTimeout(requestTimeout).WithTransportOptions(func(t *http.Transport) {
		t.Proxy, t.DisableKeepAlives = proxy, true
		_ = p.TrustBundle(t) // callers of the package report the error
	})
}
