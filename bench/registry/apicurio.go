package main

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"kserver/bench/internal/launch"
)

// versionsPerImport is the size of one archive. The time of an import grows with its square.
const versionsPerImport = 200 * versionsPerSubject

func (o *options) measureApicurio(ctx context.Context) (r *result, err error) {
	jvm := launch.Options{BaseDir: o.BaseDir, Spec: launch.Spec{
		Binary: o.apicurio, Port: o.Port,
		Command: "java " + o.javaOptions + " -Dquarkus.http.host={host} -Dquarkus.http.port={port} -Dquarkus.otel.sdk.disabled=true" +
			" -Dquarkus.http.access-log.enabled=false" + // kserver writes none either
			" -Dapicurio.datasource.url=jdbc:h2:file:{dir}/registry -Dapicurio.import.work-dir={dir} -jar {binary}",
	}}
	err = jvm.InPlace(name, func(place *launch.Place) error {
		if place.Dir, err = filepath.Abs(place.Dir); err != nil { // H2 refuses a relative path
			return err
		}
		if err := os.MkdirAll(place.Dir, 0o755); err != nil {
			return err
		}
		url := "http://" + place.Addr() + "/apis"
		load := func(ctx context.Context, client *http.Client) ([]int, error) {
			return o.importAll(ctx, client, url+"/registry/v3/admin/import?requireEmptyRegistry=false")
		}
		r, err = o.measure(ctx, server{"Apicurio", place, url + "/ccompat/v7", load})
		return err
	})
	return r, err
}

// importAll uses Apicurio's import, which is much faster than its registration.
func (o *options) importAll(ctx context.Context, client *http.Client, url string) (ids []int, _ error) {
	for len(ids) < o.versions {
		a := newArchive()
		for range min(versionsPerImport, o.versions-len(ids)) {
			v := version(len(ids))
			ids = append(ids, len(ids)+1)
			a.addVersion(v, ids[v])
		}
		if err := errors.Join(a.err, a.zip.Close()); err != nil {
			return nil, err
		}
		if _, err := send(ctx, client, http.MethodPost, url, "application/zip", a.buffer.Bytes()); err != nil {
			return nil, err
		}
		if len(ids)%(5*versionsPerImport) == 0 {
			o.log("Apicurio: %d versions", len(ids))
		}
	}
	return ids, nil
}

// archive is a file in the export format of Apicurio 3: a JSON file for each entity, named by its type.
type archive struct {
	buffer bytes.Buffer
	zip    *zip.Writer
	err    error
}

type entity = map[string]any

func newArchive() *archive {
	a := new(archive)
	a.zip = zip.NewWriter(&a.buffer)
	a.addEntity("all.Manifest", entity{"systemVersion": "3", "exportVersion": "3"})
	return a
}

func (a *archive) addVersion(v version, id int) {
	text, now := []byte(v.text()), time.Now().UnixMilli()
	hash := fmt.Sprintf("%x", sha256.Sum256(text))
	a.addFile(fmt.Sprint(id, ".Content.data"), text)
	a.addEntity(fmt.Sprint(id, ".Content"), entity{
		"contentId": id, "contentHash": hash, "canonicalHash": hash, "artifactType": "AVRO", "contentType": "application/json",
	})
	a.addEntity(fmt.Sprint(id, ".ArtifactVersion"), entity{
		"artifactId": v.subject(), "globalId": id, "contentId": id, "version": strconv.Itoa(v.number()), "versionOrder": v.number(),
		"state": "ENABLED", "createdOn": now, "modifiedOn": now,
	})
	if v.number() > 1 {
		return
	}
	var versions []string
	for i := range versionsPerSubject {
		versions = append(versions, strconv.Itoa(i+1))
	}
	a.addEntity(v.subject()+".Artifact", entity{"artifactId": v.subject(), "artifactType": "AVRO", "createdOn": now, "modifiedOn": now})
	a.addEntity(v.subject()+".Branch", entity{
		"artifactId": v.subject(), "branchId": "latest", "systemDefined": true, "versions": versions, "createdOn": now, "modifiedOn": now,
	})
}

func (a *archive) addEntity(name string, e entity) {
	text, err := json.Marshal(e)
	a.err = errors.Join(a.err, err)
	a.addFile(name+".json", text)
}

func (a *archive) addFile(name string, content []byte) {
	w, err := a.zip.Create(name)
	if err == nil {
		_, err = w.Write(content)
	}
	a.err = errors.Join(a.err, err)
}
