package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"kserver/engine/objstore"
)

const (
	// partBytes is the most that one request uploads; S3 allows 5 GiB. It is high because the parts of an interrupted
	// multipart upload are not listed as objects, and cost money until a lifecycle rule removes them.
	partBytes    = 4 << 30
	abortTimeout = 5 * time.Second
)

// Put implements objstore.Store. It reads body twice.
func (s *Store) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if err := objstore.CheckKey(key); err != nil {
		return "", err
	}
	client, options := s.client, minio.PutObjectOptions{DisableContentSha256: true}
	if only.Absent {
		client = s.once
		options.SetMatchETagExcept("*")
	}
	if only.Version != "" {
		client = s.once
		options.SetMatchETag(only.Version)
	}
	lent := &lentBody{ctx: ctx, body: body}
	defer lent.takeBack()
	put := s.putWhole
	if size > s.partBytes {
		put = s.putParts
	}
	written, err := put(ctx, client, s.prefix+key, io.NewSectionReader(lent, 0, size), options)
	if err == nil && written.ETag == "" {
		err = errors.New("the server sent no ETag")
	}
	if err != nil {
		return "", s.explain("put", key, err)
	}
	return written.ETag, nil
}

func (s *Store) putWhole(ctx context.Context, client *minio.Core, name string, body *io.SectionReader, options minio.PutObjectOptions,
) (minio.UploadInfo, error) {
	sum, err := contentMD5(body)
	if err != nil {
		return minio.UploadInfo{}, err
	}
	return client.PutObject(ctx, s.bucket, name, body, body.Size(), sum, "", options)
}

// putParts makes a multipart upload. client and options apply to its last request, which creates the object.
func (s *Store) putParts(ctx context.Context, client *minio.Core, name string, body *io.SectionReader, options minio.PutObjectOptions,
) (_ minio.UploadInfo, err error) {
	id, err := s.client.NewMultipartUpload(ctx, s.bucket, name, minio.PutObjectOptions{})
	if err != nil {
		return minio.UploadInfo{}, err
	}
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
			defer cancel()
			_ = s.client.AbortMultipartUpload(ctx, s.bucket, name, id) // the first error is the one to report
		}
	}()
	var parts []minio.CompletePart
	for offset := int64(0); offset < body.Size(); offset += s.partBytes {
		part := io.NewSectionReader(body, offset, min(s.partBytes, body.Size()-offset))
		sum, err := contentMD5(part)
		if err != nil {
			return minio.UploadInfo{}, err
		}
		written, err := s.client.PutObjectPart(ctx, s.bucket, name, id, len(parts)+1, part, part.Size(),
			minio.PutObjectPartOptions{Md5Base64: sum, DisableContentSha256: true})
		if err != nil {
			return minio.UploadInfo{}, err
		}
		parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: written.ETag})
	}
	return client.CompleteMultipartUpload(ctx, s.bucket, name, id, parts, options)
}

func contentMD5(r *io.SectionReader) (string, error) {
	hash := md5.New()
	if _, err := io.CopyN(hash, io.NewSectionReader(r, 0, r.Size()), r.Size()); err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(hash.Sum(nil)), nil
}

// lentBody keeps net/http, which may go on reading the body of a failed request, from doing so after Put has returned.
type lentBody struct {
	ctx  context.Context
	mu   sync.Mutex
	body io.ReaderAt
}

func (l *lentBody) ReadAt(p []byte, offset int64) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.body == nil {
		return 0, fs.ErrClosed
	}
	if err := l.ctx.Err(); err != nil {
		return 0, err
	}
	return l.body.ReadAt(p, offset)
}

func (l *lentBody) takeBack() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.body = nil
}
