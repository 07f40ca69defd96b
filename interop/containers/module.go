//go:build ignore

// This program starts the test image with Testcontainers for Go. install.sh builds it in a module of its own.
package main

import (
	"context"
	"log"
	"os/exec"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	container, err := kafka.Run(ctx, "kserver-test:1.2.3", kafka.WithClusterID("test-cluster"))
	if err != nil {
		log.Fatal(err)
	}
	brokers, err := container.Brokers(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if out, err := exec.Command("./round-trip.sh", brokers[0]).CombinedOutput(); err != nil {
		log.Fatalf("%v: %s", err, out)
	}
	if err := container.Terminate(ctx, testcontainers.StopTimeout(0)); err != nil {
		log.Fatal(err)
	}
}
