package wire

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// javaZstdWindow is the window that libzstd chooses at its default level for input of unknown size.
const javaZstdWindow = 2 << 20

// compress compresses p as one unit: snappy without framing, lz4 and zstd with a checksum.
func compress(codec Codec, p []byte) ([]byte, error) {
	var out bytes.Buffer
	switch codec {
	case CodecGzip:
		return writeAll(gzip.NewWriter(&out), p, &out)
	case CodecSnappy:
		return s2.EncodeSnappy(nil, p), nil
	case CodecLZ4:
		return compressLZ4(p, true)
	case CodecZstd:
		w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		packed := w.EncodeAll(p, nil)
		return packed, w.Close()
	}
	return nil, fmt.Errorf("unknown codec %d", codec)
}

// compressAsJava compresses p with the framing of Kafka's Java producer: snappy in xerial blocks, lz4 without a checksum, and zstd as a
// stream with neither a size nor a checksum. The framing decides which of a broker's decoders runs.
func compressAsJava(codec Codec, p []byte) ([]byte, error) {
	switch codec {
	case CodecSnappy:
		return xerial.Encode(nil, p), nil
	case CodecLZ4:
		return compressLZ4(p, false)
	case CodecZstd:
		var out bytes.Buffer
		w, err := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false), zstd.WithWindowSize(javaZstdWindow))
		if err != nil {
			return nil, err
		}
		_, err = w.Write(p)
		err = errors.Join(err, w.Flush(), w.Close()) // without Flush, a short frame would declare its size
		return out.Bytes(), err
	}
	return compress(codec, p)
}

func compressLZ4(p []byte, checksum bool) ([]byte, error) {
	var out bytes.Buffer
	w := lz4.NewWriter(&out)
	if err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(checksum)); err != nil {
		return nil, err
	}
	return writeAll(w, p, &out)
}

// writeAll writes p to w, closes w, and returns what w has written to out.
func writeAll(w io.WriteCloser, p []byte, out *bytes.Buffer) ([]byte, error) {
	_, err := w.Write(p)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}
