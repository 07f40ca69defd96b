package controller

import (
	"testing"

	"kserver/cluster/metadata"
	"kserver/protocol/operations"
)

func TestForwardingExcludesBrokersWithoutIt(t *testing.T) {
	older, current := brokerRunning(1, "plain"), brokerRunning(2, "plain")
	current.Features = append(current.Features, metadata.DeclareForwarding())
	for _, test := range []struct {
		state    operations.LinkState
		forward  []string
		excludes bool
	}{
		{operations.LinkActive, nil, false},
		{operations.LinkActive, []string{".*"}, true},
		{operations.LinkPaused, []string{".*"}, true},
		{operations.LinkEnded, []string{".*"}, false},
	} {
		l := metadata.Link{Name: "prod", State: test.state, Settings: operations.LinkSettings{Forward: test.forward}}
		d := metadata.NewDelta(metadata.NewImage("cluster"))
		if err := d.ApplyAll([]metadata.Record{l.Record()}); err != nil {
			t.Fatal(err)
		}
		image := d.Image()
		if (missingFeatures(image, older) != nil) != test.excludes || missingFeatures(image, current) != nil {
			t.Errorf("%+v: the brokers lack %v and %v", test, missingFeatures(image, older), missingFeatures(image, current))
		}
	}
}
