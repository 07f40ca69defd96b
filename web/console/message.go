package console

import (
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"kserver/client"
	"kserver/client/records"
	"kserver/client/records/payload"
	"kserver/client/recordtext"
)

// maxPageText limits the bytes of a value shown on a message's page. The full value can be downloaded.
const maxPageText = 1 << 20

// messagePage is the data of message.html.
type messagePage struct {
	*records.Record
	Topic      string
	Key, Value payload.Shown
	Headers    []messageHeader
	// JSON is the message in the format of kserver produce --input json, or "" if it is too long to
	// show.
	JSON string
	// To is the topic in the form that sends the message again, and Problem is why that has failed.
	To, Problem string
}

type messageHeader struct {
	Name  string
	Value payload.Shown
}

func (m messagePage) Moment() string { return moment(m.Time) }

// Fingerprint goes with the form that sends the message again.
func (m messagePage) Fingerprint() string { return fingerprint(m.Record) }

// Withheld says why the message cannot be sent again, or returns "".
func (m messagePage) Withheld() string { return withheld[m.Outcome] }

// withheld explains the outcomes. A copy of such a message would reach consumers that must not see it.
var withheld = map[records.Outcome]string{
	records.Aborted: "The transaction of this message was aborted. Consumers with read_committed never see it, so it cannot be sent again.",
	records.Pending: "The transaction of this message, or an earlier one, is still open. Until that ends, consumers with read_committed " +
		"do not see the message, and it cannot be sent again.",
	records.Unknown: "It is not known whether the transaction of this message was committed, so it cannot be sent again now.",
}

// Around returns the URL that lists the partition's messages, starting with this message.
func (m messagePage) Around() string {
	return messageSearch{
		Topic: m.Topic, Partition: strconv.Itoa(int(m.Partition)), Order: "old", From: strconv.FormatInt(m.Offset, 10),
	}.with()
}

// Edit returns the URL of the form to edit and resend the message, or "" if it is not editable.
func (m messagePage) Edit() string {
	if !editable(m.Record) {
		return ""
	}
	return messageAddress("/messages/send", m.Topic, m.Partition, m.Offset)
}

// Address returns the URL of the page.
func (m messagePage) Address() string {
	return messageAddress("/message", m.Topic, m.Partition, m.Offset)
}

// Download returns the URL that downloads a part of the message.
func (m messagePage) Download(part string) string {
	return messageAddress("/message/"+part, m.Topic, m.Partition, m.Offset)
}

// Command returns the command line that resends the downloaded message.
func (m messagePage) Command() string {
	return "kserver produce " + m.Topic + " --input json --file " + fileName(m.Topic, m.Partition, m.Offset, ".json")
}

// findMessage fetches the message that the URL identifies.
func findMessage(v *visit) (topic string, r *records.Record, err error) {
	topic = v.form.Get("topic")
	partition, err1 := strconv.ParseInt(v.form.Get("partition"), 10, 32)
	offset, err2 := strconv.ParseInt(client.PlainNumber(v.form.Get("offset")), 10, 64)
	if topic == "" || err1 != nil || err2 != nil {
		return topic, nil, problem(http.StatusBadRequest, "The URL must identify a message by topic, partition and offset.")
	}
	r, err = records.One(v.ctx, v.cluster.Client, topic, int32(partition), offset)
	if errors.Is(err, records.ErrNoRecord) {
		err = problem(http.StatusNotFound,
			"Partition %d of %s has no message at offset %d. It may have been deleted by retention or compaction, "+
				"or the offset may belong to a transaction marker.", partition, topic, offset)
	}
	return topic, r, readError(topic, err)
}

// messageSchemas returns the schemas that the user may decode messages with: those in the registry's
// topic, and those of the subjects that the user may see in this broker's registry.
func (v *visit) messageSchemas() payload.Schemas {
	return records.FromRegistry(v.catalog, v.maySee, v.cluster.schemas.For(v.ctx, v.cluster.Client))
}

func showMessage(v *visit) (any, error) {
	topic, r, err := findMessage(v)
	if err != nil {
		return nil, err
	}
	return newMessagePage(v, topic, r)
}

func newMessagePage(v *visit, topic string, r *records.Record) (messagePage, error) {
	v.Title = fmt.Sprintf("Message %d of %s/%d", r.Offset, topic, r.Partition)
	v.Tabs = topicTabs(topic)
	m := messagePage{Record: r, Topic: topic, To: v.copyTarget(topic)}
	m.Key, m.Value = r.Show(topic, v.messageSchemas())
	m.Key.Truncate(maxPageText)
	m.Value.Truncate(maxPageText)
	for _, h := range r.Headers {
		shown := payload.Header(h.Value)
		shown.Truncate(maxPageText)
		m.Headers = append(m.Headers, messageHeader{h.Name, shown})
	}
	text, err := recordtext.AppendJSON(nil, r.Kafka(topic))
	if err != nil {
		return m, err
	}
	if len(text) <= maxPageText {
		m.JSON = string(text)
	}
	return m, nil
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
		h.Set("Content-Type", "application/octet-stream") // never rendered as a page, whatever the content
		h.Set("Content-Disposition",
			mime.FormatMediaType("attachment", map[string]string{"filename": fileName(topic, r.Partition, r.Offset, ending)}))
		h.Set("Content-Length", strconv.Itoa(len(content)))
		if _, err := v.w.Write(content); err != nil {
			v.handler.logger.Debug("console cannot send a download", "err", err)
		}
		return nil, nil
	}
}

// fileName returns the file name for a download. It keeps only the characters allowed in topic names,
// and drops leading dots, which would hide the file.
func fileName(topic string, partition int32, offset int64, ending string) string {
	safe := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r) {
			return r
		}
		return '_'
	}, topic)
	return fmt.Sprintf("%s-%d-%d%s", strings.TrimLeft(safe, ".-"), partition, offset, ending)
}
