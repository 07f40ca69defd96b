package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/golang/snappy"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

const (
	// zstdStreamWindow is the largest window, in bytes, that a pooled zstd decoder supports. It
	// covers compression levels up to 19.
	zstdStreamWindow = 8 << 20
	// zstdMaxWindow is the largest accepted window. The highest level, 22, uses this size, and it
	// is the most that Java consumers (zstd-jni) decode.
	zstdMaxWindow = 128 << 20
	// zstdMaxBlock is the largest size of a zstd block, decompressed (RFC 8878).
	zstdMaxBlock = 128 << 10
	// snappyMaxRatio bounds how much a snappy block can expand: at best, 3 bytes decode to 64.
	snappyMaxRatio = 22
	// snappyMaxPooled is the largest snappy block buffer that a pooled decompressor keeps.
	snappyMaxPooled = 1 << 20
)

// decompressor yields the decompressed bytes of one batch.
type decompressor interface {
	io.Reader
	// release puts the decompressor back into its pool.
	release()
}

// openDecompressor starts decompressing payload. limit bounds the buffers whose size is declared in
// the compressed data.
func openDecompressor(codec Codec, payload []byte, limit int64) (decompressor, error) {
	switch codec {
	case CodecGzip:
		return openGzip(payload)
	case CodecSnappy:
		return openSnappy(payload, limit)
	case CodecLZ4:
		return openLZ4(payload)
	case CodecZstd:
		return openZstd(payload, limit)
	}
	return nil, fmt.Errorf("%w: codec %s", ErrCompression, codec)
}

func compressionError(err error) error { return fmt.Errorf("%w: %w", ErrCompression, err) }

// ---- gzip ----

type gzipDecompressor struct {
	gzip.Reader
	src bytes.Reader
}

var gzipPool = sync.Pool{New: func() any { return new(gzipDecompressor) }}

func openGzip(payload []byte) (decompressor, error) {
	d := gzipPool.Get().(*gzipDecompressor)
	d.src.Reset(payload)
	if err := d.Reset(&d.src); err != nil {
		d.release()
		return nil, compressionError(err)
	}
	return d, nil
}

func (d *gzipDecompressor) release() {
	d.src.Reset(nil)
	gzipPool.Put(d)
}

// ---- snappy ----

// snappy-java ("xerial") wraps blocks in its own stream format: this magic, two version numbers,
// then blocks that each start with an int32 length. Java, sarama and kafka-python send this format;
// librdkafka and franz-go send a single unframed block.
var xerialMagic = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const (
	xerialHeaderSize = 16
	// xerialVersion is the version and lowest compatible version written.
	xerialVersion = 1
)

type snappyDecompressor struct {
	src    []byte
	framed bool
	limit  int64
	block  []byte // memory for a decoded block
	unread []byte // the part of block that has not been read yet
}

var snappyPool = sync.Pool{New: func() any { return new(snappyDecompressor) }}

// spareBlock is the last block buffer above snappyMaxPooled. A series of large blocks reuses it, and so cannot outrun a collector
// that is short of CPU time. The pointer is weak, so a collection frees the buffer unless it is in use.
var spareBlock atomic.Pointer[weak.Pointer[[]byte]]

// largeBlock returns a buffer for the caller's use alone. It may be as large as the largest block of the series.
func largeBlock(size int) []byte {
	if spare := spareBlock.Swap(nil); spare != nil {
		if block := spare.Value(); block != nil && cap(*block) >= size {
			return *block
		}
	}
	return make([]byte, size)
}

func openSnappy(payload []byte, limit int64) (decompressor, error) {
	d := snappyPool.Get().(*snappyDecompressor)
	d.src, d.framed, d.limit, d.unread = payload, false, limit, nil
	if bytes.HasPrefix(payload, xerialMagic) {
		d.framed = true
		if err := d.xerialHeader(); err != nil {
			d.release()
			return nil, compressionError(err)
		}
	}
	return d, nil
}

func (d *snappyDecompressor) release() {
	d.src, d.unread = nil, nil
	if cap(d.block) > snappyMaxPooled {
		spareBlock.Store(new(weak.Make(new(d.block))))
		d.block = nil
	}
	snappyPool.Put(d)
}

// xerialHeader consumes the stream header. It checks only that the first version number is
// positive: all clients write 1, but in different byte orders.
func (d *snappyDecompressor) xerialHeader() error {
	if len(d.src) < xerialHeaderSize {
		return io.ErrUnexpectedEOF
	}
	if v := int32(binary.BigEndian.Uint32(d.src[8:])); v < xerialVersion {
		return fmt.Errorf("invalid snappy stream version %d", v)
	}
	d.src = d.src[xerialHeaderSize:]
	return nil
}

// nextBlock splits the next compressed block off the source.
func (d *snappyDecompressor) nextBlock() ([]byte, error) {
	if !d.framed {
		block := d.src
		d.src = nil
		return block, nil
	}
	// Like snappy-java, accept concatenated streams.
	for bytes.HasPrefix(d.src, xerialMagic) {
		if err := d.xerialHeader(); err != nil {
			return nil, err
		}
	}
	if len(d.src) == 0 {
		return nil, nil
	}
	if len(d.src) < 4 {
		return nil, io.ErrUnexpectedEOF
	}
	n := int64(binary.BigEndian.Uint32(d.src))
	if n > int64(len(d.src)-4) {
		return nil, io.ErrUnexpectedEOF
	}
	block := d.src[4 : 4+n]
	d.src = d.src[4+n:]
	return block, nil
}

// Read implements io.Reader. A block that fits in p is decoded into it without a copy.
func (d *snappyDecompressor) Read(p []byte) (int, error) {
	for len(d.unread) == 0 {
		if len(d.src) == 0 {
			return 0, io.EOF
		}
		block, err := d.nextBlock()
		if err != nil {
			return 0, err
		}
		if len(block) == 0 {
			continue
		}
		size, err := d.decodedSize(block)
		if err != nil {
			return 0, err
		}
		// Do not use s2.Decode or its alias in klauspost/compress/snappy: it also accepts an
		// extension that the consumers' snappy libraries do not support.
		if size > 0 && size <= len(p) {
			decoded, err := snappy.Decode(p, block)
			return len(decoded), err
		}
		if size > max(cap(d.block), snappyMaxPooled) {
			d.block = largeBlock(size)
		}
		decoded, err := snappy.Decode(d.block[:cap(d.block)], block)
		if err != nil {
			return 0, err
		}
		d.block, d.unread = decoded, decoded
	}
	n := copy(p, d.unread)
	d.unread = d.unread[n:]
	return n, nil
}

// decodedSize returns the size that block declares, if it is possible and within the limit.
func (d *snappyDecompressor) decodedSize(block []byte) (int, error) {
	// Like the consumers' libraries, s2 rejects a size field of more than five bytes.
	// snappy.DecodedLen accepts it.
	size, err := s2.DecodedLen(block)
	switch {
	case err != nil:
		return 0, snappy.ErrCorrupt
	case int64(size) > d.limit:
		return 0, ErrDecompressedSize
	case size > snappyMaxRatio*len(block):
		return 0, snappy.ErrCorrupt
	}
	return size, nil
}

// ---- lz4 ----

type lz4Decompressor struct {
	*lz4.Reader
	src bytes.Reader
}

var lz4Pool = sync.Pool{New: func() any {
	d := new(lz4Decompressor)
	d.Reader = lz4.NewReader(&d.src)
	return d
}}

func openLZ4(payload []byte) (decompressor, error) {
	if err := checkLZ4Frame(payload); err != nil {
		return nil, compressionError(err)
	}
	d := lz4Pool.Get().(*lz4Decompressor)
	d.src.Reset(payload)
	d.Reset(&d.src)
	return d, nil
}

func (d *lz4Decompressor) release() {
	d.src.Reset(nil)
	d.Reset(&d.src)
	lz4Pool.Put(d)
}

// Parts of an LZ4 frame.
const (
	lz4Magic              = 0x184D2204
	lz4FlagReserved       = 0x03 // one reserved bit and the dictionary id
	lz4FlagContentSum     = 0x04
	lz4FlagContentSize    = 0x08
	lz4FlagBlockSum       = 0x10
	lz4FlagIndependent    = 0x20
	lz4FlagVersionMask    = 0xC0
	lz4FlagVersion1       = 0x40
	lz4BlockUncompressed  = 1 << 31
	lz4ErrNotOneFrame     = lz4Error("the data is not exactly one frame")
	lz4ErrDependentBlocks = lz4Error("dependent blocks")
	lz4ErrFlags           = lz4Error("unsupported frame flags")
)

type lz4Error string

func (e lz4Error) Error() string { return "lz4: " + string(e) }

// checkLZ4Frame verifies that Java's Lz4BlockInputStream can read the payload: exactly one frame,
// independent blocks and no dictionary. Our LZ4 reader accepts more, so without this check the log
// could hold a batch that Java consumers cannot read. The reader verifies the checksums.
func checkLZ4Frame(p []byte) error {
	if len(p) < 7 || binary.LittleEndian.Uint32(p) != lz4Magic {
		return lz4ErrNotOneFrame
	}
	flags := p[4]
	if flags&lz4FlagVersionMask != lz4FlagVersion1 || flags&lz4FlagReserved != 0 {
		return lz4ErrFlags
	}
	if flags&lz4FlagIndependent == 0 {
		return lz4ErrDependentBlocks
	}
	at := 7 // magic, flags, block size, header checksum
	if flags&lz4FlagContentSize != 0 {
		at += 8
	}
	blockSum, contentSum := 0, 0
	if flags&lz4FlagBlockSum != 0 {
		blockSum = 4
	}
	if flags&lz4FlagContentSum != 0 {
		contentSum = 4
	}
	for len(p)-at >= 4 {
		n := int64(binary.LittleEndian.Uint32(p[at:]) &^ uint32(lz4BlockUncompressed))
		at += 4
		if n == 0 {
			if at+contentSum != len(p) {
				return lz4ErrNotOneFrame
			}
			return nil
		}
		if n > int64(len(p)-at-blockSum) {
			return io.ErrUnexpectedEOF
		}
		at += int(n) + blockSum
	}
	return io.ErrUnexpectedEOF
}

// ---- zstd ----

type zstdDecompressor struct {
	*zstd.Decoder
	src bytes.Reader
}

var zstdPool = sync.Pool{New: func() any {
	dec, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(1), // no goroutines
		zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(zstdStreamWindow),
		zstd.IgnoreChecksum(false))
	if err != nil {
		panic(fmt.Sprintf("recordbatch: zstd decoder options: %v", err))
	}
	return &zstdDecompressor{Decoder: dec}
}}

func openZstd(payload []byte, limit int64) (decompressor, error) {
	var h zstd.Header
	if err := h.Decode(payload); err != nil {
		return nil, compressionError(err)
	}
	if h.WindowSize > zstdMaxWindow {
		return nil, compressionError(zstd.ErrWindowSizeExceeded)
	}
	if h.WindowSize > zstdStreamWindow {
		return openZstdLarge(payload, limit)
	}
	d := zstdPool.Get().(*zstdDecompressor)
	d.src.Reset(payload)
	if err := d.Reset(&d.src); err != nil {
		d.release()
		return nil, compressionError(err)
	}
	return d, nil
}

func (d *zstdDecompressor) release() {
	d.src.Reset(nil)
	// Reset(nil) cannot fail: it drops the source.
	_ = d.Reset(nil)
	zstdPool.Put(d)
}

// zstdWhole reads from a batch that was decompressed all at once.
type zstdWhole struct{ bytes.Reader }

func (*zstdWhole) release() {}

// zstdWholeDecoder decompresses frames with a window above zstdStreamWindow. A streaming decoder
// would allocate the whole window up front. This decoder writes only up to the capacity of the
// slice it is given, so openZstdLarge can grow the memory with the actual data.
var zstdWholeDecoder = sync.OnceValue(func() *zstd.Decoder {
	dec, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(2),
		zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(zstdMaxWindow),
		zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic(fmt.Sprintf("recordbatch: zstd decoder options: %v", err))
	}
	return dec
})

// openZstdLarge decompresses the payload into a buffer that it doubles until the data fits. This at
// most doubles the work, and no allocation depends on a declared size.
func openZstdLarge(payload []byte, limit int64) (decompressor, error) {
	for size := int64(zstdStreamWindow); ; size *= 2 {
		size = min(size, limit)
		out, err := zstdWholeDecoder().DecodeAll(payload, make([]byte, 0, size))
		// A full slice causes either ErrDecoderSizeExceeded or, if less than one block is free, the
		// same error as a corrupt block.
		full := errors.Is(err, zstd.ErrDecoderSizeExceeded) || size-int64(len(out)) < zstdMaxBlock
		switch {
		case err == nil:
			d := new(zstdWhole)
			d.Reset(out)
			return d, nil
		case !full:
			return nil, compressionError(err)
		case size == limit:
			return nil, ErrDecompressedSize
		}
	}
}
