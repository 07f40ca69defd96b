package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"kserver/cluster/metadata"
	"kserver/cluster/tier/manifest"
	"kserver/engine/objstore"
)

const (
	deletedPrefix = "backup/deleted/"
	// staleMargin is far longer than the metadata of a broker that has a session can lag. A topic that
	// the metadata may be about to show is kept at least this long, however short the grace period is.
	staleMargin = time.Hour
)

// Deleted marks a topic that is in the bucket but not in the metadata. The mark is in the bucket, so
// the grace period also passes while the cluster is down.
type Deleted struct {
	Topic
	// At is when the deletion was noticed. The grace period begins then.
	At time.Time `json:"at"`
	// KeepUntil delays the removal beyond the grace period.
	KeepUntil time.Time `json:"keepUntil,omitzero"`
	// Unconfirmed is set if the metadata merely lacks the topic: it may be older than the topic. Such a topic stays until an
	// operator confirms its deletion. KeepUntil is then far away.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Removing is set before the first object is removed. The topic can then no longer be restored.
	Removing bool `json:"removing,omitempty"`

	version string
}

func deletedKey(id metadata.UUID) string { return deletedPrefix + id.String() }

// ListDeleted iterates over the marks. It continues after a mark that it cannot read.
func ListDeleted(ctx context.Context, store objstore.Store) iter.Seq2[*Deleted, error] {
	return func(yield func(*Deleted, error) bool) {
		for info, err := range list(ctx, store, deletedPrefix) {
			d := &Deleted{}
			if err == nil {
				d.version, err = get(ctx, store, info.Key, d)
			}
			if !errors.Is(err, objstore.ErrNotFound) && !yield(d, err) {
				return
			}
		}
	}
}

// errRemoving means that a topic's grace period is over.
var errRemoving = errors.New("its grace period is over, and it is being removed from the bucket")

// mark starts the grace period of a topic that is known to be deleted, or starts it again.
func mark(ctx context.Context, store objstore.Store, t Topic, now, keepUntil time.Time) error {
	var old Deleted
	version, err := get(ctx, store, deletedKey(t.ID), &old)
	switch {
	case err != nil && !manifest.Lost(err):
		return err
	case old.Removing:
		return errRemoving
	case old.KeepUntil.After(keepUntil) && !old.Unconfirmed:
		keepUntil = old.KeepUntil
	}
	_, err = put(ctx, store, deletedKey(t.ID), &Deleted{Topic: t, At: now.UTC(), KeepUntil: keepUntil.UTC()}, version)
	return err
}

// markUnconfirmed lists a topic that the metadata lacks, unless it has a mark already.
func (s *Service) markUnconfirmed(t Topic) error {
	version, err := get(s.ctx, s.cfg.Store, deletedKey(t.ID), &Deleted{})
	if manifest.Lost(err) {
		d := &Deleted{Topic: t, At: s.cfg.Clock.Now().UTC(), KeepUntil: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), Unconfirmed: true}
		if _, err = put(s.ctx, s.cfg.Store, deletedKey(t.ID), d, version); err == nil {
			s.cfg.Logger.Warn("the bucket has a topic that this cluster does not know: it stays until kserver restore topic or kserver restore forget",
				"topic", t.Name, "id", t.ID)
		}
	}
	return err
}

// ConfirmDeletion starts the grace period of a topic whose mark is Unconfirmed.
func ConfirmDeletion(ctx context.Context, store objstore.Store, id metadata.UUID, now time.Time) error {
	var d Deleted
	if _, err := get(ctx, store, deletedKey(id), &d); err != nil {
		return err
	}
	return mark(ctx, store, d.Topic, now, time.Time{})
}

// Hold keeps a deleted topic in the bucket while it is restored. It fails if the removal has begun.
func Hold(ctx context.Context, store objstore.Store, t Topic, now time.Time) (err error) {
	var old Deleted
	if _, err := get(ctx, store, deletedKey(t.ID), &old); err == nil && old.Unconfirmed {
		return nil // it stays anyway
	}
	const attempts = 3 // a broker may be writing the mark of a topic that was just deleted
	for range attempts {
		if err = mark(ctx, store, t, now, now.Add(staleMargin)); !errors.Is(err, objstore.ErrConflict) {
			break
		}
	}
	return err
}

func prefixesOf(topic metadata.UUID) []string {
	return []string{manifest.TopicPrefix(topic), snapshotsOf(topic)}
}

// markGone marks a topic that the last backup has and the metadata lacks, if the bucket holds any of it.
func (s *Service) markGone(t Topic, deleted bool) error {
	for _, prefix := range prefixesOf(t.ID) {
		switch found, err := s.cfg.Store.List(s.ctx, prefix, "", 1); {
		case err != nil:
			return err
		case len(found) > 0 && !deleted:
			return s.markUnconfirmed(t)
		case len(found) > 0:
			if err := mark(s.ctx, s.cfg.Store, t, s.cfg.Majority.Latest(s.cfg.Clock.Now()), time.Time{}); !errors.Is(err, errRemoving) {
				return err
			}
		}
	}
	return nil
}

// removeExpired removes the topics whose grace period is over, and the marks of the topics that exist.
func (s *Service) removeExpired() (errs error) {
	for d, err := range ListDeleted(s.ctx, s.cfg.Store) {
		if err == nil {
			err = s.review(d)
		}
		if err != nil && errs == nil {
			errs = err
		}
	}
	return errs
}

func (s *Service) review(d *Deleted) (err error) {
	now := s.cfg.Majority.Earliest(s.cfg.Clock.Now())
	switch _, exists := s.cfg.Image().TopicByID(d.ID); {
	case !s.cfg.Current():
		return nil
	case exists && (d.Unconfirmed || now.After(d.At.Add(staleMargin)) && now.After(d.KeepUntil)): // a deletion may be on its way here
		return s.cfg.Store.Delete(s.ctx, deletedKey(d.ID))
	case exists || now.Before(d.KeepUntil):
		return nil
	case d.Removing:
	case now.Before(d.At.Add(s.cfg.GracePeriod())), s.cfg.PointNeeds(d.ID):
		return nil
	default:
		d.Removing = true
		if _, err := put(s.ctx, s.cfg.Store, deletedKey(d.ID), d, d.version); err != nil { // fails after a Hold
			return err
		}
	}
	for _, prefix := range prefixesOf(d.ID) {
		if err := s.removeAll(prefix); err != nil {
			return err
		}
	}
	s.cfg.Logger.Info("removed a deleted topic from the bucket: its grace period is over", "topic", d.Name, "id", d.ID, "deleted", d.At)
	return s.cfg.Store.Delete(s.ctx, deletedKey(d.ID))
}

func (s *Service) removeAll(prefix string) error {
	for after := ""; ; {
		page, err := s.cfg.Store.List(s.ctx, prefix, after, listPage)
		if err != nil || len(page) == 0 {
			return err
		}
		keys := make([]string, len(page))
		for i, info := range page {
			keys[i], after = info.Key, info.Key
		}
		if err := s.cfg.Store.Delete(s.ctx, keys...); err != nil {
			return err
		}
	}
}

// directories iterates over the names between prefix and the next slash, with one call for each.
func directories(ctx context.Context, store objstore.Store, prefix string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for after := ""; ; {
			next, err := store.List(ctx, prefix, after, 1)
			if err != nil {
				yield("", err)
			}
			if err != nil || len(next) == 0 {
				return
			}
			name, _, isDirectory := strings.Cut(strings.TrimPrefix(next[0].Key, prefix), "/")
			if after = next[0].Key; !isDirectory {
				continue
			}
			if after = max(after, prefix+name+"/~"); !yield(name, nil) { // '~' sorts after all our names
				return
			}
		}
	}
}

// markUnknown lists the topics of the bucket that are neither in the metadata nor marked. They were created after
// the metadata that was restored, or their leaders failed before they could mark them.
func (s *Service) markUnknown() error {
	for _, prefix := range []string{manifest.TopicsPrefix, snapshotsPrefix} {
		for name, err := range directories(s.ctx, s.cfg.Store, prefix) {
			if err != nil {
				return err
			}
			id, err := metadata.ParseUUID(name)
			if _, exists := s.cfg.Image().TopicByID(id); exists || err != nil {
				continue
			}
			if _, err = get(s.ctx, s.cfg.Store, deletedKey(id), &Deleted{}); manifest.Lost(err) {
				var t Topic
				if t, err = guessTopic(s.ctx, s.cfg.Store, prefix, id); err == nil {
					err = s.markUnconfirmed(t)
				}
			}
			if err != nil {
				return fmt.Errorf("topic %s: %w", id, err)
			}
		}
	}
	return nil
}

// guessTopic describes a topic from its objects. Its retention is unknown, so it gets none.
func guessTopic(ctx context.Context, store objstore.Store, prefix string, id metadata.UUID) (Topic, error) {
	t := Topic{ID: id, ReplicationFactor: -1, Configs: map[string]string{"remote.storage.enable": "true", "retention.ms": "-1"}}
	if prefix == snapshotsPrefix {
		t.Configs = map[string]string{"cleanup.policy": "compact"}
	}
	for name, err := range directories(ctx, store, prefix+id.String()+"/") {
		if err != nil {
			return t, err
		}
		index, err := strconv.ParseUint(name, 10, 30)
		if err != nil {
			continue
		}
		if t.Partitions = max(t.Partitions, int32(index)+1); t.Name != "" {
			continue
		}
		stored, err := LoadStored(ctx, store, manifest.Partition{TopicID: id, Index: int32(index)})
		if stored != nil { // without a name if the manifest is lost
			t.Name = stored.Topic
		} else if err != nil && !manifest.Lost(err) {
			return t, err
		}
	}
	return t, nil
}
