package metrics

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kserver/protocol"
)

// requests registers the metrics of request latency, response errors, purgatory and fetch sessions.
func (c *catalogue) requests(src *Sources) {
	duration := c.timing("request_duration_seconds",
		"Request latency: time from the arrival of a request, or from the end of the client's throttle time, until the response is ready. Includes the time that the request waits. Kafka: TotalTimeMs minus ThrottleTimeMs and ResponseSendTimeMs.", "api")
	errors := c.counter("request_errors_total",
		"Error codes in responses. One response can contain several, for example one per partition. Kafka: ErrorsPerSec.", "api", "error")
	expired := c.counter("request_fetches_expired_total",
		"Fetches of consumers for records that retention or DeleteRecords had deleted. Such a consumer skips records, or stops.")
	cut := c.counter("request_fetches_cut_total",
		"Fetches that left partitions to the next fetch because the log segments had used up their share of the open files.")
	waiting := c.gauge("request_purgatory_size",
		"Requests waiting in purgatory: Produce requests for acknowledgement, Fetch requests for fetch.min.bytes. Kafka: PurgatorySize.", "api")
	sessions := c.gauge("request_fetch_sessions", "Open incremental fetch sessions of consumers and followers. Kafka: NumIncrementalFetchSessions.")
	c.section(func(s *sink) {
		for key, times := range src.Requests.Times() {
			s.timing(duration, times, protocol.APIName(key))
		}
		for e, n := range src.Requests.Errors() {
			s.count(errors, n, protocol.APIName(e.Key), e.Code.String())
		}
		s.count(waiting, src.Requests.WaitingProduces.Load(), protocol.APIName(int16(kmsg.Produce)))
		s.count(waiting, src.Requests.WaitingFetches.Load(), protocol.APIName(int16(kmsg.Fetch)))
		s.count(expired, src.Requests.FetchesExpired.Load())
		s.count(cut, src.Requests.FetchesCut.Load())
		s.count(sessions, int64(src.Sessions.Len()))
	})
}

func itoa(n int32) string { return strconv.Itoa(int(n)) }
