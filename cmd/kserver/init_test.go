//go:build e2e && !race

// The race detector changes what is allocated: it makes pools drop their items.

package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"kserver/internal/testkit/slowtest"
)

// costlyInits are the packages that may allocate more than the usual limit before main, in KiB.
var costlyInits = map[string]int{
	"kserver/cluster/configs":                        320,  // the tables of keys, which every node needs
	"kserver/cluster/coordinator/group":              40,   // the layouts of stored records
	"github.com/santhosh-tekuri/jsonschema/v6":       2200, // compiles the meta-schemas of five drafts
	"github.com/minio/minio-go/v7/pkg/s3utils":       400,
	"google.golang.org/protobuf/reflect/protodesc":   250,
	"github.com/prometheus/procfs":                   150,
	"github.com/prometheus/client_golang/prometheus": 100,
	"google.golang.org/protobuf/types/descriptorpb":  100,

	// The generated tables of the services that give AWS credentials.
	"github.com/aws/aws-sdk-go-v2/service/signin/schemas":             120,
	"github.com/aws/aws-sdk-go-v2/service/sts/schemas":                150,
	"github.com/aws/aws-sdk-go-v2/service/sso/internal/endpoints":     100,
	"github.com/aws/aws-sdk-go-v2/service/ssooidc/internal/endpoints": 100,
	"github.com/aws/aws-sdk-go-v2/service/sts/internal/endpoints":     100,
}

// Every node pays for package initialization at every start, also for features that are off.
func TestInitAllocatesLittle(t *testing.T) {
	t.Parallel()
	slowtest.SkipIfShort(t)
	cmd := exec.Command(os.Args[0], "-test.run=^$")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "init kserver/cluster/configs @") {
		t.Fatalf("%v: %s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		var name, at, took string
		var bytes int
		if !strings.HasPrefix(line, "init ") {
			continue
		}
		if _, err := fmt.Sscanf(line, "init %s %s ms, %s ms clock, %d bytes", &name, &at, &took, &bytes); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		usual := 64
		if strings.HasPrefix(name, "kserver/") {
			usual = 12
		}
		if limit := cmp.Or(costlyInits[name], usual); bytes > limit<<10 {
			t.Errorf("%s allocates %d KiB before main, more than %d KiB; use lazy.Regexp or sync.OnceValue", name, bytes>>10, limit)
		}
	}
}
