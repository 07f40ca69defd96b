package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"kserver/client"
	"kserver/client/command"
	"kserver/client/records"
	"kserver/web"
)

// draft is the content of the form for sending a message.
type draft struct {
	Topic, Partition, Key, Value, Headers string
	Tombstone                             bool // null value
	Problem                               string
}

// draftHeader is a header for kserver produce.
type draftHeader struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

func newDraft(v *visit) draft {
	lines := strings.NewReplacer("\r\n", "\n") // browsers submit line breaks as CRLF
	return draft{
		Topic: v.form.Get("topic"), Partition: strings.TrimSpace(v.form.Get("partition")), Key: v.form.Get("key"),
		Value: lines.Replace(v.form.Get("value")), Headers: lines.Replace(v.form.Get("headers")), Tombstone: v.form.Get("tombstone") != "",
	}
}

// showSend shows the form. If the URL has an offset, the form is filled in with that message.
func showSend(v *visit) (any, error) {
	v.Title, v.Tabs = "Send a message", topicTabs(v.form.Get("topic"))
	if v.form.Get("offset") == "" {
		return newDraft(v), nil
	}
	topic, r, err := findMessage(v)
	if err != nil {
		return nil, err
	}
	if !editable(r) {
		return nil, problem(http.StatusConflict,
			"This message contains binary data that a form would alter. Download it as JSON and send it with kserver produce.")
	}
	d := draft{
		Topic: topic, Partition: strconv.Itoa(int(r.Partition)), Key: string(r.Key), Value: string(r.Value), Tombstone: r.Value == nil,
	}
	for _, h := range r.Headers {
		d.Headers += h.Name + "=" + string(h.Value) + "\n"
	}
	return d, nil
}

// editable reports whether the form can represent a message exactly.
func editable(r *records.Record) bool {
	text := func(b []byte) bool { return utf8.Valid(b) && !strings.ContainsAny(string(b), "\x00\r") }
	ok := text(r.Key) && text(r.Value) && (r.Key == nil || len(r.Key) > 0) && len(r.Value) < maxFormBytes/4
	for _, h := range r.Headers {
		ok = ok && h.Value != nil && text(h.Value) && h.Name != "" && !strings.ContainsAny(h.Name, "=\n") &&
			!strings.Contains(string(h.Value), "\n")
	}
	return ok
}

// line returns the command that sends the message, and the command's input.
func (d draft) line() (command.Line, string, error) {
	record := struct {
		Key     *string       `json:"key"`
		Value   *string       `json:"value"`
		Headers []draftHeader `json:"headers,omitempty"`
	}{}
	if d.Key != "" {
		record.Key = &d.Key
	}
	if !d.Tombstone {
		record.Value = &d.Value
	}
	for header := range strings.Lines(d.Headers) {
		if header = strings.TrimSuffix(header, "\n"); header == "" {
			continue
		}
		name, value, ok := strings.Cut(header, "=")
		if !ok || name == "" {
			return command.Line{}, "", problem(http.StatusBadRequest, "The header %q is invalid. Write it as name=value.", header)
		}
		record.Headers = append(record.Headers, draftHeader{name, value})
	}
	input, err := json.Marshal(record)
	return command.Line{
		Command: []string{"produce"}, Args: []string{d.Topic},
		Flags: []string{"--input=json", "--output=json", "--partition=" + cmp.Or(d.Partition, "-1"),
			"--max-message-bytes=" + strconv.Itoa(2*maxFormBytes)},
	}, string(input), err
}

// sendMessage produces the message in the form and redirects to it.
func sendMessage(v *visit) error {
	d := newDraft(v)
	v.Title, v.Tabs, v.section = "Send a message", topicTabs(d.Topic), "/topics"
	if d.Topic == "" {
		return problem(http.StatusBadRequest, "Choose a topic first.")
	}
	line, input, err := d.line()
	if err == nil {
		var output string
		target := command.Target{Client: v.cluster.Client, Timeout: web.RequestTimeout}
		output, err = v.handler.commands.Run(v.ctx, target, line, input)
		v.handler.gate.Changed(v.caller, "produce", d.Topic, err)
		if err == nil {
			return d.sent(v, output)
		}
	}
	d.Problem = err.Error()
	if _, worded := errors.AsType[*client.Failure](err); !worded && line.Command != nil {
		d.Problem = explain(err).message
	}
	return v.handler.render(v, http.StatusUnprocessableEntity, "send", d)
}

// sent redirects to the produced message. output is the JSON output of kserver produce.
func (d draft) sent(v *visit, output string) error {
	var at struct {
		Partition int32 `json:"partition"`
		Offset    int64 `json:"offset"`
	}
	if err := json.Unmarshal([]byte(output), &at); err != nil {
		return fmt.Errorf("the message was sent, but its offset is unknown: %w", err)
	}
	return v.done(messageAddress("/message", d.Topic, at.Partition, at.Offset),
		fmt.Sprintf("Sent to partition %d. Its offset is %d.", at.Partition, at.Offset))
}
