package manifest

import (
	"context"
	"fmt"
	"io"

	"kserver/engine/objstore"
)

// Load reads a partition's manifest. version is the condition for replacing it; it is also returned
// with ErrCorrupt.
//
// Errors, as for all Load functions: ErrCorrupt, ErrNewerFormat, objstore.ErrNotFound and other errors
// of the store.
func Load(ctx context.Context, store objstore.Store, p Partition) (m *Manifest, version string, err error) {
	version, err = load(ctx, store, p.ManifestKey(), MaxManifestBytes, func(b []byte) (err error) {
		if m, err = Decode(b); err == nil && m.Partition != p {
			m, err = nil, fmt.Errorf("%w: it is the manifest of %s", ErrCorrupt, m.Partition.Prefix())
		}
		return err
	})
	return m, version, err
}

// LoadPage reads the segments of a page.
func LoadPage(ctx context.Context, store objstore.Store, p Partition, page Page) (segments []Segment, err error) {
	_, err = load(ctx, store, p.PageKey(page), MaxPageBytes, func(b []byte) (err error) {
		segments, err = DecodePage(b, page)
		return err
	})
	return segments, err
}

// LoadIndex reads the index of a segment.
func LoadIndex(ctx context.Context, store objstore.Store, p Partition, s Segment) (x *Index, err error) {
	_, err = load(ctx, store, p.IndexKey(s), s.IndexBytes, func(b []byte) (err error) {
		var found Segment
		if x, found, err = DecodeIndex(s.Name, b); err == nil && found != s {
			x, err = nil, fmt.Errorf("%w: it is not the index that the manifest describes", ErrCorrupt)
		}
		return err
	})
	return x, err
}

// LoadChunk reads the records of a segment's chunk, and verifies them.
func LoadChunk(ctx context.Context, store objstore.Store, p Partition, s Segment, c Chunk) ([]byte, error) {
	key := p.LogKey(s)
	body, _, err := store.Get(ctx, key, c.Position, int64(c.Size))
	if err != nil {
		return nil, err
	}
	defer body.Close()
	b, err := io.ReadAll(io.LimitReader(body, int64(c.Size)))
	if err == nil {
		err = c.Verify(b)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	return b, nil
}

// LoadSegment makes the entry of the named segment from its index, for rebuilding a manifest.
func LoadSegment(ctx context.Context, store objstore.Store, p Partition, name string) (Segment, error) {
	_, s, err := loadNamed(ctx, store, p, name)
	return s, err
}

func loadNamed(ctx context.Context, store objstore.Store, p Partition, name string) (x *Index, s Segment, err error) {
	_, err = load(ctx, store, p.IndexKey(Segment{Name: name}), MaxIndexBytes, func(b []byte) (err error) {
		x, s, err = DecodeIndex(name, b)
		return err
	})
	return x, s, err
}

// load reads an object and decodes it. A download that breaks off is an error of the store, not damage.
func load(ctx context.Context, store objstore.Store, key string, maxBytes int64, decode func([]byte) error) (version string, err error) {
	body, info, err := store.Get(ctx, key, 0, -1)
	if err != nil {
		return "", err
	}
	defer body.Close()
	if info.Size < 0 || info.Size > maxBytes {
		return info.Version, fmt.Errorf("%s: %w: it has %d bytes, expected at most %d", key, ErrCorrupt, info.Size, maxBytes)
	}
	b := make([]byte, info.Size)
	if _, err := io.ReadFull(body, b); err != nil {
		return "", fmt.Errorf("reading %s: %w", key, err)
	}
	if err := decode(b); err != nil {
		return info.Version, fmt.Errorf("%s: %w", key, err)
	}
	return info.Version, nil
}
