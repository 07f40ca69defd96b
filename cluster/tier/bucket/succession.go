package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"kserver/cluster/metadata"
)

const (
	// Silence is long enough to see a heartbeat of a running cluster, whatever its clock says.
	Silence = 2*HeartbeatInterval + 5*time.Second
	// peerWait is how long another broker may need to watch the owner, and to write it.
	peerWait = Silence + HeartbeatInterval
	// MaxClockSkew is the age from which a heartbeat is trusted to be old.
	MaxClockSkew = 24 * time.Hour
	// maxPlaces keeps the owner below maxOwnerBytes.
	maxPlaces = 100
)

// ErrWatching is no fault. Within a minute, the node either writes, or fails with ErrOtherCopy.
var ErrWatching = errors.New("the node has restarted, and first makes sure that no other copy of the cluster writes")

var errLagging = errors.New("the metadata of this node is older than that of the last writer")

// watch is what a node has seen of an owner that is still in an earlier timeline.
type watch struct {
	version string
	since   time.Time // when it was first seen with that version
	changes int
}

// checkSuccession fails unless this node continues the cluster that wrote the owner, and that cluster is no longer
// running elsewhere. A copy of the disks has the same identity, so only the history of the metadata tells them apart.
func (b *Bucket) checkSuccession(image *metadata.MetadataImage, owner Owner, version string) error {
	descent, timelines := image.Locate(owner.Position)
	now := b.cfg.Clock.Now()
	if descent != metadata.Unknown || !b.cfg.Current() {
		b.caughtUp = now
	}
	switch {
	case descent == metadata.Unknown && now.Sub(b.caughtUp) < HeartbeatInterval:
		return errLagging
	case descent == metadata.Unknown || descent == metadata.Diverged:
		return fmt.Errorf("%w: it has metadata up to offset %d that this cluster lacks", ErrOtherCopy, owner.Position.Offset)
	case timelines == 0 || b.Generation() != 0: // a process that has seen the timelines begin is no copy
		return nil
	case len(owner.Places) > 0 && !slices.Contains(slices.Collect(maps.Values(owner.Places)), b.place()):
		// The history cannot tell the clone of a stopped cluster from that cluster. A broker that has stayed in place must come first.
		b.displaced = cmp.Or(b.displaced, now)
		if b.hasNotedPeer(image, owner) && now.Sub(b.displaced) < peerWait {
			return ErrWatching
		}
		return fmt.Errorf("%w: none of its brokers ran at %s. If the cluster has only moved, kserver restore claim loses nothing",
			ErrOtherCopy, b.cfg.Place)
	case timelines == 1 && b.cfg.StoppedCleanly && len(image.Brokers()) == 1:
		return nil
	}
	if w := &b.watched; w.version == "" {
		*w = watch{version: version, since: now}
	} else if w.version != version {
		*w = watch{version, now, w.changes + 1}
	}
	switch {
	case b.watched.changes > 1: // one write can be the last of a process that has died
		return fmt.Errorf("%w: it has written while this node was running. If that was a node of this cluster, restart this one", ErrOtherCopy)
	case now.Sub(b.watched.since) < Silence && now.Sub(owner.Heartbeat) < MaxClockSkew:
		return ErrWatching
	}
	return nil
}

// hasNotedPeer reports whether the owner has the place of another broker of the cluster, which may have stayed there.
func (b *Bucket) hasNotedPeer(image *metadata.MetadataImage, owner Owner) bool {
	return slices.ContainsFunc(image.Brokers(), func(broker *metadata.Broker) bool {
		_, noted := owner.Places[broker.ID]
		return noted && broker.ID != b.cfg.NodeID
	})
}

func (b *Bucket) place() uint32 { return crc32.ChecksumIEEE([]byte(b.cfg.Place)) }

// notePlace puts this broker's place into the owner, and reports whether it is new there. It drops the brokers that are gone.
func (b *Bucket) notePlace(owner *Owner, image *metadata.MetadataImage) (changed bool) {
	places := map[int32]uint32{}
	for _, broker := range image.Brokers() {
		if place, noted := owner.Places[broker.ID]; noted {
			places[broker.ID] = place
		}
	}
	if _, noted := places[b.cfg.NodeID]; noted || len(places) < maxPlaces {
		places[b.cfg.NodeID], changed = b.place(), owner.Places[b.cfg.NodeID] != b.place()
	}
	owner.Places = places
	return changed
}
