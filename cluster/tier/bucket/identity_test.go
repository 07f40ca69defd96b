package bucket

import (
	"errors"
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/engine/objstore"
	"kserver/engine/objstore/objstoretest"
)

func (w *world) apply(records ...metadata.Record) {
	d := metadata.NewDelta(*w.image)
	if err := d.ApplyAll(records); err != nil {
		w.Fatal(err)
	}
	*w.image = d.Image()
}

// elect begins a timeline, as a new controller does.
func (w *world) elect(id byte) { w.apply((*w.image).BeginTimeline(metadata.UUID{id, id})...) }

// established returns a node of a cluster whose metadata has the id of the store.
func (w *world) established() *Bucket {
	b := w.start("A")
	w.elect(1)
	w.apply(metadata.StoreIDRecord(b.StoreID()))
	w.clock.Advance(HeartbeatInterval)
	return b
}

func TestEmptyStoreIsNotTheClusters(t *testing.T) {
	w := newWorld(t)
	w.established().Close()
	w.store = objstoretest.New(w.clock.Now)
	b := w.start("A")
	w.clock.Advance(Lease)
	w.expectWrites(b, ErrWrongStore)
	_, _, getErr := b.Get(t.Context(), "manifest", 0, 1)
	_, listErr := b.List(t.Context(), "topics/", "", 1)
	if !errors.Is(getErr, ErrWrongStore) || errors.Is(getErr, objstore.ErrNotFound) || !errors.Is(listErr, ErrWrongStore) {
		t.Errorf("a read: %v; a listing: %v", getErr, listErr)
	}
	if keys := w.store.Keys(""); len(keys) > 0 {
		t.Errorf("it has written %v", keys)
	}
}

// A proxy answers 404 to everything between two checks.
func TestAbsenceCountsOnlyWithTheID(t *testing.T) {
	w := newWorld(t)
	b := w.established()
	if _, _, err := b.Get(t.Context(), "manifest", 0, 1); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("in the cluster's store: %v", err)
	}
	w.store.SetOutage(objstore.ErrNotFound)
	if _, _, err := b.Get(t.Context(), "manifest", 0, 1); errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("behind the proxy: %v", err)
	}
	w.expectWrites(b, ErrWrongStore)
	w.store.SetOutage(nil)
	w.clock.Advance(HeartbeatInterval)
	w.expectWrites(b, nil)
}

func TestStoreOfAnEarlierRelease(t *testing.T) {
	w := newWorld(t)
	w.apply(metadata.StoreIDRecord(metadata.UnknownStoreID))
	b := w.start("A")
	w.expectWrites(b, ErrWrongStore)
	if _, err := WriteOwner(t.Context(), w.store, Owner{Cluster: "A", Generation: 1}, ""); err != nil {
		t.Fatal(err)
	}
	w.clock.Advance(HeartbeatInterval)
	if w.expectWrites(b, nil); b.StoreID() == "" {
		t.Error("the store has no id")
	}
}

func TestLostOwnerKeepsItsGeneration(t *testing.T) {
	w := newWorld(t)
	w.established().Close()
	w.apply(metadata.StoreGenerationRecord(7))
	if err := w.store.Delete(t.Context(), ownerKey); err != nil {
		t.Fatal(err)
	}
	if generation := w.start("A").Generation(); generation != 7 {
		t.Errorf("the generation is %d", generation)
	}
}

// copyOfDisks makes the nodes that are opened next use metadata of their own, in which they elect a controller.
func (w *world) copyOfDisks(image *metadata.MetadataImage) {
	w.image = &image
	w.elect(9)
}

func TestOldCopyOfTheDisks(t *testing.T) {
	w := newWorld(t)
	original := w.established()
	old := *w.image
	w.apply(old.UploadRecord())
	w.clock.Advance(HeartbeatInterval)
	original.Close()
	w.image = &old
	w.apply(metadata.Recovery{Number: 1}.Record(), metadata.NoOpRecord{}) // the copy's offsets pass those of the original
	w.copyOfDisks(old)
	b := w.start("A")
	w.clock.Advance(48 * time.Hour)
	w.expectWrites(b, ErrOtherCopy)
}

// The metadata of the original does not change, so only its heartbeats show that it runs.
func TestCloneOfAnIdleCluster(t *testing.T) {
	w := newWorld(t)
	original := w.established()
	w.copyOfDisks(*w.image)
	clone := w.start("A")
	for range 100 {
		if w.clock.Advance(time.Second); clone.Writable() == nil {
			t.Fatal("the clone may write")
		}
	}
	w.expectWrites(clone, ErrOtherCopy)
	w.expectWrites(original, nil)
}

func TestRestartAfterACrash(t *testing.T) {
	w := newWorld(t)
	w.established().Close()
	w.elect(2)
	b := w.start("A")
	w.expectWrites(b, ErrWatching)
	w.clock.Advance(Silence + retryInterval)
	w.expectWrites(b, nil)
}
