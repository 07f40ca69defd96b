package schemas

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sr"

	"kserver/client"
	"kserver/schema/format"
)

const (
	// maxResponseBytes limits a response. The largest is the list of all subjects.
	maxResponseBytes = 128 << 20
	// parallelRequests is the number of reads in flight.
	parallelRequests = 8
	// retryBackoff is the pause before a request is repeated to a registry that is busy or has no leader.
	retryBackoff = 250 * time.Millisecond
	// maxMessageBytes limits a registry's error message.
	maxMessageBytes = 2000
)

// Confluent's error codes that the callers act on.
const (
	codeSubjectNotFound    = 40401
	codeSchemaNotFound     = 40403
	codeSubjectSoftDeleted = 40404
	codeVersionSoftDeleted = 40406
	codeNoLeader           = 50004
)

// Config says where a registry is, and how to log in.
type Config struct {
	// URLs are the registry's nodes. They are tried in order, and may all end in the same /contexts/NAME.
	URLs []*url.URL
	// User and Password, or else Token, are sent to all URLs. Without them, a URL's own user and password count.
	User, Password, Token string
	// CurrentToken takes the place of Token for a login that is refreshed. It is called for each request, and may be nil.
	CurrentToken func(context.Context) (string, error)
	// TLS returns the configuration for a host. If it is nil, the system's CAs are trusted.
	TLS func(host string) *tls.Config
	// Timeout limits each request, with its retries.
	Timeout time.Duration
	// AddressHint is the advice when the registry cannot be reached, and LoginHint when it refuses the login.
	AddressHint, LoginHint string
}

// ParseURLs parses a list of a registry's URLs with commas. Its errors do not repeat the text, which may hold a password.
func ParseURLs(list string) ([]*url.URL, error) {
	var urls []*url.URL
	for text := range strings.SplitSeq(strings.Trim(list, ", "), ",") {
		if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
			text = "http://" + text
		}
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
			return nil, errors.New("give a URL such as http://host:8081 or https://host:8081")
		}
		urls = append(urls, u)
	}
	return urls, nil
}

// Client sends requests to a registry. It is safe for concurrent use. Its errors are of type
// *client.Failure, unless the caller's context has ended; their text may come from the registry.
type Client struct {
	cfg        Config
	sr         *sr.Client
	transports transports
	// context is the prefix of the context that the URLs name, or "". Requests go to the URLs without it.
	context string
}

// New returns a client. It does not connect.
func New(cfg Config) (*Client, error) {
	c := &Client{cfg: cfg, transports: make(transports)}
	var urls []string
	for i, u := range cfg.URLs {
		base, prefix := cutContext(u)
		if i > 0 && prefix != c.context {
			return nil, client.Usagef("the URLs of a registry must all name the same context: %s", c)
		}
		urls, c.context = append(urls, base), prefix
		t := &http.Transport{
			Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: parallelRequests,
			DialContext: (&net.Dialer{Timeout: cfg.Timeout / time.Duration(len(cfg.URLs))}).DialContext,
		}
		if cfg.TLS != nil {
			t.TLSClientConfig = cfg.TLS(u.Hostname())
			t.TLSClientConfig.GetClientCertificate = func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if own := cfg.TLS(u.Hostname()).Certificates; len(own) > 0 && asked.SupportsCertificate(&own[0]) == nil { // it may be renewed
					return &own[0], nil
				}
				return &tls.Certificate{}, nil
			}
		}
		c.transports[u.Host] = t
	}
	// A redirect is not followed, so that the credentials reach only the hosts that the user has named.
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	opts := []sr.ClientOpt{
		sr.URLs(urls...), sr.UserAgent("kserver"), sr.BearerToken(cfg.Token),
		sr.HTTPClient(&http.Client{Transport: c.transports, CheckRedirect: stay}),
	}
	if cfg.User != "" {
		opts = append(opts, sr.BasicAuth(cfg.User, cfg.Password))
	}
	if cfg.CurrentToken != nil {
		opts = append(opts, sr.PreReq(cfg.addToken))
	}
	var err error
	c.sr, err = sr.NewClient(opts...)
	return c, err
}

func (cfg Config) addToken(r *http.Request) error {
	token, err := cfg.CurrentToken(r.Context())
	if err != nil {
		return client.Failf(client.ExitFailed, "%w", err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	return nil
}

// Close closes the idle connections.
func (c *Client) Close() {
	for _, t := range c.transports {
		t.CloseIdleConnections()
	}
}

// String returns the registry's URLs without credentials.
func (c *Client) String() string {
	var urls []string
	for _, u := range c.cfg.URLs {
		urls = append(urls, u.Scheme+"://"+u.Host+u.EscapedPath())
	}
	return strings.Join(urls, ", ")
}

// transports holds a transport for each host and port, because a TLS configuration names its host.
type transports map[string]*http.Transport

// RoundTrip implements http.RoundTripper.
func (t transports) RoundTrip(r *http.Request) (*http.Response, error) {
	transport := t[r.URL.Host]
	if transport == nil {
		return nil, fmt.Errorf("%s is not a host of the registry", r.URL.Host)
	}
	resp, err := transport.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponseBytes)
	}
	return resp, err
}

// request is one call of the API.
type request struct {
	// about names the resource in errors, such as "subject orders-value".
	about        string
	method, path string
	query        url.Values
	body         any
}

func (c *Client) do(parent context.Context, r request, into any) error {
	if !utf8.ValidString(r.about) { // some registries would replace the bytes, and act on another subject
		return client.Usagef("%q is not UTF-8", r.about)
	}
	ctx, cancel := context.WithTimeout(sr.WithParams(parent, sr.RawParams(r.query)), c.cfg.Timeout)
	defer cancel()
	for {
		var body []byte
		err := c.sr.Do(ctx, r.method, r.path, r.body, &body)
		if err == nil {
			return c.decode(r.about, body, into)
		}
		if status(err) == http.StatusTooManyRequests || status(err) == http.StatusServiceUnavailable || code(err) == codeNoLeader {
			select {
			case <-time.After(retryBackoff):
				continue
			case <-ctx.Done():
			}
		}
		if parent.Err() != nil {
			return parent.Err()
		}
		return c.explain(r.about, err)
	}
}

// decode reads the body of a response. into is nil to ignore it, or a *[]byte to get it as it is.
func (c *Client) decode(about string, body []byte, into any) error {
	if into == nil {
		return nil
	}
	err := format.CheckUnicode(body)
	if raw, ok := into.(*[]byte); ok {
		*raw = body
	} else if err == nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil {
		return client.Failf(client.ExitFailed, "%s: %s does not answer like a schema registry: %w", about, c, err)
	}
	return nil
}

// explain converts an error of package sr into a client.Failure.
func (c *Client) explain(about string, err error) error {
	if noToken, ok := errors.AsType[*client.Failure](err); ok {
		return noToken
	}
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
		return c.explainRefusal(about, refusal)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return client.Failf(client.ExitUnreachable, "the schema registry at %s did not respond within %s (--timeout)", c, c.cfg.Timeout)
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		reason := failed.Err
		if op, ok := errors.AsType[*net.OpError](reason); ok {
			reason = op.Err
		}
		return client.Failf(client.ExitUnreachable, "no schema registry at %s: %w; %s", c, reason, c.cfg.AddressHint)
	}
	return client.Failf(client.ExitFailed, "%s does not answer like a schema registry: %w", c, errors.Unwrap(err))
}

func (c *Client) explainRefusal(about string, e *sr.ResponseError) error {
	f := &client.Failure{Code: client.ExitFailed, Cause: e}
	message := strings.TrimSuffix(e.Message, ".")
	if len(message) > maxMessageBytes {
		message = strings.ToValidUTF8(message[:maxMessageBytes], "") + "..."
	}
	switch {
	case e.StatusCode == http.StatusUnauthorized:
		f.Message = fmt.Sprintf("the schema registry at %s needs a valid login; %s", c, c.cfg.LoginHint)
	case e.ErrorCode == 0:
		f.Message = fmt.Sprintf("%s: %s answered %d %s, without an error of a schema registry; %s",
			about, c, e.StatusCode, http.StatusText(e.StatusCode), c.cfg.AddressHint)
	case e.ErrorCode == codeSubjectNotFound:
		f.Code, f.Message = client.ExitNotFound, fmt.Sprintf("there is no %s; kserver schema list lists all subjects", about)
	default:
		if f.Message = fmt.Sprintf("%s: %s (error %d)", about, message, e.ErrorCode); e.StatusCode == http.StatusNotFound {
			f.Code = client.ExitNotFound
		}
	}
	return f
}

// status returns the HTTP status of a refusal, and 0 for any other error.
func status(err error) int {
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		return e.StatusCode
	}
	return 0
}

// code returns the error_code of a refusal, and 0 for any other error.
func code(err error) int {
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		return e.ErrorCode
	}
	return 0
}

// IsNotFound reports whether the registry has answered that something does not exist.
func IsNotFound(err error) bool { return status(err) == http.StatusNotFound && code(err) != 0 }

// IsIncompatible reports whether the registry has refused a schema because of the compatibility level.
func IsIncompatible(err error) bool { return status(err) == http.StatusConflict }

// isAbsent reports whether a registry lacks a resource, or the whole route.
func isAbsent(err error) bool {
	s := status(err)
	return s == http.StatusNotFound || s == http.StatusMethodNotAllowed || s == http.StatusNotImplemented
}

// each calls do for the numbers from 0 to n-1, several at a time, until the first error.
func each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(n, parallelRequests) {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := do(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
