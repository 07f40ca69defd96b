package avro

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// Magic begins every object container file.
const Magic = "Obj\x01"

var errFile = errors.New("the file is corrupt")

// File decodes an object container file, which includes its schema. It passes every object as JSON to
// the callback, until the callback returns false. The parameter most limits the text of an object and
// the decompressed size of a block.
func File(b []byte, most int, each func(text []byte) bool) error {
	d := decoder{in: bytes.TrimPrefix(b, []byte(Magic))}
	meta, err := d.meta()
	if err != nil {
		return err
	}
	schema, err := ParseLenient(string(meta["avro.schema"]))
	if err != nil {
		return fmt.Errorf("schema: %w", err)
	}
	mark, err := d.take(16)
	for err == nil && len(d.in) > 0 {
		var count int64
		var block, end []byte
		if count, err = d.long(); err != nil {
			break
		}
		if block, err = d.bytes(); err != nil {
			break
		}
		if end, err = d.take(16); err != nil {
			break
		}
		if !bytes.Equal(end, mark) {
			return errFile
		}
		if block, err = decompress(string(meta["avro.codec"]), block, most); err != nil {
			return err
		}
		for ; count > 0; count-- {
			var text []byte
			if text, block, err = schema.JSON(block, most); err != nil {
				return err
			}
			if !each(text) {
				return nil
			}
		}
	}
	return err
}

// meta reads the map at the beginning of a file.
func (d *decoder) meta() (map[string][]byte, error) {
	meta := make(map[string][]byte)
	for {
		count, err := d.long()
		if err != nil || count == 0 {
			return meta, err
		}
		if count < 0 {
			if _, err := d.long(); err != nil {
				return nil, err
			}
			count = -count
		}
		for ; count != 0; count-- {
			key, err := d.bytes()
			if err != nil {
				return nil, err
			}
			if meta[string(key)], err = d.bytes(); err != nil {
				return nil, err
			}
		}
	}
}

// decompress returns the content of a block.
func decompress(codec string, block []byte, most int) ([]byte, error) {
	var from io.Reader
	switch codec {
	case "", "null":
		return block, nil
	case "deflate":
		from = flate.NewReader(bytes.NewReader(block))
	case "snappy":
		if len(block) < 4 { // a checksum follows the data
			return nil, errFile
		}
		block = block[:len(block)-4]
		if n, err := s2.DecodedLen(block); err != nil || n > most {
			return nil, errors.Join(errTooMuch, err)
		}
		return s2.Decode(nil, block)
	case "zstandard":
		r, err := zstd.NewReader(bytes.NewReader(block), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(max(most, 1<<20))))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		from = r
	default:
		return nil, fmt.Errorf("unsupported compression %.20q", codec)
	}
	out, err := io.ReadAll(io.LimitReader(from, int64(most)+1))
	if err == nil && len(out) > most {
		err = errTooMuch
	}
	return out, err
}
