//go:build e2e

package console

import (
	"net/http"
	"testing"
)

func TestOverviewHasTheWarningsOfHealth(t *testing.T) {
	b, _ := openTwo(t)
	b.await("/health", "2 of 2")
	b.kserver("topic create t --partitions=1 --replicas=1")
	const warning = "a single replica, which is offline while its broker is down"
	b.await("/health", warning)
	shows(t, b.get(http.StatusOK, "/"), warning)
}
