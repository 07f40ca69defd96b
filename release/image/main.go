// Image writes an OCI image layout with kserver for several architectures, as a tar archive.
//
//	image VERSION CREATED PROPERTIES OUT.tar ARCH=BINARY[,LAYER]...
//
// CREATED is in seconds since 1970. The same arguments make the same bytes. With the layers of test-image/layer.sh, it writes
// the test image.
package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// user is the uid that owns the data. It has no name, because the image has no /etc/passwd.
const user = 65532

const (
	dataDir    = "/var/lib/kserver"
	configFile = "/etc/kserver/server.properties"
	caFile     = "/etc/ssl/certs/ca-certificates.crt" // the first file in which Go looks for the system's CAs
)

// otherDataDirs are the mount points that compose files for other Kafka images use, parents first; see
// cmd/kserver/internal/images. A new volume inherits its owner and mode from the image, so these and
// dataDir are open to whichever user and group the container is given.
var otherDataDirs = []string{
	"/bitnami", "/bitnami/kafka", "/bitnami/kafka/data", "/var/lib/kafka", "/var/lib/kafka/data", "/tmp/kafka-logs", "/tmp/kraft-combined-logs",
}

func main() {
	if len(os.Args) < 6 {
		fmt.Fprintln(os.Stderr, "usage: image VERSION CREATED PROPERTIES OUT.tar ARCH=BINARY[,LAYER]...")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5:]); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func run(version, created, properties, out string, binaries []string) error {
	seconds, err := strconv.ParseInt(created, 10, 64)
	if err != nil {
		return fmt.Errorf("CREATED: %w", err)
	}
	at := time.Unix(seconds, 0).UTC()
	settings, err := os.ReadFile(properties)
	if err != nil {
		return err
	}
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	name := "kserver"
	for _, b := range binaries {
		arch, path, _ := strings.Cut(b, "=")
		path, tools, forTests := strings.Cut(path, ",")
		program, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		img, err := image(version, arch, at, program, settings)
		if err == nil && forTests {
			name = "kserver-test"
			img, err = withTools(img, at, tools)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", arch, err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	dir, err := os.MkdirTemp("", "kserver-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	all, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	names := map[string]string{
		"org.opencontainers.image.ref.name": version, "io.containerd.image.name": "docker.io/library/" + name + ":" + version,
	}
	if err := all.AppendIndex(index, layout.WithAnnotations(names)); err != nil {
		return err
	}
	return archive(dir, out, at)
}

// image builds an image that contains only the binary, its settings and the public CAs.
func image(version, arch string, at time.Time, program, settings []byte) (v1.Image, error) {
	files, err := layer(at, program, settings)
	if err != nil {
		return nil, err
	}
	l, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files)), nil }, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	img, err = mutate.Append(img, mutate.Addendum{Layer: l, History: v1.History{Created: v1.Time{Time: at}, CreatedBy: "release/build.sh"}})
	if err != nil {
		return nil, err
	}
	cfg, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	cfg = cfg.DeepCopy()
	cfg.OS, cfg.Architecture, cfg.Created = "linux", arch, v1.Time{Time: at}
	cfg.Config = v1.Config{
		User: fmt.Sprintf("%d:%d", user, user), WorkingDir: dataDir,
		Entrypoint: []string{"/usr/bin/kserver"}, Env: []string{"PATH=/usr/bin", "KSERVER_CONFIG=" + configFile},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}, "9404/tcp": {}}, Volumes: map[string]struct{}{dataDir: {}},
		Labels: map[string]string{
			"org.opencontainers.image.title": "kserver", "org.opencontainers.image.description": "Kafka broker in one static binary",
			"org.opencontainers.image.version": version, "org.opencontainers.image.licenses": "Apache-2.0",
		},
		// Docker reads this field, although OCI does not define it.
		Healthcheck: &v1.HealthConfig{
			Test: []string{"CMD", "/usr/bin/kserver", "health"}, Interval: 10 * time.Second, Timeout: 6 * time.Second, StartPeriod: time.Minute, Retries: 3,
		},
	}
	return mutate.ConfigFile(img, cfg)
}

// withTools turns the production image into the test image. Like the images that it replaces, that has neither an entry point nor a
// health check: Testcontainers gives a shell as the command, and sets some variables only in that shell.
func withTools(img v1.Image, at time.Time, tools string) (v1.Image, error) {
	l, err := tarball.LayerFromFile(tools, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	history := v1.History{Created: v1.Time{Time: at}, CreatedBy: "release/test-image/layer.sh"}
	if img, err = mutate.Append(img, mutate.Addendum{Layer: l, History: history}); err != nil {
		return nil, err
	}
	file, err := img.ConfigFile()
	if err != nil {
		return nil, err
	}
	cfg := file.Config.DeepCopy()
	cfg.Entrypoint, cfg.Healthcheck, cfg.Cmd = nil, nil, []string{"/etc/kafka/docker/run"}
	cfg.WorkingDir = "/"                                    // health checks for Apache's image name ./opt/kafka
	delete(cfg.Labels, "org.opencontainers.image.licenses") // the packages have their own, in /usr/share/doc
	return mutate.Config(img, *cfg)
}

// layer is the archive of all files. The user may write only to the data directories and to /tmp.
func layer(at time.Time, program, settings []byte) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	add := func(name string, mode int64, owner, group int, content []byte) error {
		h := &tar.Header{Name: strings.TrimPrefix(name, "/"), Mode: mode, Uid: owner, Gid: group, ModTime: at, Size: int64(len(content)), Typeflag: tar.TypeReg}
		if content == nil {
			h.Typeflag = tar.TypeDir
		}
		if err := w.WriteHeader(h); err != nil {
			return err
		}
		_, err := w.Write(content)
		return err
	}
	for _, dir := range []string{
		"etc/", "etc/kserver/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/bin/", "usr/share/", "usr/share/kserver/", "var/", "var/lib/",
	} {
		if err := add(dir, 0o755, 0, 0, nil); err != nil {
			return nil, err
		}
	}
	if err := add(dataDir+"/", 0o777, user, 0, nil); err != nil {
		return nil, err
	}
	if err := add("/tmp/", 0o1777, 0, 0, nil); err != nil {
		return nil, err
	}
	for _, dir := range otherDataDirs {
		if err := add(dir+"/", 0o777, user, 0, nil); err != nil {
			return nil, err
		}
	}
	if err := add(configFile, 0o644, 0, 0, settings); err != nil {
		return nil, err
	}
	if err := add(caFile, 0o644, 0, 0, authorities()); err != nil {
		return nil, err
	}
	// Some runtimes do not provide this file, which is needed to resolve localhost.
	if err := add("/etc/hosts", 0o644, 0, 0, []byte("127.0.0.1 localhost\n::1 localhost\n")); err != nil {
		return nil, err
	}
	if err := add("/usr/bin/kserver", 0o755, 0, 0, program); err != nil {
		return nil, err
	}
	err := w.Close()
	return out.Bytes(), err
}

// authorities returns Mozilla's root certificates in PEM format. They come from a Go module, not from
// the build machine, so that the image is reproducible. Roots that Mozilla trusts only under a
// condition are left out, because a PEM file cannot express the condition.
func authorities() []byte {
	out := []byte("# Root certificates of Mozilla's NSS, under the Mozilla Public License 2.0.\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return out
}

// archive puts a directory into a tar file.
func archive(dir, out string, at time.Time) error {
	f, err := os.Create(out)
	if err != nil {
		return err
	}
	defer f.Close()
	w := tar.NewWriter(f)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if d.IsDir() {
			return w.WriteHeader(&tar.Header{Name: name + "/", Mode: 0o755, ModTime: at, Typeflag: tar.TypeDir})
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, ModTime: at, Size: int64(len(content)), Typeflag: tar.TypeReg}); err != nil {
			return err
		}
		_, err = w.Write(content)
		return err
	})
	if err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return f.Close()
}
