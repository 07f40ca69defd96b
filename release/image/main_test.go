package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"io"
	"os"
	"testing"
	"time"
)

func TestLayerHasAuthorities(t *testing.T) {
	hasAuthorities(t, "etc/ssl/certs/ca-certificates.crt")
	hasAuthorities(t, outgoingCAFile[1:])
	reader, err := os.ReadFile("../../security/certificates/public.go") // of another module
	if err != nil || !bytes.Contains(reader, []byte(`"`+outgoingCAFile+`"`)) {
		t.Errorf("the broker does not read %s: %v", outgoingCAFile, err)
	}
}

func hasAuthorities(t *testing.T, name string) {
	files, err := layer(time.Unix(0, 0), []byte("program"), []byte("settings"))
	if err != nil {
		t.Fatal(err)
	}
	r := tar.NewReader(bytes.NewReader(files))
	for h := new(tar.Header); h.Name != name; {
		if h, err = r.Next(); err != nil {
			t.Fatalf("the image has no %s: %v", name, err)
		}
	}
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
