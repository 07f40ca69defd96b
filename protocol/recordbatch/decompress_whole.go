package recordbatch

import (
	"bytes"
	"fmt"
	"io"
)

// Decompress returns the decompressed payload, or payload itself for CodecNone. It returns
// ErrDecompressedSize if the result exceeds limit bytes, and ErrCompression for corrupt data or an
// unknown codec.
func Decompress(codec Codec, payload []byte, limit int64) ([]byte, error) {
	if codec == CodecNone {
		if int64(len(payload)) > limit {
			return nil, ErrDecompressedSize
		}
		return payload, nil
	}
	d, err := openDecompressor(codec, payload, limit)
	if err != nil {
		return nil, err
	}
	defer d.release()
	var out bytes.Buffer
	n, err := out.ReadFrom(io.LimitReader(d, limit+1))
	switch {
	case n > limit:
		return nil, ErrDecompressedSize
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrCompression, err)
	}
	return out.Bytes(), nil
}
