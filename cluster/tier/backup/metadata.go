package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
	"kserver/protocol/recordbatch"
)

const metadataPrefix = "backup/metadata/"

// Metadata is the backup of a cluster's metadata. Its End is that of the metadata log.
type Metadata struct {
	*Archive
	Image *metadata.MetadataImage
}

// Defaults are the broker settings that decide which records a topic keeps. They may come from configuration
// files, which are lost with the disks. -1 means no limit.
type Defaults struct {
	RetentionMs    int64 `json:"retentionMs"`
	RetentionBytes int64 `json:"retentionBytes"`
	Delete         bool  `json:"delete"`
	Compact        bool  `json:"compact"`
}

// LoadMetadata reads the backup of the metadata. The error matches objstore.ErrNotFound if there is none.
func LoadMetadata(ctx context.Context, store objstore.Store) (*Metadata, error) {
	for previous := ""; ; {
		a, err := loadArchive(ctx, store, metadataPrefix)
		if err != nil {
			return nil, err
		}
		image, err := readImage(ctx, store, a)
		switch {
		case err == nil:
			return &Metadata{a, image}, nil
		case !errors.Is(err, objstore.ErrNotFound):
			return nil, err
		case a.version == previous:
			return nil, fmt.Errorf("a part of the metadata backup is missing: %v", err) // not ErrNotFound: there is a backup
		}
		previous = a.version // a running cluster may have just replaced the backup
	}
}

func readImage(ctx context.Context, store objstore.Store, a *Archive) (*metadata.MetadataImage, error) {
	d := metadata.NewDelta(metadata.NewImage(""))
	err := a.Read(ctx, store, 0, func(b recordbatch.Batch) error {
		c, err := metadata.DecodeBatch(b)
		if err != nil {
			return err
		}
		return d.ApplyAll(c.Records)
	})
	return d.Image(), err
}

// HandOver lets a cluster replace the backup. It is the last step of a restore: until then, the
// backup stays as the old cluster left it. offset is where the cluster's metadata log has all that was
// restored, so that no broker takes an older image for the newer one. Topics that were left out do not count as deleted.
func (m *Metadata) HandOver(ctx context.Context, store objstore.Store, identity string, offset int64) error {
	a := *m.Archive
	a.Cluster, a.Sequence, a.End, a.Position, a.Disowned = identity, a.Sequence+1, offset+1, metadata.Position{}, true
	_, err := put(ctx, store, metadataPrefix+headName, &a, m.version)
	return err
}

// Disown lets the cluster replace the backup of the metadata, if there is one, with an image that does not continue it.
// The topics that such an image lacks do not count as deleted.
func Disown(ctx context.Context, store objstore.Store) error {
	a, err := loadArchive(ctx, store, metadataPrefix)
	if err == nil {
		a.Sequence, a.End, a.Position, a.Disowned = a.Sequence+1, 0, metadata.Position{}, true
		_, err = put(ctx, store, metadataPrefix+headName, a, a.version)
	} else if manifest.Lost(err) {
		return nil
	}
	return err
}

// addImage writes the records of an image that a restore uses.
func (w *archiveWriter) addImage(image *metadata.MetadataImage) error {
	records := slices.DeleteFunc(metadata.Difference(metadata.NewImage(""), image), func(r metadata.Record) bool {
		switch r := r.(type) {
		case *metadata.DelegationTokenRecord:
			return true
		case *metadata.ConfigRecord:
			return r.Resource.Type == metadata.ResourceNotes && r.Name != metadata.NoteReservedSchemaID ||
				r.Resource.Type == metadata.ResourceBroker && r.Resource.Name != ""
		}
		return false
	})
	for chunk := range slices.Chunk(records, metadata.MaxRecordsPerBatch) {
		rest, err := metadata.EncodeBatches(chunk, w.end, 0, 0) // without a time, the same metadata gives the same bytes
		for err == nil && len(rest) > 0 {
			var b recordbatch.Batch
			if b, rest, err = recordbatch.Next(rest); err == nil {
				err = w.add(b)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// errUnfinishedRestore says why a cluster leaves the backup of another cluster alone.
var errUnfinishedRestore = errors.New("the backup in the bucket is of another cluster: " +
	"restore it with kserver restore cluster, or give this cluster a prefix of its own")

// errNewerBackup says why a cluster leaves a backup alone that its metadata does not continue.
var errNewerBackup = errors.New("the backup in the bucket has changes that this cluster lacks, as if its disks were an old copy: " +
	"restore the bucket into a new cluster, or give up those changes with kserver restore claim")

// backUpMetadata replaces the backup if the image has changed, after it has marked the topics that are
// gone as deleted. current is false if the image is older than the backup.
func (s *Service) backUpMetadata(image *metadata.MetadataImage) (current bool, err error) {
	old, err := loadArchive(s.ctx, s.cfg.Store, metadataPrefix)
	descent, _ := image.Locate(old.Position)
	newer := descent != metadata.Past || old.Position.Timeline == "" && old.End > image.Version+1
	// Another broker's metadata can be a moment ahead, but not for a whole interval.
	stuck := newer && s.newerBackup == old.version
	if s.newerBackup = ""; newer {
		s.newerBackup = old.version
	}
	switch {
	case err != nil && !manifest.Lost(err):
		return false, err
	case err == nil && old.Cluster != image.Identity():
		return false, errUnfinishedRestore
	case descent == metadata.Diverged || stuck:
		return false, errNewerBackup
	case newer:
		return false, nil
	}
	if s.last.Archive == nil || s.last.version != old.version {
		before, err := readImage(s.ctx, s.cfg.Store, old)
		if manifest.Lost(err) {
			s.failed("read the last backup of the metadata", err)
			old.Parts = nil // write all parts again
		} else if err != nil {
			return false, err
		}
		s.last = Metadata{old, before}
	}
	if s.last.Image == image {
		return true, nil
	}
	for t := range s.last.Image.Topics() {
		if _, exists := image.TopicByID(t.ID); !exists {
			if err := s.markGone(TopicOf(t), !old.Disowned && old.Position.Recovery == image.Recovery().Number); err != nil {
				return false, err
			}
		}
	}
	w, err := newArchiveWriter(s.ctx, s.cfg.Store, s.last.Archive, s.cfg.Clock.Now())
	if err != nil {
		return false, err
	}
	w.next.Cluster, w.next.End, w.next.Defaults = image.Identity(), image.Version+1, new(s.cfg.Defaults())
	if w.next.Position = image.Position(); Keeper(image) != s.cfg.NodeID && old.Defaults != nil {
		w.next.Defaults = old.Defaults // brokers with differing settings must not take turns
	}
	if err := w.addImage(image); err != nil {
		return false, err
	}
	written, err := w.commit()
	if err != nil {
		return false, err
	}
	s.last = Metadata{written, image}
	return true, nil
}
