package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// keyProduce is the API whose advertised range differs from the served one.
const keyProduce int16 = 0

// VersionRange is the range of versions of one API, both ends inclusive.
type VersionRange struct{ Key, Min, Max int16 }

// SupportedFeature is a feature that this broker supports (KIP-584), with an inclusive range of levels.
type SupportedFeature struct {
	Name     string
	Min, Max int16
}

// FinalizedFeature is the level of a feature that is enabled for the whole cluster.
type FinalizedFeature struct {
	Name  string
	Level int16
}

// Features holds the feature information of an ApiVersions response.
type Features struct {
	Supported []SupportedFeature
	Finalized []FinalizedFeature
	// FinalizedEpoch is the version of the finalized features, -1 if unknown.
	FinalizedEpoch int64
}

// ApiVersionsResponse builds the response to an ApiVersions request. ranges lists the served APIs
// and versions.
//
//   - If version is outside the served range of ApiVersions, the response has version 0,
//     UNSUPPORTED_VERSION and only the range of ApiVersions; the client then retries (KIP-511).
//   - Produce is advertised from version 0, although requests below version 3 are rejected.
//     Otherwise librdkafka does not compress (KAFKA-18659).
//   - Supported features with minimum level 0 are listed only from version 4 on, because the Java
//     client fails on them in version 3 (KAFKA-17011).
//   - Finalized features at level 0 are disabled and not listed.
//
// The features are tagged fields since version 3; kmsg omits them in earlier versions.
func ApiVersionsResponse(version int16, ranges []VersionRange, features Features) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	for _, r := range ranges {
		if r.Key == KeyApiVersions && (version < r.Min || version > r.Max) {
			resp.ErrorCode = int16(UnsupportedVersion)
			resp.ApiKeys = appendRange(nil, r)
			return resp
		}
	}
	resp.Version = version
	resp.ApiKeys = make([]kmsg.ApiVersionsResponseApiKey, 0, len(ranges))
	for _, r := range ranges {
		if r.Key == keyProduce {
			r.Min = 0
		}
		resp.ApiKeys = appendRange(resp.ApiKeys, r)
	}
	for _, f := range features.Supported {
		if version < 4 && f.Min == 0 {
			continue
		}
		s := kmsg.NewApiVersionsResponseSupportedFeature()
		s.Name, s.MinVersion, s.MaxVersion = f.Name, f.Min, f.Max
		resp.SupportedFeatures = append(resp.SupportedFeatures, s)
	}
	resp.FinalizedFeaturesEpoch = features.FinalizedEpoch
	for _, f := range features.Finalized {
		if f.Level == 0 {
			continue
		}
		l := kmsg.NewApiVersionsResponseFinalizedFeature()
		l.Name, l.MinVersionLevel, l.MaxVersionLevel = f.Name, f.Level, f.Level
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, l)
	}
	return resp
}

func appendRange(keys []kmsg.ApiVersionsResponseApiKey, r VersionRange) []kmsg.ApiVersionsResponseApiKey {
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey, k.MinVersion, k.MaxVersion = r.Key, r.Min, r.Max
	return append(keys, k)
}

// ApiVersionsError builds the response to a request that CheckApiVersions rejected. It has the
// error code and no APIs.
func ApiVersionsError(version int16, code ErrorCode) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = version
	resp.ErrorCode = int16(code)
	return resp
}

// CheckApiVersions validates an ApiVersions request.
//
// From version 3 on, the client sends its software name and version. Both must consist of letters,
// digits, '-' and '.', and start and end with a letter or digit; otherwise the result is
// InvalidRequest (KIP-511). From version 5 on, a client may send the cluster ID and node ID that it
// expects. Sending only one of them gives InvalidRequest, and a mismatch gives RebootstrapRequired
// (KIP-1242).
func CheckApiVersions(req *kmsg.ApiVersionsRequest, clusterID string, nodeID int32) ErrorCode {
	if req.Version >= 3 && !(validSoftware(req.ClientSoftwareName) && validSoftware(req.ClientSoftwareVersion)) {
		return InvalidRequest
	}
	if req.Version < 5 {
		return None
	}
	switch {
	case (req.ClusterID == nil) != (req.NodeID == -1):
		return InvalidRequest
	case req.ClusterID != nil && (*req.ClusterID != clusterID || req.NodeID != nodeID):
		return RebootstrapRequired
	}
	return None
}

// validSoftware matches [a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?.
func validSoftware(s string) bool {
	if s == "" || !isAlphanumeric(s[0]) || !isAlphanumeric(s[len(s)-1]) {
		return false
	}
	for i := range len(s) {
		if c := s[i]; !isAlphanumeric(c) && c != '-' && c != '.' {
			return false
		}
	}
	return true
}

func isAlphanumeric(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}
