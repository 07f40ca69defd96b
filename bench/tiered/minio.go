package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"kserver/bench/internal/launch"
)

// The bucket and the static credentials of the MinIO that this program starts.
const bucket, accessKey, secretKey, region = "bench", "benchkey", "benchsecret", "us-east-1"

// store is a running MinIO.
type store struct {
	*minio.Client
	addr string
}

// withMinIO starts a MinIO with an empty bucket, calls f, and kills it.
func (o *options) withMinIO(ctx context.Context, f func(store) error) error {
	server := launch.Options{BaseDir: o.BaseDir, Spec: launch.Spec{
		Binary: o.minio,
		Command: "env MINIO_ROOT_USER=" + accessKey + " MINIO_ROOT_PASSWORD=" + secretKey +
			" MINIO_UPDATE=off MINIO_BROWSER=off MINIO_CALLHOME_ENABLE=off" +
			" {binary} server --address {host}:{port} --certs-dir {dir}/../certs {dir}",
	}}
	if o.Port != 0 {
		server.Port = o.Port + 4
	}
	return server.InPlace(name, func(place *launch.Place) (err error) {
		client, err := minio.New(place.Addr(), &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region})
		if err != nil {
			return err
		}
		p, err := place.Start()
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.Kill()) }()
		if err := p.Until(ctx, time.Minute, func() error { return client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}) }); err != nil {
			return err
		}
		return f(store{client, place.Addr()})
	})
}

// settings returns the flags with which a broker uses the store.
func (s store) settings() string {
	return " --override remote.log.storage.url=s3://" + bucket + "?endpoint=http://" + s.addr + "&region=" + region + "&credentials=static" +
		" --override remote.log.storage.access.key.id=" + accessKey + " --override remote.log.storage.secret.access.key=" + secretKey
}

// download gets all objects with records, one after the other, and returns the throughput in MB/s.
func (s store) download(ctx context.Context) (float64, error) {
	var total int64
	buffer, began := make([]byte, mib), time.Now()
	for object := range s.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Prefix: "topics/", Recursive: true}) {
		if object.Err != nil {
			return 0, object.Err
		}
		if !strings.HasSuffix(object.Key, ".log") {
			continue
		}
		body, _, _, err := minio.Core{Client: s.Client}.GetObject(ctx, bucket, object.Key, minio.GetObjectOptions{})
		if err != nil {
			return 0, err
		}
		n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, buffer) // Discard itself would read 8 KiB at a time
		if err := errors.Join(err, body.Close()); err != nil {
			return 0, err
		}
		total += n
	}
	return megabytesPerSecond(total, time.Since(began)), nil
}
