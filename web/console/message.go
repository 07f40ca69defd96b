package console

import (
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"kserver/client/records"
	"kserver/client/records/payload"
	"kserver/client/recordtext"
)

// wholeText bounds the text of a value on the page of its message. The rest can be downloaded.
const wholeText = 1 << 20

// wholeMessage is a message with all that there is to know of it.
type wholeMessage struct {
	*records.Record
	Topic      string
	Key, Value payload.Shown
	Headers    []messageHeader
	// JSON is the message as kserver produce --input json takes it, "" if that is too long for a page.
	JSON string
}

type messageHeader struct {
	Name  string
	Value payload.Shown
}

func (m wholeMessage) Moment() string { return moment(m.Time) }

// Around shows the messages of the partition from this one on.
func (m wholeMessage) Around() string {
	return messageSearch{Topic: m.Topic, Partition: strconv.Itoa(int(m.Partition)), Order: "old", From: strconv.FormatInt(m.Offset, 10)}.with()
}

// Edit is where the message can be changed and sent, "" if a form cannot hold it.
func (m wholeMessage) Edit() string {
	if !editable(m.Record) {
		return ""
	}
	return messageAddress("/messages/send", m.Topic, m.Partition, m.Offset)
}

// Download is where the bytes of a part are.
func (m wholeMessage) Download(part string) string {
	return messageAddress("/message/"+part, m.Topic, m.Partition, m.Offset)
}

// Command sends the message again.
func (m wholeMessage) Command() string {
	return "kserver produce " + m.Topic + " --input json --file " + fileName(m.Topic, m.Partition, m.Offset, ".json")
}

// findMessage reads the message that the address names.
func findMessage(v *visit) (topic string, r *records.Record, err error) {
	topic = v.form.Get("topic")
	partition, err1 := strconv.ParseInt(v.form.Get("partition"), 10, 32)
	offset, err2 := strconv.ParseInt(v.form.Get("offset"), 10, 64)
	if topic == "" || err1 != nil || err2 != nil {
		return topic, nil, problem(http.StatusBadRequest, "The address has to name a message by topic, partition and offset.")
	}
	r, err = records.One(v.ctx, v.cluster.Client, topic, int32(partition), offset)
	if errors.Is(err, records.ErrNoRecord) {
		err = problem(http.StatusNotFound, "Partition %d of %s has no message with the offset %d. It may have been deleted by retention or compaction, or the offset belongs to the marker of a transaction.", partition, topic, offset)
	}
	return topic, r, err
}

func showMessage(v *visit) (any, error) {
	topic, r, err := findMessage(v)
	if err != nil {
		return nil, err
	}
	v.Title = fmt.Sprintf("Message %d of %s/%d", r.Offset, topic, r.Partition)
	v.Tabs = topicTabs(topic)
	m := wholeMessage{Record: r, Topic: topic}
	m.Key, m.Value = payload.Record(topic, payload.Input{Bytes: r.Key}, payload.Input{Bytes: r.Value}, v.cluster.schemas.For(v.ctx, v.cluster.Client))
	cut(&m.Key)
	cut(&m.Value)
	for _, h := range r.Headers {
		shown := payload.Show(payload.Input{Bytes: h.Value, Key: true}, nil)
		cut(&shown)
		m.Headers = append(m.Headers, messageHeader{h.Name, shown})
	}
	text, err := recordtext.AppendJSON(nil, r.Kafka(topic))
	if err != nil {
		return nil, err
	}
	if len(text) <= wholeText {
		m.JSON = string(text)
	}
	return m, nil
}

// cut bounds a text.
func cut(s *payload.Shown) {
	if len(s.Text) > wholeText {
		s.Text, s.Cut = strings.ToValidUTF8(s.Text[:wholeText], ""), true
	}
}

// downloadMessage sends a part of a message as a file.
func downloadMessage(part, ending string) view {
	return func(v *visit) (any, error) {
		topic, r, err := findMessage(v)
		if err != nil {
			return nil, err
		}
		var content []byte
		switch part {
		case "key":
			content = r.Key
		case "value":
			content = r.Value
		default:
			if content, err = recordtext.AppendJSON(nil, r.Kafka(topic)); err != nil {
				return nil, err
			}
		}
		h := v.w.Header()
		h.Set("Content-Type", "application/octet-stream") // never a page, whatever the bytes are
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": fileName(topic, r.Partition, r.Offset, ending)}))
		h.Set("Content-Length", strconv.Itoa(len(content)))
		if _, err := v.w.Write(content); err != nil {
			v.handler.logger.Debug("a browser left before its file was sent", "err", err)
		}
		return nil, nil
	}
}

// fileName names a part of a message. A topic's name has only letters, digits, dots, underscores and hyphens; a dot at the
// beginning would hide the file.
func fileName(topic string, partition int32, offset int64, ending string) string {
	safe := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r) {
			return r
		}
		return '_'
	}, topic)
	return fmt.Sprintf("%s-%d-%d%s", strings.TrimLeft(safe, ".-"), partition, offset, ending)
}
