package differential

import (
	"encoding/base64"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Values that differ between brokers or between runs are replaced with placeholders:
//
//	$t                 a value of one of the case's variables
//	<uuid N>           any other UUID, alone or in a text, in order of appearance in the case
//	<id N>             any other topic id
//	<pid N>            a producer id
//	<session N>        a fetch session's id
//	<epoch>            the epoch of finalized features
//	<now>              a time, or a number in a text, within a day of now in milliseconds
//	<past>             now minus the longest possible duration
//	<request>          Kafka's dump of a request in an error message
//	<host>, <port>     the address of any broker of the target cluster
//	<client>           the client's address
//	<cluster>          the cluster id
//	ThrottleMillis     is left out
//
// If a response has only a topic's id, the id is rendered as the topic's name. An id next to the
// matching name is left out.

// environment holds the run-specific values that are replaced in rendered responses.
type environment struct {
	host, cluster string
	port          int
	place         *place
	topicNames    map[[16]byte]string
}

// A token holds its original value until number replaces the value with a sequence number.
const tokenStart, tokenEnd = "\x01", "\x02"

var (
	token     = regexp.MustCompile("\x01([a-z]+)=([^\x02]*)\x02")
	uuidText  = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)
	clockText = regexp.MustCompile(`\b1[0-9]{12}\b`)
	beforeAll = regexp.MustCompile(`-92233[0-9]{14}`)
	// controllerText matches a message that names the active controller.
	controllerText = regexp.MustCompile(`(Local controller )\d+`)
	localAddr      = regexp.MustCompile(`/?127\.0\.0\.1(:[0-9]+)?`)
)

// counted returns a token that is later numbered among the distinct values of its kind.
func (e *environment) counted(kind, value string) string {
	return tokenStart + kind + "=" + value + tokenEnd
}

// id renders the id of a topic whose name is unknown.
func (e *environment) id(id [16]byte) string {
	if id == [16]byte{} {
		return "zero"
	}
	return e.counted("id", base64.RawURLEncoding.EncodeToString(id[:]))
}

func isNow(v int64) bool {
	d := v - time.Now().UnixMilli()
	return -86400_000 < d && d < 86400_000
}

// requestText matches the dump of a request in Kafka's authorization error messages.
var requestText = regexp.MustCompile(`Request Request\(.*\)`)

// normal replaces the run-specific parts of a text with placeholders.
func (r *renderer) normal(s string) string {
	for id, name := range r.env.topicNames {
		s = strings.ReplaceAll(s, base64.RawURLEncoding.EncodeToString(id[:]), r.env.counted("id", name))
	}
	s = r.names.hide(s)
	s = requestText.ReplaceAllString(s, "<request>")
	if r.env.cluster != "" {
		s = strings.ReplaceAll(s, r.env.cluster, "<cluster>")
	}
	if len(r.env.place.others) > 0 {
		s = controllerText.ReplaceAllString(s, "${1}"+strconv.Itoa(int(r.env.place.node)))
	}
	s = uuidText.ReplaceAllStringFunc(s, func(u string) string { return r.env.counted("uuid", u) })
	s = beforeAll.ReplaceAllString(s, "<past>")
	s = clockText.ReplaceAllStringFunc(s, func(n string) string {
		if v, err := strconv.ParseInt(n, 10, 64); err == nil && isNow(v) {
			return "<now>"
		}
		return n
	})
	for name, v := range r.names.number {
		if text := strconv.FormatInt(v, 10); len(text) >= 3 {
			s = regexp.MustCompile(`\b`+text+`\b`).ReplaceAllLiteralString(s, name)
		}
	}
	return localAddr.ReplaceAllStringFunc(s, func(a string) string {
		switch {
		case strings.HasPrefix(a, "/"):
			return "/<client>"
		case a == r.env.host:
			return "<host>"
		}
		for _, port := range append([]int{r.env.port}, r.env.place.ports...) {
			if a == r.env.host+":"+strconv.Itoa(port) {
				return "<host>:<port>"
			}
		}
		return a
	})
}

// blank removes the values from tokens, so that texts can be sorted.
func blank(s string) string { return token.ReplaceAllString(s, "<$1>") }

// numbering gives tokens their numbers, by first appearance within a run of a case.
type numbering map[string][]string

func (n numbering) numberAll(lines []string) {
	for i := range lines {
		lines[i] = n.number(lines[i])
	}
}

func (n numbering) number(s string) string {
	return token.ReplaceAllStringFunc(s, func(t string) string {
		m := token.FindStringSubmatch(t)
		kind, value := m[1], m[2]
		for i, seen := range n[kind] {
			if seen == value {
				return "<" + kind + " " + strconv.Itoa(i+1) + ">"
			}
		}
		n[kind] = append(n[kind], value)
		return "<" + kind + " " + strconv.Itoa(len(n[kind])) + ">"
	})
}
