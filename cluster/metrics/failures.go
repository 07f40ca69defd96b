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
	"undecided_login": causeAuthentication, "removed_user": causeAuthentication, "revoked_certificate": causeAuthentication,
	"frame_length": causeTooLarge, "memory_short": causeMemory, "slow_frame": causeTimeout, "unread_answers": causeTimeout,
	"request_limit":     causeTooLarge,
	"malformed_request": causeRequest, "short_frame": causeRequest, "unserved_api": causeRequest, "handler_panic": causeServer,
}

// failures registers a low-cardinality counter of client failures by cause.
func (c *catalogue) failures(src *Sources) {
	failed := c.counter("request_failures_total", "Failures visible to clients (errors in responses, and connections that the broker closed or rejected), by cause: authentication (wrong or missing user, password or certificate), authorization (missing ACL), not_leader (the request went to the wrong broker, or a leader election is in progress; a few are normal), too_few_replicas (the ISR is smaller than min.insync.replicas), disk (the log directory failed or is full), quota (a quota rejected the request), timeout, too_large (a size limit such as max.message.bytes was exceeded), memory (queued.max.request.bytes is exhausted), unknown_topic, offset_out_of_range and invalid_request (a problem with the client's request), server (a broker error; see the broker log). For individual error codes, see kserver_request_errors_total.", "cause")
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
