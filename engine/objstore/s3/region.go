package s3

import (
	"bytes"
	"encoding/xml"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// preferredRegion answers the library's request for the bucket's location with the region of the environment, unless the store
// objects to that region. AWS_REGION is often the region of the machine, and a backup's bucket is often in another.
type preferredRegion struct {
	next           http.RoundTripper
	region, bucket string
	client         *minio.Core // is fixed to region
}

func (t preferredRegion) RoundTrip(req *http.Request) (*http.Response, error) {
	if !req.URL.Query().Has("location") {
		return t.next.RoundTrip(req)
	}
	_, err := t.client.BucketExists(req.Context(), t.bucket)
	switch answer := minio.ToErrorResponse(err); {
	case err != nil && (answer.StatusCode == 0 || answer.StatusCode >= http.StatusInternalServerError):
		return nil, err
	case err != nil && answer.StatusCode != http.StatusForbidden, answer.Region != "" && answer.Region != t.region:
		return t.next.RoundTrip(req)
	}
	body, err := xml.Marshal(t.region)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body)), Request: req}, err
}
