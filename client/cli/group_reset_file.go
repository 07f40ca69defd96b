package cli

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"kserver/client"
	"kserver/client/command"
	"kserver/internal/textfile"
)

// maxOffsetsFile limits the size of --from-file, in bytes.
const maxOffsetsFile = 64 << 20

// offsetColumns are those of the CSV of kafka-consumer-groups. A file for one group lacks the first.
var offsetColumns = []string{"group", "topic", "partition", "offset"}

// exportReset prints the new offsets as CSV. Topic names need no quotes.
func exportReset(out *output, rows []resetRow) error {
	for _, r := range rows {
		if r.Clipped {
			out.note("%s/%d: %s", r.Topic, r.Partition, clippedNote)
		}
		if _, err := fmt.Fprintf(out.stdout, "%s,%d,%d\n", r.Topic, r.Partition, r.New); err != nil {
			return err
		}
	}
	return nil
}

// readOffsetsFile reads a group's offsets from the file at path, or from stdin if path is "-".
func readOffsetsFile(path string, stdin io.Reader, group string) (client.Offsets, error) {
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, client.Failf(client.ExitFailed, "--from-file: %w", err)
		}
		defer f.Close()
		stdin = f
	}
	offsets, err := parseOffsetsFile(stdin, group)
	if err != nil {
		return nil, client.Failf(client.ExitFailed, "--from-file %s: %s", path, visible(err.Error()))
	}
	return offsets, nil
}

func parseOffsetsFile(r io.Reader, group string) (client.Offsets, error) {
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(r), maxOffsetsFile+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxOffsetsFile {
		return nil, fmt.Errorf("the file is larger than %s; split it", byteSize(maxOffsetsFile))
	}
	file, lines := offsetsFile{group: group, offsets: client.Offsets{}}, spreadsheetReader(string(text))
	for {
		fields, err := lines.Read()
		switch {
		case errors.Is(err, io.EOF) && len(file.offsets) == 0:
			return nil, fmt.Errorf("the file has no offsets of the group %s", group)
		case errors.Is(err, io.EOF):
			return file.offsets, nil
		case err != nil:
			return nil, err
		}
		if err := file.add(trimFields(fields)); err != nil {
			line, _ := lines.FieldPos(0)
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
}

// spreadsheetReader reads CSV with any line ending, and with commas, semicolons or tabs.
func spreadsheetReader(text string) *csv.Reader {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	first, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	comma := ","
	if i := strings.LastIndexAny(strings.TrimSpace(first), ",;\t"); i >= 0 { // an earlier one may be part of a group's name
		comma = first[i : i+1]
	}
	r := csv.NewReader(strings.NewReader(strings.TrimPrefix(text, "sep="+comma))) // Excel's hint
	r.Comma, r.FieldsPerRecord, r.TrimLeadingSpace = rune(comma[0]), -1, comma != "\t"
	return r
}

// trimFields removes the spaces around fields, and the empty fields at the end.
func trimFields(fields []string) []string {
	used := 0
	for i, field := range fields {
		if fields[i] = strings.TrimSpace(field); fields[i] != "" {
			used = i + 1
		}
	}
	return fields[:used]
}

// offsetsFile collects the offsets of one group.
type offsetsFile struct {
	group   string
	columns []string // of the first line; nil before it
	offsets client.Offsets
}

// add checks a line, even if it is another group's.
func (f *offsetsFile) add(fields []string) error {
	n := len(fields)
	switch {
	case n == 0:
		return nil
	case f.columns == nil && n != 3 && n != 4:
		return fmt.Errorf("expected topic,partition,offset or group,topic,partition,offset, but found %s", count(n, "column"))
	case f.columns == nil:
		if f.columns = offsetColumns[len(offsetColumns)-n:]; slices.EqualFunc(fields, f.columns, strings.EqualFold) {
			return nil // a header
		}
	case n != len(f.columns):
		return fmt.Errorf("expected %s as in the first line, but found %s", strings.Join(f.columns, ","), count(n, "column"))
	}
	if i := slices.Index(fields, ""); i >= 0 {
		return fmt.Errorf("the %s is missing", f.columns[i])
	}
	partition, err := strconv.ParseUint(fields[n-2], 10, 31)
	if err != nil {
		return fmt.Errorf("%.40q is not a partition number; the columns are %s", fields[n-2], strings.Join(f.columns, ","))
	}
	offset, err := strconv.ParseUint(fields[n-1], 10, 63)
	if err != nil {
		return fmt.Errorf("%.40q is not an offset; write it with digits only", fields[n-1])
	}
	if n == len(offsetColumns) && fields[0] != f.group {
		return nil
	}
	topic := fields[n-3]
	if earlier, ok := f.offsets.Get(topic, int32(partition)); ok && earlier != int64(offset) {
		return fmt.Errorf("an earlier line gives %.249s/%d the offset %d", topic, partition, earlier)
	}
	f.offsets.Set(topic, int32(partition), int64(offset))
	return nil
}

// scopesInFile limits the scopes of --topic to the partitions in a file. Without scopes it selects the whole file.
func scopesInFile(file client.Offsets, scopes []resetScope) ([]resetScope, error) {
	if scopes == nil {
		return scopesOf(file), nil
	}
	selected := client.Offsets{}
	for _, scope := range scopes {
		inFile := file[scope.topic]
		if len(inFile) == 0 {
			return nil, client.Failf(client.ExitNotFound, "the file has no offsets for the topic %s", scope.topic)
		}
		for _, partition := range scope.partitions {
			if _, ok := inFile[partition]; !ok {
				return nil, client.Failf(client.ExitNotFound, "the file has no offset for %s/%d", scope.topic, partition)
			}
			selected.Set(scope.topic, partition, inFile[partition])
		}
		if len(scope.partitions) == 0 {
			selected[scope.topic] = inFile
		}
	}
	return scopesOf(selected), nil
}

// noteUndo prints the offsets that a group had before a change, in the format of --from-file.
func noteUndo(out *output, group string, old client.Offsets) {
	if len(old) == 0 {
		return
	}
	var csv strings.Builder
	for _, scope := range scopesOf(old) {
		for _, partition := range scope.partitions {
			fmt.Fprintf(&csv, "\n%s,%d,%d", scope.topic, partition, old[scope.topic][partition])
		}
	}
	out.note("to undo this for the topics that you may describe, save the next lines as a file, and give it to "+
		"kserver group reset-offsets %s --execute --from-file%s",
		command.Quote(visible(group)), &csv)
}
