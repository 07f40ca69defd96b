package controller

import (
	"kserver/cluster/configs"
	"kserver/cluster/metadata"
	"kserver/protocol"
)

// ErrBatchValidationLevel refuses header-only validation below kserver.version 1. A controller of an
// earlier release would refuse every change to a topic that has the key, and its brokers stop
// compacting a log at a malformed batch.
var ErrBatchValidationLevel = protocol.Errorf(protocol.InvalidConfig,
	"%s needs %s=1. When all nodes run this release, run: kserver cluster features kserver.version=1",
	configs.BatchValidation, metadata.KServerFeature)

// CheckBatchValidation returns ErrBatchValidationLevel if a topic may not have these overrides yet.
func CheckBatchValidation(image *metadata.MetadataImage, overrides map[string]string) *protocol.Error {
	if _, set := overrides[configs.BatchValidation]; set && image.KServerVersion() < 1 {
		return ErrBatchValidationLevel
	}
	return nil
}

// topicWithBatchValidation returns the first topic that sets configs.BatchValidation.
func topicWithBatchValidation(image *metadata.MetadataImage) (name string, ok bool) {
	for t := range image.Topics() {
		if _, set := t.Configs[configs.BatchValidation]; set {
			return t.Name, true
		}
	}
	return "", false
}
