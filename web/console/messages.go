package console

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"kserver/client/records"
	"kserver/client/records/payload"
)

const (
	// listedLine limits the bytes shown of a collapsed value in a list, and listedText those of an
	// expanded value.
	listedLine = 300
	listedText = 8 << 10
	// listedHeaders limits the headers shown of a message in a list.
	listedHeaders = 12
)

// messageLimits are the choices for the number of messages in a list. The first is the default.
var messageLimits = []string{"50", "200", "1000"}

// messageSearch holds the search form and its results.
type messageSearch struct {
	Topic string
	// The fields of the form as they were sent.
	Order, From, Partition, Key, Text, Filter, Limit string
	Committed                                        bool

	records.Result
	Rows []messageRow
	// Problem says what is wrong with the form.
	Problem string
	// More, Other and Live are URLs. More continues the search, and is "" if nothing is left. Other
	// searches from the same starting point in the opposite direction. Live fetches the messages after
	// the newest message, and is "" if the list does not include the newest message.
	More, Other, Live string
}

// Limits returns the choices for the limit field.
func (s messageSearch) Limits() []string { return messageLimits }

// selects reports whether the search is for some messages only.
func (s messageSearch) selects() bool { return s.Key != "" || s.Text != "" || s.Filter != "" }

// Refined reports whether the user has set a field that the form hides at first.
func (s messageSearch) Refined() bool {
	return s.From+s.Partition+s.Key+s.Filter != "" || s.Committed || s.Limit != messageLimits[0]
}

// Summary describes what the search found and how far it got.
func (s messageSearch) Summary() string {
	if s.Searched == 0 {
		return "No messages found."
	}
	end := map[bool]string{true: "there are no newer ones yet", false: "there are no older ones"}[s.OldestFirst()]
	if !s.selects() {
		if s.Whole {
			return english.Plural(int(s.Searched), "message", "") + "; " + end + "."
		}
		return english.Plural(int(s.Searched), "message", "") + "."
	}
	searched := english.Plural(int(s.Searched), "message", "")
	found := fmt.Sprintf("%s found in %s (%s)", humanize.Comma(int64(len(s.Rows))), searched, byteSize(s.Bytes))
	if s.Whole {
		return found + "; " + end + "."
	}
	found += ", searched until " + moment(s.Until)
	if !s.UsualUntil.IsZero() {
		found += ". Only the key's usual partition was searched further, until " + moment(s.UsualUntil) +
			"; another may have the key in between"
	}
	return found + "."
}

// Unavailable describes the partitions that cannot be searched at the moment, or returns "".
func (s messageSearch) Unavailable() string {
	if len(s.Leaderless) == 0 {
		return ""
	}
	return fmt.Sprintf("%s without a leader could not be read; the first is partition %d.",
		english.Plural(len(s.Leaderless), "partition", ""), s.Leaderless[0])
}

// Warning describes what the search has left out for good, or returns "".
func (s messageSearch) Warning() string {
	var out []string
	if s.Recreated {
		out = append(out, "The topic was deleted and created again, so the list has started over.")
	}
	if s.Skipped > 0 {
		out = append(out, fmt.Sprintf("%s skipped: corrupt, or too large once decompressed.",
			english.Plural(s.Skipped, "batch", "batches")))
	}
	if s.Undecoded != "" {
		out = append(out, "At least one message was searched as raw bytes. "+s.Undecoded)
	}
	return strings.Join(out, " ")
}

// MoreName returns the label of the link to More.
func (s messageSearch) MoreName() string {
	switch {
	case s.Whole:
		return "Look for newer messages"
	case s.selects():
		return "Continue searching"
	case s.OldestFirst():
		return "Next messages"
	}
	return "Older messages"
}

// OldestFirst reports whether the list is in ascending order.
func (s messageSearch) OldestFirst() bool { return s.Order == "old" }

// messageRow is a message in a list.
type messageRow struct {
	records.Record
	Topic      string
	Key, Value shownText
}

// Address returns the URL of the message's page.
func (r messageRow) Address() string {
	return messageAddress("/message", r.Topic, r.Partition, r.Offset)
}

// listedHeader is a header in a list, with its name and value shortened to a line.
type listedHeader struct {
	Name  string
	Value shownText
}

// FirstHeaders returns the headers that the list shows.
func (r messageRow) FirstHeaders() (list []listedHeader) {
	for _, h := range r.Headers[:min(len(r.Headers), listedHeaders)] {
		name, _ := oneLine(h.Name)
		list = append(list, listedHeader{name, newShownText(payload.Header(h.Value))})
	}
	return list
}

func messageAddress(path, topic string, partition int32, offset int64) string {
	query := url.Values{"topic": {topic}, "partition": {strconv.Itoa(int(partition))}, "offset": {strconv.FormatInt(offset, 10)}}
	return path + "?" + query.Encode()
}

// shownText is a key or value in a list.
type shownText struct {
	payload.Shown
	// Line is a one-line preview. Folds is true if Text has more.
	Line  string
	Folds bool
}

// newShownText truncates a text for a list.
func newShownText(s payload.Shown) shownText {
	out := shownText{Shown: s}
	out.Line, out.Folds = oneLine(s.Text)
	out.Truncate(listedText)
	out.Folds = out.Folds || s.Cut || s.Problem != ""
	return out
}

// oneLine returns a one-line preview of text. more is true if the preview is incomplete.
func oneLine(text string) (line string, more bool) {
	var out strings.Builder
	indented := false
	for _, r := range text {
		switch {
		case out.Len() >= listedLine:
			return out.String() + "…", true
		case r == '\n':
			indented, more = true, true
			out.WriteByte(' ')
		case indented && r == ' ':
		default:
			indented = false
			out.WriteRune(r)
		}
	}
	return out.String(), more
}

func showMessages(v *visit) (any, error) {
	s := messageSearch{
		Topic: v.form.Get("topic"), Order: v.form.Get("order"), From: v.form.Get("from"),
		Partition: strings.TrimSpace(v.form.Get("partition")), Filter: strings.TrimSpace(v.form.Get("filter")),
		Key: v.form.Get("key"), Text: v.form.Get("text"), Limit: v.form.Get("limit"), Committed: v.form.Get("committed") != "",
	}
	if !slices.Contains(messageLimits, s.Limit) {
		s.Limit = messageLimits[0]
	}
	v.Title, v.Tabs = "Messages of "+s.Topic, topicTabs(s.Topic)
	q, err := s.query(v.form.Get("at"))
	q.Schemas = v.messageSchemas()
	if err == nil {
		s.Result, err = records.Search(v.ctx, v.cluster.Client, q)
	}
	if err != nil {
		wrong, ok := errors.AsType[*records.QueryError](err)
		switch {
		case !ok:
			return nil, readError(s.Topic, err)
		case v.Header.Get(liveHeader) != "": // a topic that was created again may lack the partition
			return nil, problem(http.StatusBadRequest, "%s", sentence(wrong.Error()))
		}
		s.Problem = wrong.Error() // show the form again, so that the user can correct it
		return s, nil
	}
	if len(s.Leaderless) > 0 {
		v.probe = messageSearch{Topic: s.Topic, Partition: s.Partition}.with()
	}
	for _, r := range s.Records {
		key, value := r.Show(s.Topic, q.Schemas)
		s.Rows = append(s.Rows, messageRow{Record: r, Topic: s.Topic, Key: newShownText(key), Value: newShownText(value)})
	}
	other := "old"
	if s.OldestFirst() {
		other = "new"
	}
	s.Other = s.with("order", other, "at", s.Begin)
	if !s.Whole || s.OldestFirst() { // newer records may come at any time
		s.More = s.with("at", s.Next)
	}
	if most := messageLimits[len(messageLimits)-1]; s.OldestFirst() && s.Whole {
		s.Live = s.with("at", s.Next, "limit", most)
	} else if !s.OldestFirst() && (s.Recreated || q.From+q.At == "") {
		s.Live = s.with("order", "old", "at", s.Begin, "limit", most)
	}
	return s, nil
}

// query converts the form to a search query. at is the position at which an earlier page ended.
func (s messageSearch) query(at string) (records.Query, error) {
	limit, err := strconv.Atoi(s.Limit)
	q := records.Query{
		Topic: s.Topic, From: s.From, At: at, Back: !s.OldestFirst(), Committed: s.Committed, Limit: limit,
		Key: s.Key, Text: s.Text, Filter: s.Filter,
	}
	if err != nil {
		return q, err
	}
	if s.Topic == "" {
		return q, problem(http.StatusBadRequest, "Choose a topic first.")
	}
	for number := range strings.FieldsFuncSeq(s.Partition, func(r rune) bool { return r == ',' || r == ' ' }) {
		n, err := strconv.ParseInt(number, 10, 32)
		if err != nil || n < 0 {
			return q, &records.QueryError{Reason: fmt.Sprintf("%q is not a partition number; enter one, several such as 0,3, "+
				"or nothing for all", number)}
		}
		q.Partitions = append(q.Partitions, int32(n))
	}
	return q, nil
}

// with returns the URL of this search with the given query parameters replaced; "" removes a
// parameter.
func (s messageSearch) with(pairs ...string) string {
	query := url.Values{}
	committed := ""
	if s.Committed {
		committed = "1"
	}
	fields := []string{"topic", s.Topic, "order", s.Order, "from", s.From, "partition", s.Partition, "key", s.Key, "text", s.Text, "limit",
		s.Limit, "filter", s.Filter, "committed", committed}
	for fields = append(fields, pairs...); len(fields) > 0; fields = fields[2:] {
		query.Set(fields[0], fields[1])
		if fields[1] == "" {
			query.Del(fields[0])
		}
	}
	return "/messages?" + query.Encode()
}

// Moment returns the message's timestamp, with milliseconds.
func (r messageRow) Moment() string { return moment(r.Time) }

func moment(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000 UTC") }
