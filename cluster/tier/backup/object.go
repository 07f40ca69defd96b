package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"

	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

const (
	// objectFormat is the version of the JSON objects.
	objectFormat = 1
	// maxObjectBytes bounds a JSON object. It allows an archive of about 1 TB.
	maxObjectBytes = 32 << 20
	// listPage is the number of keys that one call lists or deletes.
	listPage = 1000
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// envelope is the outside of a JSON object. The checksum covers the object's key and its content.
type envelope struct {
	Format  int             `json:"format"`
	CRC     uint32          `json:"crc32c"`
	Content json.RawMessage `json:"content"`
}

func checksum(key string, content []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte(key), castagnoli), castagnoli, content)
}

// put writes v as a JSON object in place of the given version, or, if that is empty, as a new object.
func put(ctx context.Context, store objstore.Store, key string, v any, replaces string) (version string, err error) {
	content, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	b, err := json.Marshal(envelope{objectFormat, checksum(key, content), content})
	if err != nil {
		return "", err
	}
	if len(b) > maxObjectBytes {
		return "", fmt.Errorf("%s would have %d bytes, and the limit is %d", key, len(b), maxObjectBytes)
	}
	return store.Put(ctx, key, bytes.NewReader(b), int64(len(b)), objstore.Condition{Absent: replaces == "", Version: replaces})
}

// get reads a JSON object into v. It also returns the version of a damaged object, with manifest.ErrCorrupt.
func get(ctx context.Context, store objstore.Store, key string, v any) (version string, err error) {
	b, info, err := objstore.ReadAll(ctx, store, key, maxObjectBytes)
	if err != nil {
		return "", err
	}
	var e envelope
	switch {
	case json.Unmarshal(b, &e) != nil || checksum(key, e.Content) != e.CRC:
		err = manifest.ErrCorrupt
	case e.Format != objectFormat:
		err = manifest.ErrNewerFormat
	default:
		err = json.Unmarshal(e.Content, v)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", key, err)
	}
	return info.Version, err
}

// sizesUnder returns the sizes of the objects whose keys begin with prefix, by key.
func sizesUnder(ctx context.Context, store objstore.Store, prefix string) (map[string]int64, error) {
	sizes := map[string]int64{}
	for info, err := range list(ctx, store, prefix) {
		if err != nil {
			return nil, err
		}
		sizes[info.Key] = info.Size
	}
	return sizes, nil
}

func deleteAll(ctx context.Context, store objstore.Store, keys []string) error {
	for some := range slices.Chunk(keys, listPage) {
		if err := store.Delete(ctx, some...); err != nil {
			return err
		}
	}
	return nil
}

// list iterates over the objects whose keys begin with prefix. An error ends the iteration.
func list(ctx context.Context, store objstore.Store, prefix string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		for after := ""; ; {
			page, err := store.List(ctx, prefix, after, listPage)
			if err != nil {
				yield(objstore.Info{}, err)
				return
			}
			for _, info := range page {
				if after = info.Key; !yield(info, nil) {
					return
				}
			}
			if len(page) < listPage {
				return
			}
		}
	}
}
