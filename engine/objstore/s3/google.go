package s3

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"kserver/engine/objstore"
)

// The XML API of Google Cloud Storage ignores If-Match and If-None-Match on writes. Its conditions name the generation
// of an object, so that is the version here. It also refuses a request with both x-goog and x-amz headers, so a
// conditional write needs Google's own form of signature version 4.

const generationMatch = "X-Goog-If-Generation-Match"

func googleCondition(only objstore.Condition) headers {
	switch {
	case only.Version != "":
		return headers{generationMatch: only.Version}
	case only.Absent:
		return headers{generationMatch: "0"}
	}
	return nil
}

// googleTransport signs conditional writes again, and presents generations to the library as ETags.
type googleTransport struct {
	next        http.RoundTripper
	credentials *credentials.Credentials
}

func (t googleTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Header.Get(generationMatch) != "" {
		keys, err := t.credentials.GetWithContext(nil)
		if err != nil {
			return nil, err
		}
		req = req.Clone(req.Context())
		signForGoogle(req, keys, time.Now().UTC())
	}
	resp, err := t.next.RoundTrip(req)
	if err == nil && !req.URL.Query().Has("uploadId") {
		if generation := resp.Header.Get("X-Goog-Generation"); generation != "" {
			resp.Header.Set("ETag", `"`+generation+`"`)
		}
	}
	return resp, err
}

// signForGoogle replaces the signature of a request that has no query. Content-MD5 protects its body.
func signForGoogle(req *http.Request, keys credentials.Value, now time.Time) {
	const algorithm, payload = "GOOG4-HMAC-SHA256", "UNSIGNED-PAYLOAD"
	maps.DeleteFunc(req.Header, func(name string, _ []string) bool { return strings.HasPrefix(name, "X-Amz-") })
	timestamp, scope := now.Format("20060102T150405Z"), now.Format("20060102")+"/auto/storage/goog4_request"
	req.Header.Set("X-Goog-Date", timestamp)
	req.Header.Set("X-Goog-Content-Sha256", payload)
	signed := map[string]string{"host": req.URL.Host}
	for name := range req.Header {
		if strings.HasPrefix(name, "X-Goog-") || strings.HasPrefix(name, "Content-") {
			signed[strings.ToLower(name)] = req.Header.Get(name)
		}
	}
	names := slices.Sorted(maps.Keys(signed))
	lines := []string{req.Method, req.URL.EscapedPath(), ""}
	for _, name := range names {
		lines = append(lines, name+":"+signed[name])
	}
	canonical := strings.Join(append(lines, "", strings.Join(names, ";"), payload), "\n")
	toSign := fmt.Sprintf("%s\n%s\n%s\n%x", algorithm, timestamp, scope, sha256.Sum256([]byte(canonical)))
	signature := []byte("GOOG4" + keys.SecretAccessKey)
	for _, text := range append(strings.Split(scope, "/"), toSign) { // each result is the key of the next step
		mac := hmac.New(sha256.New, signature)
		mac.Write([]byte(text))
		signature = mac.Sum(nil)
	}
	req.Header.Set("Authorization", fmt.Sprintf("%s Credential=%s/%s, SignedHeaders=%s, Signature=%x",
		algorithm, keys.AccessKeyID, scope, strings.Join(names, ";"), signature))
}

// deleteEach deletes objects without the request for many, which Google's store may lack.
func (s *Store) deleteEach(ctx context.Context, keys []string) error {
	for _, key := range keys {
		err := s.client.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
		if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchKey {
			return s.explain("delete", key, err)
		}
	}
	return nil
}
