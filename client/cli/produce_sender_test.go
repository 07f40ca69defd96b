package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOnlyARefusalMeansNotStored(t *testing.T) {
	s := &sender{read: 3, failed: func() {}}
	for i, err := range []error{kerr.InvalidRecord, context.Canceled, kerr.RequestTimedOut} {
		s.acknowledged(i+1, &kgo.Record{}, err)
	}
	if err := s.withProgress(s.err); !strings.Contains(err.Error(), "2 more got no response, and may be stored") {
		t.Error(err)
	}
}
