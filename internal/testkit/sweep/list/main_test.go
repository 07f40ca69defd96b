package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestList(t *testing.T) {
	dir := t.TempDir()
	if _, err := sweeps(dir); err == nil {
		t.Error("a directory without sweeps is no error")
	}
	for name, text := range map[string]string{
		"a_test.go": "func TestDirect() { sweep.Full() }; func TestPlain() { plain() }; func TestByTable() { run(table) }",
		"b_test.go": "func plain() {}; func (rig) seeds() { sweep.Pick[int](1, 2) }; var table = []func(){func() { new(rig).seeds() }}",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("package p; "+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := sweeps(dir); err != nil || !slices.Equal(got, []string{"TestByTable", "TestDirect"}) {
		t.Errorf("got %v, %v", got, err)
	}
}
