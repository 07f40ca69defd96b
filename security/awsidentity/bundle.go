package awsidentity

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
)

// requestTimeout limits a request for credentials.
const requestTimeout = 5 * time.Second

// proxy chooses the proxy of a request for credentials. Tests replace it.
var proxy = http.ProxyFromEnvironment

func (p Profile) bundle() string { return cmp.Or(os.Getenv("AWS_CA_BUNDLE"), p.settings["ca_bundle"]) }

// TrustBundle adds the CAs of AWS_CA_BUNDLE to those that t trusts. The variable may be meant for another program, so the error matters
// only if the other CAs do not verify a server.
func (p Profile) TrustBundle(t *http.Transport) error {
	path := p.bundle()
	if path == "" {
		return nil
	}
	roots, _ := x509.SystemCertPool() // without any, the bundle suffices
	roots = cmp.Or(roots, x509.NewCertPool())
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	text, err := os.ReadFile(path)
	if err != nil || !roots.AppendCertsFromPEM(text) {
		return fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %w", cmp.Or(err, errors.New(path+" has no PEM certificate")))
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

// withHTTPClient is an option of the SDK. The SDK fails on a bundle that it cannot read, unless it is given another one. So it gets
// an expired certificate whose key is thrown away, which adds no trust to that of the client.
func (p Profile) withHTTPClient(o *config.LoadOptions) error {
	o.HTTPClient = p.httpClient()
	if p.bundle() == "" {
		return nil
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	o.CustomCABundle = bytes.NewReader(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return err
}
