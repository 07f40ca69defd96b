package s3

import (
	"bytes"
	"context"
	"encoding/xml"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// fallbackRegion is what the library assumes, for ever, if it may not ask for the location.
const fallbackRegion = "us-east-1"

// preferredRegion answers the library's request for the bucket's location with the region of the environment, if the store
// accepts that region. AWS_REGION is often the region of the machine, and a backup's bucket is often in another.
type preferredRegion struct {
	next                   http.RoundTripper
	region, bucket, prefix string
	client, fallback       *minio.Core // are fixed to region and to fallbackRegion
}

func (t preferredRegion) RoundTrip(req *http.Request) (*http.Response, error) {
	if !req.URL.Query().Has("location") {
		return t.next.RoundTrip(req)
	}
	_, err := t.client.BucketExists(req.Context(), t.bucket)
	if answer := minio.ToErrorResponse(err); answer.StatusCode == http.StatusForbidden && answer.Region == "" {
		err = t.list(req.Context(), t.client) // either the region is wrong, or the permissions cover only the prefix
	}
	switch answer := minio.ToErrorResponse(err); {
	case err != nil && (answer.StatusCode == 0 || answer.StatusCode >= 500 && answer.StatusCode != http.StatusNotImplemented):
		return nil, err
	case err != nil && (answer.StatusCode != http.StatusForbidden || answer.Region != t.region):
		return t.locate(req)
	}
	body, err := xml.Marshal(t.region)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body)), Request: req}, err
}

// locate asks the store. The library gets a refusal only if it names a region, or if fallbackRegion works.
func (t preferredRegion) locate(req *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(req)
	if err != nil || resp.StatusCode/100 != 4 || resp.Header.Get("X-Amz-Bucket-Region") != "" {
		return resp, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	_ = resp.Body.Close()
	var answer minio.ErrorResponse
	if xml.Unmarshal(body, &answer) != nil || answer.Region == "" {
		err = t.list(req.Context(), t.fallback)
	}
	if err != nil {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

func (t preferredRegion) list(ctx context.Context, client *minio.Core) error {
	for object := range client.ListObjectsIter(ctx, t.bucket, minio.ListObjectsOptions{Prefix: t.prefix, Recursive: true, MaxKeys: 1}) {
		return object.Err
	}
	return ctx.Err()
}
