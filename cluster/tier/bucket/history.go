package bucket

import (
	"context"
	"errors"
	"strings"

	"kserver/engine/objstore"
)

// historyKey names the object whose presence says that the store keeps older recovery points by default, and merges small segments.
// Both delay the erasure of records, so a store that an earlier release has begun gets it only at the operator's request.
const historyKey = "history"

// KeepsHistory reports whether the store has that object.
func KeepsHistory(ctx context.Context, s objstore.Store) (bool, error) {
	_, _, err := objstore.ReadAll(ctx, s, historyKey, maxOwnerBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// KeepHistory writes that object.
func KeepHistory(ctx context.Context, s objstore.Store) error {
	const text = "This bucket keeps older recovery points: see remote.log.backup.retention.ms.\n"
	_, err := s.Put(ctx, historyKey, strings.NewReader(text), int64(len(text)), objstore.Condition{})
	return err
}

// keepHistoryIfNew must precede the first owner. A store that has only lost its owner has a backup.
func keepHistoryIfNew(ctx context.Context, s objstore.Store) error {
	backups, err := s.List(ctx, "backup/", "", 1)
	if err != nil || len(backups) > 0 {
		return err
	}
	return KeepHistory(ctx, s)
}
