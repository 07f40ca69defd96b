package s3

import (
	"bytes"
	"context"
	"encoding/xml"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// preferredRegion answers the library's request for the bucket's location with the region of the environment, if the store
// accepts that region. AWS_REGION is often the region of the machine, and a backup's bucket is often in another.
type preferredRegion struct {
	next                   http.RoundTripper
	region, bucket, prefix string
	client                 *minio.Core // is fixed to region
}

func (t preferredRegion) RoundTrip(req *http.Request) (*http.Response, error) {
	if !req.URL.Query().Has("location") {
		return t.next.RoundTrip(req)
	}
	_, err := t.client.BucketExists(req.Context(), t.bucket)
	if answer := minio.ToErrorResponse(err); answer.StatusCode == http.StatusForbidden && answer.Region == "" {
		err = t.list(req.Context()) // either the region is wrong, or the permissions cover only the prefix
	}
	switch answer := minio.ToErrorResponse(err); {
	case err != nil && (answer.StatusCode == 0 || answer.StatusCode >= 500 && answer.StatusCode != http.StatusNotImplemented):
		return nil, err
	case err != nil && (answer.StatusCode != http.StatusForbidden || answer.Region != t.region):
		return t.next.RoundTrip(req)
	}
	body, err := xml.Marshal(t.region)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body)), Request: req}, err
}

func (t preferredRegion) list(ctx context.Context) error {
	for object := range t.client.ListObjectsIter(ctx, t.bucket, minio.ListObjectsOptions{Prefix: t.prefix, Recursive: true, MaxKeys: 1}) {
		return object.Err
	}
	return ctx.Err()
}
