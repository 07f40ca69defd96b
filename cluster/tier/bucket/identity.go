package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"kserver/cluster/metadata"
	"kserver/engine/objstore"
)

// idKey names the object that holds the id of the store. It is not part of the owner, because it stays
// when a restore changes the owner.
const idKey = "id"

// ReadID returns the id of a store, or "" if it has none.
func ReadID(ctx context.Context, s objstore.Store) (id string, _ error) {
	data, _, err := objstore.ReadAll(ctx, s, idKey, maxOwnerBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return "", nil
	} else if err != nil && !errors.Is(err, objstore.ErrTooLarge) {
		return "", err
	}
	id = strings.TrimSpace(string(data))
	if _, err := metadata.ParseUUID(id); err != nil {
		return "", fmt.Errorf("%w, or its object %q is damaged", ErrWrongStore, idKey)
	}
	return id, nil
}

// NameStore gives an id to a store that has none, and returns the id that it then has.
func NameStore(ctx context.Context, s objstore.Store, random io.Reader) (string, error) {
	id, err := metadata.NewUUID(random)
	if err != nil {
		return "", err
	}
	text := id.String() + "\n"
	if _, err = s.Put(ctx, idKey, strings.NewReader(text), int64(len(text)), objstore.Condition{Absent: true}); errors.Is(err, objstore.ErrConflict) {
		return ReadID(ctx, s)
	}
	return id.String(), err
}

// identify returns the id of the store, which may be "". It fails unless that is the store that the cluster has used,
// or the cluster has used none.
func (b *Bucket) identify(ctx context.Context) (id string, err error) {
	defer func() { b.identified.Store(err == nil) }()
	want := b.cfg.Image().StoreID()
	if id, err = ReadID(ctx, timed{b}); err != nil || want == "" || id == want {
		return id, err
	}
	if id != "" && want != metadata.UnknownStoreID {
		return "", fmt.Errorf("%w: its id is %s, and the cluster has used %s", ErrWrongStore, id, want)
	}
	if want == metadata.UnknownStoreID { // an earlier release has left only its owner
		if _, _, err = ReadOwner(ctx, timed{b}); !errors.Is(err, objstore.ErrNotFound) {
			return id, err
		}
	}
	return "", fmt.Errorf("%w: it has no object %q, so it is empty or not mounted", ErrWrongStore, idKey)
}

// checkRead is called before a read, and again with absent set if that has found nothing. An empty directory, another
// bucket or a proxy would answer the same, so the answer counts only if the store shows its id afterwards.
func (b *Bucket) checkRead(ctx context.Context, absent bool) error {
	if !absent && b.identified.Load() || b.cfg.Image().StoreID() == "" {
		return nil
	}
	_, err := b.identify(ctx)
	if errors.Is(err, ErrWrongStore) {
		b.refuse(err)
	}
	return err
}
