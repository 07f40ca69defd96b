package restore

import (
	"context"
	"errors"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/operations"
	"kserver/protocol/recordbatch"
	"kserver/schema/catalog"
	"kserver/schema/parsers"
)

// maxSchemaBatchBytes bounds the memory for one decompressed batch of _schemas.
const maxSchemaBatchBytes = 256 << 20

// reserveSchemaIDs keeps the registry from giving out an id that a lost schema may have had.
// topic is the id of _schemas, or zero if the backup has none.
func (r *Restorer) reserveSchemaIDs(ctx context.Context, stored *metadata.MetadataImage, topic metadata.UUID, report *Report) error {
	const byHand = "reserve them with PUT /ids/max before producers start"
	schemas, err := r.readSchemas(ctx, topic)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, manifest.ErrCorrupt) {
		report.warnf("the ids of the lost schemas are unknown (%v): %s", err, byHand)
	} else if err != nil {
		return err
	}
	upTo, higher := schemas.LostIDs(stored.ReservedSchemaID())
	for name, id := range higher {
		report.warnf("lost schemas of the context %s may have had ids above %d: %s", name, id, byHand)
	}
	_, err = r.send(ctx, "schema ids", operations.Restore{ReservedSchemaID: upTo})
	return err
}

// readSchemas returns what it has read of the registry's snapshot, also after an error.
func (r *Restorer) readSchemas(ctx context.Context, topic metadata.UUID) (*catalog.Catalog, error) {
	schemas := catalog.New(parsers.All)
	a, err := backup.FindSnapshot(ctx, r.Store, manifest.Partition{TopicID: topic})
	if errors.Is(err, objstore.ErrNotFound) { // all schemas are newer than the backup
		return schemas, nil
	}
	if err != nil {
		return schemas, err
	}
	return schemas, a.Read(ctx, r.Store, 0, func(b recordbatch.Batch) error {
		for record, err := range b.Records(maxSchemaBatchBytes) {
			if err != nil {
				return err
			}
			_ = schemas.Apply(catalog.Record{Key: record.Key, Value: record.Value}) // the registry skips such records too
		}
		return nil
	})
}
