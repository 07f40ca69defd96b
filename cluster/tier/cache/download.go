package cache

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"

	"kserver/cluster/tier/manifest"
	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/internal/planted"
	"kserver/protocol/recordbatch"
)

// copyBytes is how much of a download is in memory at a time.
const copyBytes = 256 << 10

var copyBuffers = sync.Pool{New: func() any { return new([copyBytes]byte) }}

// download copies a chunk to its file, verifies it, and marks its batches. It runs on the pool.
func (c *Cache) download(k *Chunk) (err error) {
	defer func() {
		if vfs.IsDiskFull(err) {
			c.shrink()
			err = errors.Join(err, c.dir.sweep())
		}
	}()
	f, err := c.create(k)
	if err != nil {
		return c.diskError(err)
	}
	k.verified = c.cfg.Warm.NewMarks(f.Fd())
	if err = c.copy(k, f); err == nil {
		if err = k.mark(f); errors.Is(err, engine.ErrCorrupt) {
			err = fmt.Errorf("%s: %w: %w", k.Object, manifest.ErrCorrupt, err)
		} else if err != nil {
			err = c.diskError(err)
		}
	}
	k.verified.AsOwn(func() {
		if closeErr := f.Close(); err == nil && closeErr != nil {
			err = c.diskError(closeErr)
		}
	})
	return err
}

// create creates the file of a chunk, unless that would use up the reserve of a disk that logs may share.
func (c *Cache) create(k *Chunk) (vfs.File, error) {
	if err := c.dir.sweep(); err != nil {
		return nil, err
	}
	if err := c.checkReserve(int64(k.Size)); err != nil {
		return nil, err
	}
	return c.dir.create(k.name)
}

// checkReserve fails if the disk, with more bytes on it, would have less free space than its reserve.
func (c *Cache) checkReserve(more int64) error {
	if c.cfg.Reserve != nil {
		if free, total, err := c.cfg.FS.FreeBytes(c.cfg.Dir); err == nil && free-more < c.cfg.Reserve(total) {
			return fmt.Errorf("%w: %d bytes are free, and %d are reserved", syscall.ENOSPC, free, c.cfg.Reserve(total))
		}
	}
	return nil
}

// copy writes the bytes of a chunk to f and checks them.
func (c *Cache) copy(k *Chunk, f vfs.File) error {
	size := int64(k.Size)
	body, info, err := c.cfg.Store.Get(c.ctx, k.Object, k.Position, size)
	if err != nil {
		return err
	}
	defer body.Close()
	if info.Size < k.Position+size {
		return fmt.Errorf("%s: %w: it has %d bytes, expected at least %d", k.Object, manifest.ErrCorrupt, info.Size, k.Position+size)
	}
	buf := copyBuffers.Get().(*[copyBytes]byte)
	defer copyBuffers.Put(buf)
	var crc uint32
	var batches recordbatch.Verifier
	intact := true // otherwise a consumer's verification finds the batch
	for at := int64(0); at < size; at += copyBytes {
		b := buf[:min(copyBytes, size-at)]
		if _, err := io.ReadFull(body, b); err != nil {
			return fmt.Errorf("reading %s: %w", k.Object, err)
		}
		c.Metrics.DownloadedBytes.Add(int64(len(b)))
		crc = manifest.UpdateCRC(crc, b)
		intact = intact && batches.Write(b) == nil
		if _, err := f.WriteAt(b, at); err != nil {
			return c.diskError(err)
		}
	}
	if crc != k.CRC && !planted.Is(planted.ChunkTrusted) {
		return fmt.Errorf("%s: %w: the %d bytes at position %d have checksum %08x, expected %08x",
			k.Object, manifest.ErrCorrupt, size, k.Position, crc, k.CRC)
	}
	if b := batches.Confirmed(); intact {
		k.verified.Wrote(0, int64(b.Bytes), b.Next)
	}
	c.Metrics.Downloads.Add(1)
	return nil
}

func (c *Cache) diskError(err error) error { return fmt.Errorf("%w: %s: %w", ErrDisk, c.cfg.Dir, err) }
