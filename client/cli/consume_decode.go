package cli

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"kserver/client"
	"kserver/client/recordtext"
	"kserver/client/schemas"
	"kserver/schema"
)

// maxDecodeNotes limits the warnings about records that cannot be decoded.
const maxDecodeNotes = 10

// recordDecoder replaces the keys and values that have a schema id by JSON.
type recordDecoder struct {
	session *session
	// asked is false if decoding is only the default of a terminal. A registry that fails then ends
	// the decoding instead of the command.
	asked bool
	// keys and values say what the output contains.
	keys, values bool
	// keyMessage and message are the Protobuf messages for ambiguous indexes in keys and values.
	keyMessage, message string

	registry *schemas.Client // nil until a record needs it
	decoder  *schemas.Decoder
	notes    int
}

// newRecordDecoder returns nil if the records are to be printed as they are. A pipe or file gets
// JSON only on request, because its reader may need the exact bytes.
func newRecordDecoder(s *session, decode bool, keyMessage, message string, format *recordtext.Formatter) (*recordDecoder, error) {
	given := s.cmd.Flags().Changed("decode")
	named := keyMessage != "" || message != ""
	if named && given && !decode {
		return nil, client.Usagef("--message and --key-message cannot be combined with --decode=false")
	}
	d := &recordDecoder{session: s, asked: decode || named || s.conn.registry != "", keyMessage: keyMessage, message: message}
	if given && !decode || !d.asked && !onTerminal(s.cmd.OutOrStdout()) {
		return nil, nil
	}
	d.keys, d.values = format == nil || format.PrintsKey(), format == nil || format.PrintsValue()
	if d.asked {
		return d, d.open()
	}
	return d, nil
}

func (d *recordDecoder) open() (err error) {
	if d.registry, err = d.session.conn.openRegistry(d.asked); err == nil {
		d.decoder = d.registry.NewDecoder()
	}
	return err
}

func (d *recordDecoder) close() {
	if d != nil && d.registry != nil {
		d.registry.Close()
	}
}

// decode returns a copy of the record with JSON, and the ids of the schemas that it has used.
func (d *recordDecoder) decode(r *kgo.Record) (_ *kgo.Record, used recordtext.Decoded, err error) {
	out := *r
	if d.keys {
		out.Key, used.Key, err = d.part(r, "key", schema.KeyHeader, r.Key)
	}
	if d.values && err == nil {
		out.Value, used.Value, err = d.part(r, "value", schema.ValueHeader, r.Value)
	}
	if err != nil && !d.asked && d.session.signals.Err() == nil {
		d.session.out.note("printing records as they are (--decode=false does so without this warning): %s", visible(err.Error()))
		d.keys, d.values = false, false
		return r, recordtext.Decoded{}, nil
	}
	return &out, used, printable(err)
}

// part decodes a key or value. If that is impossible, it returns data and no id: bytes of any other
// format may begin like an id.
func (d *recordDecoder) part(r *kgo.Record, name, headerName string, data []byte) (_ []byte, schemaID string, _ error) {
	var header []byte
	for _, h := range r.Headers {
		if h.Key == headerName {
			header = h.Value
		}
	}
	id, payload, ok := schema.Split(header, data)
	if !ok {
		return data, "", nil
	}
	if d.decoder == nil {
		if err := d.open(); err != nil {
			return nil, "", err
		}
	}
	message, flag := d.message, "--message"
	if name == "key" {
		message, flag = d.keyMessage, "--key-message"
	}
	text, err := d.decoder.Decode(d.session.signals, id, d.registry.Qualify(r.Topic+"-"+name), message, payload)
	invalid, ok := errors.AsType[schemas.DataError](err)
	if !ok {
		return text, id.String(), err
	}
	if d.notes++; d.notes <= maxDecodeNotes {
		note := fmt.Sprintf("%s/%d at offset %d: the %s is printed as it is: %s", r.Topic, r.Partition, r.Offset, name, err)
		if invalid.Ambiguous() {
			note += "; choose one with " + flag
		}
		if d.notes == maxDecodeNotes {
			note += "; further such records are not reported"
		}
		d.session.out.note("%s", visible(note))
	}
	return data, "", nil
}
