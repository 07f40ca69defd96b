package tier

import (
	"context"
	"crypto/rand"
	"io"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/backup"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

// readsTwice reads a body before it sends it, as the S3 store does for the checksum.
type readsTwice struct{ objstore.Store }

func (s readsTwice) Put(ctx context.Context, key string, body io.ReaderAt, size int64, only objstore.Condition) (string, error) {
	if _, err := io.Copy(io.Discard, io.NewSectionReader(body, 0, size)); err != nil {
		return "", err
	}
	return s.Store.Put(ctx, key, body, size, only)
}

func TestCopyOutlastsItsPointAndItsSource(t *testing.T) {
	c := newPointWorld(t, time.Hour)
	const end = 2 * (manifest.PageSegments + manifest.MinTail)
	c.other.segments(end / 2)
	c.commit(c.offsets, 2)
	c.run(2 * pointTime)
	points, err := backup.LoadPoints(c.Context(), c.store)
	c.must(err)
	for i, id := range []metadata.UUID{topicID, offsetsID} {
		points.Copies = append(points.Copies, &backup.Copy{
			Name: "copy", ID: metadata.UUID{99, byte(i)}, Source: id, Point: points.Safe.Only(id, id),
			Until: c.clock.Now().Add(sweepTime + 5*pointTime),
		})
	}
	c.must(points.Write(c.Context(), c.store))

	c.commit(c.offsets, 7)
	c.must(c.out.Log().SetLogStartOffset(end))
	c.run(2 * pointTime)
	c.host(c.other, "t", topicID, 1)
	c.run(sweepTime + 2*pointTime)
	c.expectPoint("after the purge", end, end, 7)
	for range 2 {
		for _, unfinished := range points.Copies {
			c.must(unfinished.WritePartition(c.Context(), readsTwice{c.store}, 0, rand.Reader))
		}
	}

	c.run(3 * pointTime)
	expect(c.world, "objects kept for expired copies", c.leftovers()+len(c.snapshot(offsetsID).Earlier), 0)
	for i, want := range []int64{end, 1} {
		stored, err := backup.Verify(c.Context(), c.store, manifest.Partition{TopicID: points.Copies[i].ID}, nil, backup.Downloaded)
		c.must(err)
		expect(c.world, "the offsets of the copy", [2]int64{stored.Start, stored.End}, [2]int64{0, want})
	}
}
