package controller

import (
	"encoding/json"
	"testing"

	"kserver/cluster/metadata"
	"kserver/protocol"
	"kserver/protocol/operations"
)

// A broker of 0.9.0 neither forwards nor carries commits unless the response to its trial repeats both.
func TestLinkChangeIsRepeated(t *testing.T) {
	link := metadata.Link{Name: "prod", ID: metadata.UUID{1, 2, 3}, Settings: operations.LinkSettings{Forward: []string{".*"}}}
	arguments, _ := json.Marshal(metadata.LinkChange{Link: link, Write: true, Commits: true, ValidateOnly: true})
	resp := newStage(t, 1).serve(&protocol.LinkNodesRequest{Arguments: arguments}).(*protocol.LinkNodesResponse)
	var changed struct{ Forwards, Commits bool }
	if err := json.Unmarshal(resp.Result, &changed); err != nil || !changed.Forwards || !changed.Commits {
		t.Errorf("%+v: %v", resp, err)
	}
}
