package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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
	// OldKey and OldPartition are those of the message that is being edited, or "".
	OldKey, OldPartition string
	// Unknown says why the cluster's schemas could not be read.
	Unknown string
	Preview *draftPreview
}

// KeyHasLines reports whether the key needs a field of several lines.
func (d draft) KeyHasLines() bool { return strings.Contains(d.Key, "\n") }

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
		Topic: v.form.Get("topic"), Partition: strings.TrimSpace(v.form.Get("partition")), Key: lines.Replace(v.form.Get("key")),
		OldKey: lines.Replace(v.form.Get("old-key")), OldPartition: v.form.Get("old-partition"),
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
	if r.Outcome != "" {
		return nil, problem(http.StatusConflict, "%s", withheld[r.Outcome])
	}
	if !editable(r) {
		return nil, problem(http.StatusConflict,
			"This message contains binary data that a form would alter. Its page can send it again unchanged.")
	}
	d := draft{
		Topic: topic, Key: string(r.Key), Value: string(r.Value), Tombstone: r.Value == nil,
		OldKey: string(r.Key), OldPartition: strconv.Itoa(int(r.Partition)),
	}
	for _, h := range r.Headers {
		d.Headers += h.Name + "=" + string(h.Value) + "\n"
	}
	v.form.Set("key-subject", "") // the text is the message's bytes, which no schema may encode again
	v.form.Set("value-subject", "")
	d.chooseSchemas(v)
	return d, nil
}

// editable reports whether the form can represent a message exactly.
func editable(r *records.Record) bool {
	text := func(b []byte) bool { return survivesForm(string(b)) }
	ok := text(r.Key) && text(r.Value) && (r.Key == nil || len(r.Key) > 0) && len(r.Value) < maxFormBytes/4
	for _, h := range r.Headers {
		ok = ok && h.Value != nil && text(h.Value) && h.Name != "" && text([]byte(h.Name)) && !strings.ContainsAny(h.Name, "=\n") &&
			!strings.Contains(string(h.Value), "\n")
	}
	return ok
}

// record returns the message, with its key and value encoded.
func (d draft) record() (r draftRecord, err error) {
	if d.Tombstone && d.Value != "" {
		return r, problem(http.StatusBadRequest, "A tombstone has no value. Clear the value, or uncheck “Tombstone”.")
	}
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
	for _, e := range []encoding{d.KeyEncoding, d.ValueEncoding} {
		if e.Subject != "" && e.err != nil { // also for a null, which no schema encodes
			return r, e.err
		}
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
	if d.Partition == "" && d.Key == d.OldKey { // its producer may choose partitions by another rule
		d.Partition = d.OldPartition
	}
	if err := d.checkDestination(v); err != nil {
		return "", err
	}
	line := command.Line{
		Command: []string{"produce"}, Args: []string{d.Topic},
		Flags: []string{"--input=json", "--output=json", "--partition=" + cmp.Or(d.Partition, "-1"),
			"--max-message-bytes=" + strconv.Itoa(2*max(maxFormBytes, len(input)))},
	}
	output, err := v.handler.commands.Run(v.ctx, command.Target{Client: v.cluster.Client, Timeout: web.RequestTimeout}, line, string(input))
	v.handler.gate.Changed(v.caller, "produce", d.Topic, err)
	return output, d.sendError(v, err)
}

// checkDestination refuses a topic that produce would create, and a partition that the topic lacks.
func (d draft) checkDestination(v *visit) error {
	listed, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &d.Topic}}}).RequestWith(v.ctx, v.cluster.Client)
	if err != nil {
		return err
	}
	for _, t := range listed.Topics {
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			return problem(http.StatusNotFound, "There is no topic %s.", d.Topic)
		}
		named := func(p kmsg.MetadataResponseTopicPartition) bool { return strconv.Itoa(int(p.Partition)) == d.Partition }
		if t.ErrorCode == 0 && d.Partition != "" && !slices.ContainsFunc(t.Partitions, named) {
			return problem(http.StatusUnprocessableEntity, "Enter a partition from 0 to %d, or none.", len(t.Partitions)-1)
		}
	}
	return nil
}

// sendError words an error of kserver produce for a page.
func (d draft) sendError(v *visit, err error) error {
	if lost, ok := errors.AsType[*command.Unconfirmed](err); ok {
		reason := "The cluster did not respond."
		if client.ExitCode(lost) == client.ExitFailed {
			reason = sentence(errorMessage(lost))
		}
		return v.unconfirmed(messageSearch{Topic: d.Topic}.with(),
			reason+" It is not known whether the message was stored. Look for it among the topic's messages before you send it again.")
	}
	switch {
	case errors.Is(err, kerr.MessageTooLarge): // the command's advice is a flag
		return problem(http.StatusRequestEntityTooLarge, "The message exceeds max.message.bytes of the topic %s.", d.Topic)
	case errors.Is(err, kerr.InvalidRecord), errors.Is(err, kerr.PolicyViolation):
		return problem(http.StatusUnprocessableEntity, "%s", sentence(errorMessage(err)))
	case unanswered(err):
		return &failure{status: http.StatusGatewayTimeout, message: "Nothing was sent. " + sentence(errorMessage(err)), cause: err}
	}
	return err
}

// sendMessage produces the message in the form and redirects to it, or only shows its preview.
func sendMessage(v *visit) error {
	v.form = v.PostForm // the URL may name the message that is being edited
	d := newDraft(v)
	v.Title, v.Tabs, v.section = "Send a message", topicTabs(d.Topic), "/topics"
	if d.Topic == "" {
		return problem(http.StatusBadRequest, "Choose a topic first.")
	}
	d.chooseSchemas(v)
	r, err := d.record()
	switch {
	case err != nil:
	case v.form.Has("preview"):
		if err = d.checkDestination(v); err == nil {
			d.Preview = &draftPreview{d.KeyEncoding.preview(r.Key), d.ValueEncoding.preview(r.Value)}
			return v.handler.render(v, http.StatusOK, "send", d)
		}
	default:
		var output string
		if output, err = d.produce(v, r); err == nil {
			return d.sent(v, output)
		}
	}
	d.Problem = errorMessage(err)
	return v.handler.render(v, formStatus(err, http.StatusUnprocessableEntity), "send", d)
}

// sendAgain sends a copy of a message. After a failure, it shows the message's page again.
func sendAgain(v *visit) error {
	v.section = "/topics"
	topic, r, err := findMessage(v)
	if err != nil {
		return err
	}
	failed := sendCopy(v, topic, r)
	if failed == nil {
		return nil
	}
	page, err := newMessagePage(v, topic, r)
	if err != nil {
		return err
	}
	page.Problem = errorMessage(failed)
	return v.handler.render(v, explain(failed).status, "message", page)
}

// copyTarget returns the topic that a message of topic is sent to again.
func (v *visit) copyTarget(topic string) string {
	if !v.form.Has("to") {
		return topic
	}
	return strings.TrimSpace(v.form.Get("to"))
}

// fingerprint tells a message from another that has taken its offset.
func fingerprint(r *records.Record) string {
	return fmt.Sprintf("%d-%x-%x", r.Time.UnixMilli(), crc32.ChecksumIEEE(r.Key), crc32.ChecksumIEEE(r.Value))
}

// sendCopy produces a copy of a message, with the current time. In its own topic, the copy keeps the partition.
func sendCopy(v *visit, topic string, r *records.Record) error {
	d, record := draft{Topic: v.copyTarget(topic)}, draftRecord{Key: r.Key, Value: r.Value}
	switch {
	case v.form.Has("shown") && v.form.Get("shown") != fingerprint(r): // the topic was created again, or the log was truncated
		return problem(http.StatusConflict, "Nothing was sent: this offset now has another message, which this page shows.")
	case r.Outcome != "":
		return problem(http.StatusConflict, "%s", withheld[r.Outcome])
	case d.Topic == "":
		return problem(http.StatusUnprocessableEntity, "Enter a topic.")
	}
	if d.Topic == topic {
		d.Partition = strconv.Itoa(int(r.Partition))
	}
	for _, h := range r.Headers {
		if !utf8.ValidString(h.Name) {
			return problem(http.StatusConflict, "The message cannot be copied exactly: the name of its header %.100q is not UTF-8.", h.Name)
		}
		record.Headers = append(record.Headers, draftHeader{h.Name, h.Value})
	}
	output, err := d.produce(v, record)
	if err != nil {
		return err
	}
	if d.Topic != topic { // the user may not be allowed to read the copy
		original := messageAddress("/message", topic, r.Partition, r.Offset)
		return v.done(original+"&to="+url.QueryEscape(d.Topic), "A copy was sent to "+d.Topic+".")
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
