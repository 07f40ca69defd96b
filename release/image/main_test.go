package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"io"
	"testing"
	"time"
)

func TestLayerHasAuthorities(t *testing.T) {
	hasAuthorities(t, "etc/ssl/certs/ca-certificates.crt")
}

// A new volume gets the mode of its directory in the image, and a container may run as any user and group.
func TestAnyUserMayWriteData(t *testing.T) {
	for _, dir := range append([]string{dataDir}, otherDataDirs...) {
		if h, _ := findFile(t, dir[1:]+"/"); h.Mode != 0o777 {
			t.Errorf("%s has the mode %o, want 777", dir, h.Mode)
		}
	}
}

func findFile(t *testing.T, name string) (*tar.Header, io.Reader) {
	files, err := layer(time.Unix(0, 0), []byte("program"), []byte("settings"))
	if err != nil {
		t.Fatal(err)
	}
	r, h := tar.NewReader(bytes.NewReader(files)), new(tar.Header)
	for h.Name != name {
		if h, err = r.Next(); err != nil {
			t.Fatalf("the image has no %s: %v", name, err)
		}
	}
	return h, r
}

func hasAuthorities(t *testing.T, name string) {
	_, r := findFile(t, name)
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	roots := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && c.IsCA {
			roots++
		}
	}
	if roots < 50 {
		t.Errorf("the image has %d CA certificates", roots)
	}
}
