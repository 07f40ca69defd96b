// Package s3 is an object store in a bucket of Amazon S3, or of a server with the same API.
//
// It sends only what all such servers understand: signature version 4, and Content-MD5, with which the server
// rejects an upload that was damaged on the way. Deadlines are the caller's, through the context.
package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"kserver/engine/objstore"
	"kserver/security/awsidentity"
)

const (
	amazonEndpoint = "s3.amazonaws.com"
	// attempts is how often a request is sent if the connection fails or the server is overloaded.
	attempts = 3
	// maxListed is the most keys that S3 returns in one response.
	maxListed    = 1000
	maxIdleConns = 64
)

// Config configures a Store.
type Config struct {
	Location objstore.Location
	// AccessKeyID and SecretAccessKey, if set, are the only credentials that are used. Otherwise see package awsidentity.
	AccessKeyID, SecretAccessKey string
}

// Store implements objstore.Store.
type Store struct {
	bucket, prefix string
	// client repeats failed requests, and once does not. A conditional write must not be repeated: if its response
	// was lost, the second attempt would report a conflict with the first.
	client, once *minio.Core
	transport    *http.Transport
	keys         *aws.CredentialsCache
	badBundle    error // why AWS_CA_BUNDLE is not used, or nil
	partBytes    int64
	google       bool
	encryption   headers // of the requests that create an object
	// etagForm is how the server takes the ETag in If-Match, once a write has shown that.
	etagForm atomic.Int32
	// keyPause is the least time before a write is repeated that the server has refused for its rate.
	keyPause time.Duration
}

// New returns a Store without contacting the server.
func New(cfg Config) (*Store, error) {
	l := cfg.Location
	if err := s3utils.CheckValidBucketName(l.Bucket); err != nil {
		return nil, err
	}
	transport, err := minio.DefaultTransport(!l.PlainHTTP)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = maxIdleConns
	profile := awsidentity.ReadProfile("")
	s := &Store{
		bucket: l.Bucket, prefix: l.Prefix, transport: transport, keys: newCredentials(cfg, profile), partBytes: partBytes,
		google: l.Google, encryption: encryptionHeaders(l), keyPause: time.Second, badBundle: profile.TrustBundle(transport),
	}
	options := minio.Options{Creds: credentials.New(cachedKeys{s.keys}), Secure: !l.PlainHTTP, Region: l.Region}
	endpoint := l.Endpoint
	switch {
	case l.PathStyle:
		options.BucketLookup = minio.BucketLookupPath
	case endpoint != "":
		options.BucketLookup = minio.BucketLookupDNS
	}
	if endpoint == "" {
		endpoint = amazonEndpoint // the library chooses the host of the region
	}
	inRegion := func(t http.RoundTripper) http.RoundTripper { return t }
	if fixed := options; l.Region == "" && !l.Google && profile.Region != "" {
		fixed.Region = profile.Region
		client, err := s.newClient(endpoint, fixed, transport, 1)
		if err != nil {
			return nil, err
		}
		fixed.Region = fallbackRegion
		fallback, err := s.newClient(endpoint, fixed, transport, 1)
		if err != nil {
			return nil, err
		}
		inRegion = func(t http.RoundTripper) http.RoundTripper {
			return preferredRegion{t, profile.Region, l.Bucket, l.Prefix, client, fallback}
		}
	}
	if s.client, err = s.newClient(endpoint, options, inRegion(transport), attempts); err != nil {
		return nil, err
	}
	// A request that is sent once cannot risk a connection that the server has closed, as MinIO does after a conflict.
	fresh := transport.Clone()
	fresh.DisableKeepAlives = true
	if s.once, err = s.newClient(endpoint, options, inRegion(fresh), 1); err != nil {
		return nil, err
	}
	return s, nil
}

func newCredentials(cfg Config, p awsidentity.Profile) *aws.CredentialsCache {
	if cfg.AccessKeyID != "" {
		return aws.NewCredentialsCache(awscredentials.NewStaticCredentialsProvider(cfg.AccessKeyID, cfg.SecretAccessKey, ""))
	}
	return p.Credentials(cfg.Location.RoleCredentials)
}

// cachedKeys is a credentials.Provider that asks the SDK's cache for each request.
type cachedKeys struct{ cache *aws.CredentialsCache }

func (cachedKeys) IsExpired() bool { return true }

func (c cachedKeys) Retrieve() (credentials.Value, error) {
	keys, err := c.cache.Retrieve(context.Background())
	return credentials.Value{
		AccessKeyID: keys.AccessKeyID, SecretAccessKey: keys.SecretAccessKey, SessionToken: keys.SessionToken,
		SignerType: credentials.SignatureV4,
	}, err
}

func (c cachedKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

func (s *Store) newClient(endpoint string, options minio.Options, transport http.RoundTripper, attempts int) (*minio.Core, error) {
	if options.Transport, options.MaxRetries = transport, attempts; s.google {
		options.Transport = googleTransport{transport, options.Creds}
	}
	client, err := minio.NewCore(endpoint, &options)
	if err == nil { // the library prefers Amazon's dual-stack names, which the private DNS of a VPC endpoint does not cover
		client.SetS3EnableDualstack(strings.Contains(endpoint, ".dualstack.") || ipv6Only())
	}
	return client, err
}

// interfaceAddrs lists the machine's addresses. Tests replace it.
var interfaceAddrs = net.InterfaceAddrs

// ipv6Only reports whether the machine can reach other hosts only over IPv6, which only Amazon's dual-stack names offer.
func ipv6Only() (only bool) {
	addrs, _ := interfaceAddrs() // an error leaves the default names
	for _, addr := range addrs {
		switch a, ok := addr.(*net.IPNet); {
		case !ok || a.IP.IsLoopback():
		case a.IP.To4() != nil:
			return false
		case a.IP.IsGlobalUnicast():
			only = true
		}
	}
	return only
}

// Close closes the idle connections.
func (s *Store) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}

// Get implements objstore.Store.
func (s *Store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, objstore.Info, error) {
	if err := objstore.CheckKey(key); err != nil {
		return nil, objstore.Info{}, err
	}
	body, info, err := s.get(ctx, s.prefix+key, offset, length)
	if err != nil {
		return nil, objstore.Info{}, s.explain("get", key, err)
	}
	if length < 0 {
		length = info.Size
	}
	return struct {
		io.Reader
		io.Closer
	}{io.LimitReader(body, length), body}, s.info(info), nil
}

// get returns a body that begins at offset, and the size of the whole object.
func (s *Store) get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, minio.ObjectInfo, error) {
	var options minio.GetObjectOptions
	if last := offset + max(1, length) - 1; length >= 0 && last >= offset {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, last))
	} else if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, info, header, err := s.client.GetObject(ctx, s.bucket, name, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		info, err = s.client.StatObject(ctx, s.bucket, name, minio.StatObjectOptions{})
		return http.NoBody, info, err
	}
	if err != nil {
		return nil, info, err
	}
	var first, last int64
	if given := header.Get("Content-Range"); given != "" {
		_, err = fmt.Sscanf(given, "bytes %d-%d/%d", &first, &last, &info.Size)
	}
	if err != nil || first != offset || info.Size < 0 {
		_ = body.Close() // the response is useless
		return nil, info, fmt.Errorf("the server did not send the range from byte %d on, with the size of the object", offset)
	}
	return body, info, nil
}

// List implements objstore.Store.
func (s *Store) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Info, error) {
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, MaxKeys: min(limit, maxListed)}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	var infos []objstore.Info
	for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if object.Err != nil {
			return nil, s.explain("list", prefix, object.Err)
		}
		// Web consoles create empty objects with a final slash, as folders.
		if s.google {
			object.ETag = "" // it is not the version
		}
		if info := s.info(object); objstore.CheckKey(info.Key) == nil {
			if infos = append(infos, info); len(infos) >= limit {
				break
			}
		}
	}
	if err := ctx.Err(); err != nil { // the listing may have ended early
		return nil, s.explain("list", prefix, err)
	}
	return infos, nil
}

// Delete implements objstore.Store.
func (s *Store) Delete(ctx context.Context, keys ...string) (err error) {
	objects := make(chan minio.ObjectInfo, len(keys))
	for _, key := range keys {
		if err := objstore.CheckKey(key); err != nil {
			return err
		}
		objects <- minio.ObjectInfo{Key: s.prefix + key}
	}
	close(objects)
	if s.google {
		return s.deleteEach(ctx, keys)
	}
	for failure := range s.client.RemoveObjects(ctx, s.bucket, objects, minio.RemoveObjectsOptions{}) {
		if err == nil && minio.ToErrorResponse(failure.Err).Code != minio.NoSuchKey {
			err = s.explain("delete", strings.TrimPrefix(failure.ObjectName, s.prefix), failure.Err)
		}
	}
	if err == nil {
		err = ctx.Err()
	}
	return err
}

func (s *Store) info(o minio.ObjectInfo) objstore.Info {
	return objstore.Info{Key: strings.TrimPrefix(o.Key, s.prefix), Version: o.ETag, Size: o.Size, Modified: o.LastModified}
}

// explain adds the operation to an error, and maps it to those of objstore.
func (s *Store) explain(op, key string, err error) error {
	if s.badBundle != nil && errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Errorf("%s %s: %w (%v)", op, key, err, s.badBundle)
	}
	if errors.Is(err, awsidentity.ErrNoCredentials) {
		return fmt.Errorf("%s %s: %w: %w", op, key, objstore.ErrDenied, err)
	}
	response, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return fmt.Errorf("%s %s: %w", op, key, err)
	}
	// The rest of a response may repeat the request, with its session token.
	detail := fmt.Sprintf("%.200s (status %d, %.50s)", response.Message, response.StatusCode, response.Code)
	switch code := response.Code; {
	case code == minio.NoSuchBucket:
		return fmt.Errorf("%s %s: %w: %s", op, key, objstore.ErrNoBucket, s.bucket)
	case code == minio.NoSuchKey && op == "put", response.StatusCode == http.StatusPreconditionFailed:
		return fmt.Errorf("%s %s: %w", op, key, objstore.ErrConflict)
	case code == minio.NoSuchKey:
		return fmt.Errorf("%s %s: %w", op, key, objstore.ErrNotFound)
	case response.StatusCode == http.StatusInsufficientStorage, strings.HasSuffix(code, "QuotaExceeded"): // Ceph sends that with 403
		return fmt.Errorf("%s %s: %w: %s", op, key, objstore.ErrFull, detail)
	case response.StatusCode == http.StatusForbidden, response.StatusCode == http.StatusUnauthorized,
		code == minio.AccessDenied, code == "ExpiredToken", code == "InvalidToken":
		s.keys.Invalidate() // they may have been rotated
		return fmt.Errorf("%s %s: %w: %s", op, key, objstore.ErrDenied, detail)
	case response.StatusCode == http.StatusNotImplemented:
		return fmt.Errorf("%s %s: %w: %s", op, key, errors.ErrUnsupported, detail)
	}
	return fmt.Errorf("%s %s: %s", op, key, detail)
}
