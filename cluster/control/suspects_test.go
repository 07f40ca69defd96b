package control

import (
	"testing"
	"time"

	"kserver/cluster/metadata"
	"kserver/internal/clock"
)

// TestSuspects: requests for leaders wait only while the state of a broker is unknown.
func TestSuspects(t *testing.T) {
	apply := func(image *metadata.MetadataImage, r metadata.Record) *metadata.MetadataImage {
		d := metadata.NewDelta(image)
		if err := d.Apply(image.Version+1, r); err != nil {
			t.Fatal(err)
		}
		d.Next.Version = image.Version + 1
		return d.Image()
	}
	for name, test := range map[string]struct {
		happens func(s *suspects, image **metadata.MetadataImage, now *clock.Manual)
		waits   bool
	}{
		"nothing": {func(*suspects, **metadata.MetadataImage, *clock.Manual) {}, true},
		"another change": {func(_ *suspects, image **metadata.MetadataImage, _ *clock.Manual) {
			*image = apply(*image, &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 3, Incarnation: metadata.UUID{3}}})
		}, true},
		"it answers": {func(s *suspects, _ **metadata.MetadataImage, _ *clock.Manual) { s.remove(2) }, false},
		"it is fenced": {func(_ *suspects, image **metadata.MetadataImage, _ *clock.Manual) {
			broker, _ := (*image).Broker(2)
			*image = apply(*image, &metadata.BrokerRegistrationChangeRecord{ID: 2, Epoch: broker.Epoch, Fenced: new(true)})
		}, false},
		"nobody finds out": {func(_ *suspects, _ **metadata.MetadataImage, now *clock.Manual) { now.Advance(suspicionTimeout) }, false},
	} {
		image := apply(metadata.NewImage("c"), &metadata.RegisterBrokerRecord{Broker: metadata.Broker{ID: 2, Incarnation: metadata.UUID{2}}})
		now := clock.NewManual(time.Unix(1_000_000, 0))
		var changed func(error)
		s := &suspects{clock: now, image: func() *metadata.MetadataImage { return image }, await: func(offset int64, done func(error)) {
			if offset != image.Version+1 || changed != nil {
				t.Errorf("%s: waits for offset %d twice, or not the next", name, offset)
			}
			changed = done
		}}
		if s.wait(func() {}) {
			t.Errorf("%s: waits although nobody is missing", name)
		}
		if !s.add(2) || s.add(2) || s.add(7) {
			t.Errorf("%s: a broker is suspected once, and only if it is unfenced", name)
		}
		known := 0
		if !s.wait(func() { known++ }) {
			t.Errorf("%s: does not wait", name)
		}
		before := image
		test.happens(s, &image, now)
		if done := changed; image != before {
			changed = nil
			done(nil)
		}
		if waits := known == 0; waits != test.waits || known > 1 || s.wait(func() {}) != test.waits {
			t.Errorf("%s: answered %d times, still waits: %v", name, known, waits)
		}
	}
}
