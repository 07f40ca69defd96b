package bucket

import (
	"context"
	"strings"

	"kserver/engine/objstore"
)

// historyKey names an object that only brokers of 0.8.0 read. Without it they give up the older recovery points and deleted records.
const historyKey = "history"

// keepHistory writes that object.
func keepHistory(ctx context.Context, s objstore.Store) error {
	const text = "This bucket keeps older recovery points: see remote.log.backup.retention.ms.\n"
	_, err := s.Put(ctx, historyKey, strings.NewReader(text), int64(len(text)), objstore.Condition{})
	return err
}
