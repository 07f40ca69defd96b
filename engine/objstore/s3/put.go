package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"kserver/engine/objstore"
)

const (
	// partBytes is the most that one request uploads; S3 allows 5 GiB. It is high because the parts of an interrupted
	// multipart upload are not listed as objects, and cost money until a lifecycle rule removes them.
	partBytes    = 4 << 30
	abortTimeout = 5 * time.Second
	// pacedAttempts is how often a write is sent to a server that limits the rate of writes to one key.
	pacedAttempts = 8
)

// The values of Store.etagForm. HTTP demands quotes, but Ceph and DigitalOcean Spaces may refuse every quoted ETag.
const (
	unknownETags int32 = iota
	quotedETags
	bareETags
)

// headers are further headers of an upload. The library signs and sends arbitrary ones only for an encrypt.ServerSide.
type headers map[string]string

func (headers) Type() encrypt.Type { return "" }

func (h headers) Marshal(into http.Header) {
	for name, value := range h {
		into.Set(name, value)
	}
}

func encryptionHeaders(l objstore.Location) headers {
	h := headers{}
	if l.Encryption != "" {
		h[encrypt.SseGenericHeader] = l.Encryption
	}
	if l.KMSKey != "" {
		h[encrypt.SseKmsKeyID] = l.KMSKey
	}
	return h
}

// Put implements objstore.Store. It reads body at least twice.
func (s *Store) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if err := objstore.CheckKey(key); err != nil {
		return "", err
	}
	lent := &lentBody{ctx: ctx, body: body}
	defer lent.takeBack()
	name, form := s.prefix+key, s.etagForm.Load()
	version, err := s.putPaced(ctx, name, lent, size, s.conditionHeaders(only, form))
	if only.Version != "" && form == unknownETags && !s.google {
		// Only a server that has refused a true condition gets it without quotes: another might ignore that form.
		if form = quotedETags; status(err) == http.StatusPreconditionFailed {
			if now, statErr := s.client.StatObject(ctx, s.bucket, name, minio.StatObjectOptions{}); statErr != nil {
				err = statErr
			} else if now.ETag == only.Version {
				form = bareETags
				version, err = s.putPaced(ctx, name, lent, size, s.conditionHeaders(only, form))
			}
		}
		if err == nil {
			s.etagForm.Store(form)
		}
	}
	if err != nil {
		return "", s.explain("put", key, err)
	}
	return version, nil
}

func status(err error) int { return minio.ToErrorResponse(err).StatusCode }

func (s *Store) conditionHeaders(only objstore.Condition, form int32) headers {
	if s.google {
		return googleCondition(only)
	}
	h := headers{}
	if only.Absent {
		h["If-None-Match"] = "*"
	}
	if only.Version != "" {
		if h["If-Match"] = only.Version; form != bareETags {
			h["If-Match"] = `"` + only.Version + `"`
		}
	}
	return h
}

// putPaced waits for its turn at a server that takes one write per second to a key, as R2 and Google's do. The status
// 429 says that the write had no effect, so even a conditional one may be repeated.
func (s *Store) putPaced(ctx context.Context, name string, body io.ReaderAt, size int64, condition headers) (string, error) {
	client, put := s.client, s.putWhole
	if len(condition) > 0 {
		client = s.once
	}
	if size > s.partBytes {
		put = s.putParts
	}
	for attempt := 1; ; attempt++ {
		written, err := put(ctx, client, name, io.NewSectionReader(body, 0, size), condition)
		if err == nil && written.ETag == "" {
			err = errors.New("the server sent no ETag")
		}
		if status(err) != http.StatusTooManyRequests || attempt == pacedAttempts {
			return written.ETag, err
		}
		select {
		case <-time.After(s.keyPause + rand.N(s.keyPause/4)):
		case <-ctx.Done():
			return "", err
		}
	}
}

func (s *Store) putWhole(ctx context.Context, client *minio.Core, name string, body *io.SectionReader, condition headers,
) (minio.UploadInfo, error) {
	sum, err := contentMD5(body)
	if err != nil {
		return minio.UploadInfo{}, err
	}
	all := maps.Clone(s.encryption)
	maps.Copy(all, condition)
	options := minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: all}
	return client.PutObject(ctx, s.bucket, name, body, body.Size(), sum, "", options)
}

// putParts makes a multipart upload. client and condition apply to its last request, which creates the object.
func (s *Store) putParts(ctx context.Context, client *minio.Core, name string, body *io.SectionReader, condition headers,
) (_ minio.UploadInfo, err error) {
	if s.google && len(condition) > 0 {
		return minio.UploadInfo{}, fmt.Errorf("%w: the store ignores the condition of a multipart upload", errors.ErrUnsupported)
	}
	id, err := s.client.NewMultipartUpload(ctx, s.bucket, name, minio.PutObjectOptions{ServerSideEncryption: s.encryption})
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
	return client.CompleteMultipartUpload(ctx, s.bucket, name, id, parts, minio.PutObjectOptions{ServerSideEncryption: condition})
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
