package cache

import (
	"container/list"
	"io/fs"

	"kserver/engine"
	"kserver/engine/vfs"
	"kserver/pagecache"
)

// maxOpenFiles limits the descriptors of a large cache. Only pinned files exceed it.
const maxOpenFiles = 64

// pin pins a chunk and opens its file. The file then stays open for the next reads, which need no disk.
//
// Errors: engine.ErrWouldBlock if it runs on a loop and the file is closed, and those of the file system.
func (k *Chunk) pin(here engine.Place) (vfs.File, error) {
	c := k.c
	c.mu.Lock()
	f := k.file
	switch {
	case k.e.used == nil && k.pins == 0: // evicted
		c.mu.Unlock()
		return nil, fs.ErrNotExist
	case f != nil:
		c.opened.MoveToBack(k.opened)
	case !here.MayWait():
		c.mu.Unlock()
		return nil, engine.ErrWouldBlock
	}
	k.pins++
	c.mu.Unlock()
	if f != nil {
		return f, nil
	}
	var err error
	k.verified.AsOwn(func() { f, err = c.dir.open(k.name) })
	if err != nil {
		k.Release()
		return nil, err
	}
	k.verified.AskForOthers(f.Fd())
	return k.keepOpen(f), nil
}

// keepOpen makes f the file of a pinned chunk, unless another reader was first. It returns the chunk's file.
func (k *Chunk) keepOpen(f vfs.File) vfs.File {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.file == nil {
		k.file, k.opened = f, c.opened.PushBack(k)
	} else {
		k.closeLater(f)
	}
	return k.file
}

// closeIdleFiles closes unpinned files, least recently used first, while too many are open. mu is held.
func (c *Cache) closeIdleFiles() {
	var next *list.Element
	for at := c.opened.Front(); at != nil && (c.opened.Len() > maxOpenFiles || c.ctx.Err() != nil); at = next {
		next = at.Next()
		if k := at.Value.(*Chunk); k.pins == 0 {
			c.closeFile(k)
		}
	}
}

// closeFile closes the file of an unpinned chunk, if it is open. mu is held.
func (c *Cache) closeFile(k *Chunk) {
	if k.file != nil {
		k.closeLater(k.file)
		c.opened.Remove(k.opened)
		k.file, k.opened = nil, nil
	}
}

// closeLater closes a file in the background, because that too may wait for the disk.
func (k *Chunk) closeLater(f vfs.File) {
	k.c.chores.Post(func() { k.verified.AsOwn(func() { f.Close() }) }) // it was only read
}

// openChunk is a pinned Chunk as an engine.OutsideFile and a pagecache.File.
type openChunk Chunk

// Pin implements pagecache.File.
func (o *openChunk) Pin() (fd int, err error) {
	f, err := (*Chunk)(o).pin(engine.OnWorker)
	if err != nil {
		return -1, err
	}
	return f.Fd(), nil
}

// Unpin undoes Pin.
func (o *openChunk) Unpin() { (*Chunk)(o).Release() }

// File implements engine.OutsideFile.
func (o *openChunk) File() vfs.File { return o.file }

// Marks implements engine.OutsideFile and pagecache.File.
func (o *openChunk) Marks() *pagecache.Marks { return o.verified }

// Ready implements engine.OutsideFile.
func (o *openChunk) Ready(off int64, n int, wake func()) bool {
	warm := o.c.cfg.Warm
	return warm == nil || warm.Ready(pagecache.Range{File: o, ID: o.id, FD: o.file.Fd(), Off: off, N: n, Size: int64(o.Size)}, wake)
}

// Damaged implements engine.OutsideFile.
func (o *openChunk) Damaged(err error) { _ = (*Chunk)(o).drop(err) } // drop logs it
