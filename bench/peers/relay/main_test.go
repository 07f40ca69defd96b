package main

import (
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func TestDelaysOverlap(t *testing.T) {
	const delay = 100 * time.Millisecond
	sent, start := strings.Repeat("0123456789", 20), time.Now()
	var got strings.Builder
	copyDelayed(&got, iotest.OneByteReader(strings.NewReader(sent)), delay)
	if took := time.Since(start); got.String() != sent || took < delay || took >= time.Duration(len(sent))*delay {
		t.Errorf("got %q after %v", &got, took)
	}
}
