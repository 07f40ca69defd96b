package registry

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"sync"
	"testing"

	"kserver/interop/tools"
)

const idHeader = "__value_schema_id"

// job asks a client to deserialize Value or, if there is none, to register Schema and serialize Order. Each job
// gets a new registry client, so nothing comes from a cache.
type job struct {
	URL   string `json:"url"`
	Login string `json:"login"` // USER:PASSWORD, or empty
	Topic string `json:"topic"`

	Type      string    `json:"type"`
	Schema    string    `json:"schema"`
	Reference reference `json:"reference"`
	// Descriptors is the FileDescriptorSet of a Protobuf schema, in place of generated code.
	Descriptors []byte `json:"descriptors"`
	// InHeader puts the schema's GUID into a header, instead of its id into the value.
	InHeader bool `json:"inHeader"`

	result
}

// reference is the schema of a customer, to which that of an order refers.
type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Schema  string `json:"schema"`
}

type result struct {
	Order  order  `json:"order"`
	Value  []byte `json:"value"`
	Header []byte `json:"header"`
}

type order struct {
	ID       any `json:"id" avro:"id"`
	Customer struct {
		Name string `json:"name" avro:"name"`
	} `json:"customer" avro:"customer"`
	Note string `json:"note,omitempty" avro:"note"`
}

// client runs jobs. It is safe for concurrent use.
type client struct {
	name string
	run  func(job) (result, error)
}

func allClients(t *testing.T) []client {
	python, pythonErr := tools.Python("confluent_serializers.py")
	node, nodeErr := tools.Node("confluent_serializers.js")
	if err := errors.Join(pythonErr, nodeErr); err != nil {
		t.Fatal(err)
	}
	return []client{{"Python", startProgram(t, python)}, {"JavaScript", startProgram(t, node)}, {"Go", confluentGo}, {"franz-go", franzGo}}
}

// startProgram starts a program that reads a job from each line of its input, and prints a result or an error.
func startProgram(t *testing.T, argv []string) func(job) (result, error) {
	cmd := exec.CommandContext(testContext(t), argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	jobs, results := json.NewEncoder(must(cmd.StdinPipe())), json.NewDecoder(must(cmd.StdoutPipe()))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	var mu sync.Mutex
	return func(j job) (result, error) {
		mu.Lock()
		defer mu.Unlock()
		var answer struct {
			result
			Error string
		}
		if err := jobs.Encode(j); err != nil {
			return result{}, err
		}
		if err := results.Decode(&answer); err != nil || answer.Error == "" {
			return answer.result, err
		}
		return result{}, errors.New(answer.Error)
	}
}
