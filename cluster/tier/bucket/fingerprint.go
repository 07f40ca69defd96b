package bucket

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"kserver/engine/objstore"
)

// Different URLs can name the same bucket, and a copy has the same objects as its original. A command
// therefore learns whether a broker reads its bucket by comparing an object that has just been written.

func probeKey(probe string) string { return probePrefix + "restore-" + probe }

// WithProbe calls f while the store has a new object for Fingerprint, which no copy of the store can have.
func WithProbe(ctx context.Context, s objstore.Store, f func(probe string) error) error {
	probe := rand.Text()
	if _, err := s.Put(ctx, probeKey(probe), strings.NewReader(probe), int64(len(probe)), objstore.Condition{}); err != nil {
		return err
	}
	err := f(probe)
	return errors.Join(err, s.Delete(context.WithoutCancel(ctx), probeKey(probe)))
}

// Fingerprint returns a digest of a probe, or, if probe is empty, of the owner. The digest is empty if the
// store lacks the object.
func Fingerprint(ctx context.Context, s objstore.Store, probe string) (string, error) {
	key := ownerKey
	if probe != "" {
		key = probeKey(probe)
	}
	data, _, err := objstore.ReadAll(ctx, s, key, maxOwnerBytes)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return "", nil
	case err != nil:
		return "", err
	}
	return fmt.Sprintf("%x", sha256.Sum256(data)), nil
}

// Fingerprint passes the result of the function Fingerprint to done. It does not block. A restore may have just
// changed the owner, so a store that was refused is checked again first.
func (b *Bucket) Fingerprint(probe string, done func(string, error)) {
	b.cfg.Executor.Post(func() {
		if b.Problem() != nil {
			b.renew()
		}
		done(Fingerprint(context.Background(), timed{b}, probe))
	})
}
