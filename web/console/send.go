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

	"github.com/twmb/franz-go/pkg/kerr"

	"kserver/client"
	"kserver/client/command"
	"kserver/client/records"
	"kserver/client/records/payload"
	"kserver/web"
)

// draft is the content of the form for sending a message.
type draft struct {
	Topic, Partition, Key, Value, Headers string
	Tombstone                             bool // null value
	KeyEncoding, ValueEncoding            encoding
	Problem                               string
	// Unknown says why the cluster's schemas could not be read.
	Unknown string
	Preview *draftPreview
}

// draftPreview is what consumers would read.
type draftPreview struct{ Key, Value payload.Shown }

// draftRecord is the input of kserver produce. nil is null.
type draftRecord struct {
	Key     []byte        `json:"key_base64"`
	Value   []byte        `json:"value_base64"`
	Headers []draftHeader `json:"headers,omitempty"`
}

// draftHeader is a header for kserver produce.
type draftHeader struct {
	Key   string `json:"key"`
	Value []byte `json:"value_base64"`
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
		d := newDraft(v)
		d.chooseSchemas(v)
		return d, nil
	}
	topic, r, err := findMessage(v)
	if err != nil {
		return nil, err
	}
	if !editable(r) {
		return nil, problem(http.StatusConflict,
			"This message contains binary data that a form would alter. Its page can send it again unchanged.")
	}
	d := draft{
		Topic: topic, Partition: strconv.Itoa(int(r.Partition)), Key: string(r.Key), Value: string(r.Value), Tombstone: r.Value == nil,
	}
	for _, h := range r.Headers {
		d.Headers += h.Name + "=" + string(h.Value) + "\n"
	}
	d.chooseSchemas(v)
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

// record returns the message, with its key and value encoded.
func (d draft) record() (r draftRecord, err error) {
	for header := range strings.Lines(d.Headers) {
		if header = strings.TrimSuffix(header, "\n"); header == "" {
			continue
		}
		name, value, ok := strings.Cut(header, "=")
		if !ok || name == "" {
			return r, problem(http.StatusBadRequest, "The header %q is invalid. Write it as name=value.", header)
		}
		r.Headers = append(r.Headers, draftHeader{name, []byte(value)})
	}
	if d.Key != "" {
		r.Key, err = d.KeyEncoding.encode(d.Key, r.Headers)
	}
	if !d.Tombstone && err == nil {
		r.Value, err = d.ValueEncoding.encode(d.Value, r.Headers)
	}
	return r, err
}

// produce sends the message with kserver produce, and returns the command's output.
func (d draft) produce(v *visit, r draftRecord) (string, error) {
	input, err := json.Marshal(r)
	if err != nil {
		return "", err
	}
	line := command.Line{
		Command: []string{"produce"}, Args: []string{d.Topic},
		Flags: []string{"--input=json", "--output=json", "--partition=" + cmp.Or(d.Partition, "-1"),
			"--max-message-bytes=" + strconv.Itoa(2*max(maxFormBytes, len(input)))},
	}
	output, err := v.handler.commands.Run(v.ctx, command.Target{Client: v.cluster.Client, Timeout: web.RequestTimeout}, line, string(input))
	v.handler.gate.Changed(v.caller, "produce", d.Topic, err)
	return output, err
}

// sendMessage produces the message in the form and redirects to it, or only shows its preview.
func sendMessage(v *visit) error {
	d := newDraft(v)
	v.Title, v.Tabs, v.section = "Send a message", topicTabs(d.Topic), "/topics"
	if d.Topic == "" {
		return problem(http.StatusBadRequest, "Choose a topic first.")
	}
	d.chooseSchemas(v)
	r, err := d.record()
	if err == nil && v.form.Has("preview") {
		d.Preview = &draftPreview{d.KeyEncoding.preview(r.Key), d.ValueEncoding.preview(r.Value)}
		return v.handler.render(v, http.StatusOK, "send", d)
	}
	if err == nil {
		var output string
		if output, err = d.produce(v, r); err == nil {
			return d.sent(v, output)
		}
	}
	d.Problem = err.Error()
	if _, worded := errors.AsType[*client.Failure](err); !worded {
		d.Problem = explain(err).message
	}
	return v.handler.render(v, http.StatusUnprocessableEntity, "send", d)
}

// sendAgain produces a copy of a message, with the current time. In its own topic, the copy keeps the partition.
func sendAgain(v *visit) error {
	v.section = "/topics"
	topic, r, err := findMessage(v)
	if err != nil {
		return err
	}
	d, record := draft{Topic: cmp.Or(strings.TrimSpace(v.form.Get("to")), topic)}, draftRecord{Key: r.Key, Value: r.Value}
	if d.Topic == topic {
		d.Partition = strconv.Itoa(int(r.Partition))
	} else if listed, err := v.cluster.Admin.ListTopics(v.ctx, d.Topic); err != nil &&
		!errors.Is(err, kerr.TopicAuthorizationFailed) { // produce names the missing permission
		return err
	} else if errors.Is(listed[d.Topic].Err, kerr.UnknownTopicOrPartition) {
		return problem(http.StatusNotFound, "There is no topic %s.", d.Topic) // produce would create it
	}
	for _, h := range r.Headers {
		if !utf8.ValidString(h.Name) {
			return problem(http.StatusConflict, "The message cannot be copied exactly: the name of its header %.100q is not UTF-8.", h.Name)
		}
		record.Headers = append(record.Headers, draftHeader{h.Name, h.Value})
	}
	output, err := d.produce(v, record)
	if err != nil {
		return problem(explain(err).status, "%s", errorMessage(err))
	}
	if d.Topic != topic { // the user may not be allowed to read the copy
		return v.done(messageAddress("/message", topic, r.Partition, r.Offset), "A copy was sent to "+d.Topic+".")
	}
	return d.sent(v, output)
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
