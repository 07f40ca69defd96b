package restore

import (
	"errors"
	"strings"
	"testing"
	"time"

	"kserver/cluster/tier/backup"
	"kserver/engine/objstore/objstoretest"
)

func TestNewestAfterAnInterruptedRestore(t *testing.T) {
	ctx, store := t.Context(), objstoretest.New(nil)
	r, m := &Restorer{Store: store}, &backup.Metadata{Archive: &backup.Archive{}}
	if err := r.checkUncut(ctx, m); err != nil {
		t.Errorf("without a recovery point: %v", err)
	}
	points := &backup.Points{Safe: &backup.Point{Taken: time.Now()}}
	if err := errors.Join(points.Write(ctx, store), r.checkUncut(ctx, m)); err != nil {
		t.Fatalf("before any restore: %v", err)
	}
	newer, err := backup.LoadNewer(ctx, store, m, points.Safe)
	if err != nil {
		t.Fatal(err)
	}
	newer.Add("orders", 0, backup.NewerRecords{From: 5, Count: 1})
	if err := newer.Write(ctx, store); err != nil {
		t.Fatal(err)
	}
	if r.checkUncut(ctx, m) == nil {
		t.Error("the cut is not noticed")
	}
	said := ""
	r.Progress = func(text string) { said = text }
	store.Truncate("backup/points", 3)
	if err := r.checkUncut(ctx, m); err != nil || !strings.Contains(said, "restore newer") {
		t.Errorf("with damaged points: %v, and the note %q", err, said)
	}
	store.SetOutage(objstoretest.ErrInjected)
	if err := r.checkUncut(ctx, m); !errors.Is(err, objstoretest.ErrInjected) {
		t.Errorf("with unreadable points: %v, want the store's error", err)
	}
}
