package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"kserver/client"
	"kserver/internal/textfile"
)

// This file reads and writes the JSON of kafka-reassign-partitions.sh. That of kafka-leader-election.sh
// is the same without the replicas.

const (
	// maxPartitionFile limits the size of a file, which is enough for several hundred thousand partitions.
	maxPartitionFile = 64 << 20
	// maxFileEntry limits the size of one partition's entry.
	maxFileEntry = 64 << 10
	// anyDir is the entry of log_dirs that lets the broker choose the directory.
	anyDir = "any"

	fileExample = `{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 2, 3]}]}`
)

type partitionFile struct {
	Version    int         `json:"version"`
	Partitions []fileEntry `json:"partitions"`
}

// fileEntry is a partition in a file.
type fileEntry struct {
	topicPartition
	replicas []int32  // empty if the file has none
	dirs     []string // empty, or the log directory of each replica
}

// entryJSON is the encoding of a fileEntry. The pointers tell a missing number or a null from 0.
type entryJSON struct {
	Topic     string   `json:"topic"`
	Partition *int32   `json:"partition"`
	Replicas  []*int32 `json:"replicas"`
	LogDirs   []string `json:"log_dirs,omitempty"`
}

func (e fileEntry) MarshalJSON() ([]byte, error) {
	j := entryJSON{Topic: e.topic, Partition: &e.index, LogDirs: e.dirs}
	for _, id := range e.replicas {
		j.Replicas = append(j.Replicas, &id)
	}
	return json.Marshal(j)
}

// UnmarshalJSON also validates the entry, so that a large file of invalid entries fails at the first.
func (e *fileEntry) UnmarshalJSON(text []byte) error {
	if err := e.decode(text); err != nil {
		const shown = 120
		excerpt := bytes.Join(bytes.Fields(text[:min(len(text), 4*shown)]), []byte(" "))
		return fmt.Errorf("%s, in the entry %.*s", describeJSONError(err, text), shown, excerpt)
	}
	return nil
}

func (e *fileEntry) decode(text []byte) error {
	if len(text) > maxFileEntry {
		return errors.New("too much text for one partition")
	}
	var j entryJSON
	switch err := decodeStrictly(text, &j); {
	case err != nil:
		return err
	case j.Topic == "" || j.Partition == nil:
		return errors.New(`"topic" and "partition" are required`)
	case slices.Contains(j.Replicas, nil):
		return errors.New(`"replicas" contains null`)
	case j.LogDirs != nil && len(j.LogDirs) != len(j.Replicas):
		return fmt.Errorf(`"log_dirs" needs a path or %q for each replica`, anyDir)
	}
	*e = fileEntry{topicPartition: topicPartition{j.Topic, *j.Partition}, dirs: j.LogDirs}
	for _, id := range j.Replicas {
		e.replicas = append(e.replicas, *id)
	}
	return nil
}

// readPartitionFile reads the file at path, or stdin if path is "-".
func readPartitionFile(path string, stdin io.Reader) ([]fileEntry, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, client.Failf(client.ExitFailed, "--file: %w", err)
		}
		defer f.Close()
		stdin = f
	}
	entries, err := parsePartitionFile(stdin)
	if err != nil {
		return nil, client.Failf(client.ExitFailed, "--file %s: %s", path, visible(err.Error()))
	}
	return entries, nil
}

func parsePartitionFile(r io.Reader) ([]fileEntry, error) {
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(r), maxPartitionFile+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > maxPartitionFile:
		return nil, fmt.Errorf("the file is larger than %s; split it", byteSize(maxPartitionFile))
	}
	file := partitionFile{Version: 1}
	switch err := decodeStrictly(text, &file); {
	case err != nil:
		return nil, fmt.Errorf("%s; the format is %s", describeJSONError(err, text), fileExample)
	case file.Version != 1:
		return nil, fmt.Errorf(`"version" is %d, but only 1 is supported`, file.Version)
	case len(file.Partitions) == 0:
		return nil, fmt.Errorf("the file lists no partitions; the format is %s", fileExample)
	}
	slices.SortFunc(file.Partitions, func(a, b fileEntry) int { return a.compare(b.topicPartition) })
	for i, e := range file.Partitions[1:] {
		if e.topicPartition == file.Partitions[i].topicPartition {
			return nil, fmt.Errorf("%s is listed twice", e.topicPartition)
		}
	}
	return file.Partitions, nil
}

// decodeStrictly is json.Unmarshal, except that it rejects unknown fields: a misspelled field must not
// be ignored.
func decodeStrictly(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if len(bytes.TrimSpace(text[d.InputOffset():])) > 0 {
		return errors.New("there is more text after the JSON object")
	}
	return nil
}

// describeJSONError words an error from decoding text without Go's type names.
func describeJSONError(err error, text []byte) string {
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line := 1 + bytes.Count(text[:max(0, min(int(syntax.Offset), len(text))-1)], []byte("\n"))
		return fmt.Sprintf("line %d: %s", line, err)
	}
	wrong, isType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case isType && wrong.Field == "":
		return fmt.Sprintf("expected a JSON object, found %.40s", wrong.Value)
	case isType:
		return fmt.Sprintf("unexpected %.40s in %q", wrong.Value, wrong.Field)
	case errors.Is(err, io.EOF):
		return "the file is empty"
	case errors.Is(err, io.ErrUnexpectedEOF):
		return "the file ends in the middle of the JSON"
	}
	return fmt.Sprintf("%.300s", bytes.TrimPrefix([]byte(err.Error()), []byte("json: ")))
}
