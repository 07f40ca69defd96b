package metrics

import "kserver/protocol"

// The causes of client failures. An error code has at most one cause. Codes that are part of normal
// operation, such as a rebalance, have none.
const (
	causeAuthentication = "authentication"
	causeAuthorization  = "authorization"
	causeNotLeader      = "not_leader"
	causeReplicas       = "too_few_replicas"
	causeDisk           = "disk"
	causeQuota          = "quota"
	causeTimeout        = "timeout"
	causeTooLarge       = "too_large"
	causeMemory         = "memory"
	causeUnknownTopic   = "unknown_topic"
	causeOffset         = "offset_out_of_range"
	causeRequest        = "invalid_request"
	causeServer         = "server"
)

var causes = []string{
	causeAuthentication, causeAuthorization, causeNotLeader, causeReplicas, causeDisk, causeQuota, causeTimeout, causeTooLarge, causeMemory,
	causeUnknownTopic, causeOffset, causeRequest, causeServer,
}

var causeOfCode = map[protocol.ErrorCode]string{
	protocol.SASLAuthenticationFailed:           causeAuthentication,
	protocol.UnsupportedSASLMechanism:           causeAuthentication,
	protocol.IllegalSASLState:                   causeAuthentication,
	protocol.DelegationTokenExpired:             causeAuthentication,
	protocol.DelegationTokenNotFound:            causeAuthentication,
	protocol.TopicAuthorizationFailed:           causeAuthorization,
	protocol.GroupAuthorizationFailed:           causeAuthorization,
	protocol.ClusterAuthorizationFailed:         causeAuthorization,
	protocol.TransactionalIDAuthorizationFailed: causeAuthorization,
	protocol.DelegationTokenAuthorizationFailed: causeAuthorization,
	protocol.NotLeaderOrFollower:                causeNotLeader,
	protocol.LeaderNotAvailable:                 causeNotLeader,
	protocol.FencedLeaderEpoch:                  causeNotLeader,
	protocol.UnknownLeaderEpoch:                 causeNotLeader,
	protocol.OffsetNotAvailable:                 causeNotLeader,
	protocol.NotCoordinator:                     causeNotLeader,
	protocol.CoordinatorNotAvailable:            causeNotLeader,
	protocol.CoordinatorLoadInProgress:          causeNotLeader,
	protocol.NotController:                      causeNotLeader,
	protocol.BrokerNotAvailable:                 causeNotLeader,
	protocol.NotEnoughReplicas:                  causeReplicas,
	protocol.NotEnoughReplicasAfterAppend:       causeReplicas,
	protocol.KafkaStorageError:                  causeDisk,
	protocol.LogDirNotFound:                     causeDisk,
	protocol.ThrottlingQuotaExceeded:            causeQuota,
	protocol.RequestTimedOut:                    causeTimeout,
	protocol.MessageTooLarge:                    causeTooLarge,
	protocol.RecordListTooLarge:                 causeTooLarge,
	protocol.OffsetMetadataTooLarge:             causeTooLarge,
	protocol.TelemetryTooLarge:                  causeTooLarge,
	protocol.UnknownTopicOrPartition:            causeUnknownTopic,
	protocol.UnknownTopicID:                     causeUnknownTopic,
	protocol.OffsetOutOfRange:                   causeOffset,
	protocol.CorruptMessage:                     causeRequest,
	protocol.InvalidRecord:                      causeRequest,
	protocol.InvalidRequest:                     causeRequest,
	protocol.InvalidTimestamp:                   causeRequest,
	protocol.InvalidTopicException:              causeRequest,
	protocol.InvalidRequiredAcks:                causeRequest,
	protocol.UnsupportedVersion:                 causeRequest,
	protocol.UnsupportedCompressionType:         causeRequest,
	protocol.UnsupportedForMessageFormat:        causeRequest,
	protocol.UnknownServerError:                 causeServer,
}

// causeOfClose maps the reasons for closing a connection to causes. A refused login is counted
// through the error code of its response instead, and closing an idle connection is not a failure.
var causeOfClose = map[string]string{
	"no_login": causeAuthentication, "expired_session": causeAuthentication, "unknown_certificate": causeAuthentication,
	"frame_length": causeTooLarge, "memory_short": causeMemory, "slow_frame": causeTimeout, "unread_answers": causeTimeout,
	"malformed_request": causeRequest, "short_frame": causeRequest, "unserved_api": causeRequest, "handler_panic": causeServer,
}

// failures registers a low-cardinality counter of client failures by cause.
func (c *catalogue) failures(src *Sources) {
	failed := c.counter("request_failures_total", "Failures that clients notice, by cause: errors in answers, and connections that the broker closed or refused. authentication: wrong or missing user, password or certificate. authorization: an ACL is missing. not_leader: the client asked the wrong broker, or a new leader is being found; a few are normal. too_few_replicas: fewer in sync than min.insync.replicas. disk: the log directory failed or is full. quota: a quota refused the request. timeout: it took too long. too_large: larger than a limit such as max.message.bytes. memory: queued.max.request.bytes is used up. unknown_topic, offset_out_of_range, invalid_request: what the client asks for. server: a fault of the broker, which its log explains. kserver_request_errors_total has the single errors.", "cause")
	c.section(func(s *sink) {
		counts := make(map[string]int64, len(causes))
		for e, n := range src.Requests.Errors() {
			counts[causeOfCode[e.Code]] += n
		}
		for reason, n := range src.Closed() {
			counts[causeOfClose[reason]] += n
		}
		for _, n := range src.HandshakeFailures() {
			counts[causeAuthentication] += n
		}
		for _, cause := range causes {
			s.count(failed, counts[cause], cause)
		}
	})
}
