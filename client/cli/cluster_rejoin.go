package cli

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// settingsTimeout limits the request for the settings of one controller, which may be down.
const settingsTimeout = 2 * time.Second

// warnOfLoneControllers warns about voters that would start a second cluster after losing their disk.
// The warning is only advice, so failed requests are ignored.
func warnOfLoneControllers(ctx context.Context, s *session) {
	list, err := s.cluster.controllers(ctx)
	if err != nil {
		return
	}
	var servers []string
	for _, c := range list {
		if c.Role != roleBroker {
			servers = append(servers, c.address())
		}
	}
	for _, c := range list {
		if !c.isVoter() || len(servers) < 2 {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, settingsTimeout)
		described, err := s.cluster.adm.DescribeBrokerConfigs(asking, c.ID)
		cancel()
		switch known := err == nil && len(described) == 1 && described[0].Err == nil; {
		case known && !c.namesOthers(described[0].Configs):
			s.out.note("warning: node %d lists no other controller, and would start a second cluster if it lost its disk: "+
				"set controller.quorum.bootstrap.servers=%s on that node", c.ID, strings.Join(servers, ","))
		case !known && len(voters(list)) == 1: // for example a dedicated controller
			s.out.note("warning: node %d starts a second cluster if it loses its disk, unless it lists the other controllers: "+
				"set controller.quorum.bootstrap.servers=%s on that node", c.ID, strings.Join(servers, ","))
		}
	}
}

func (c controllerLine) address() string { return net.JoinHostPort(c.Host, fmt.Sprint(c.Port)) }

// namesOthers reports whether the controller's settings list the address of another controller.
func (c controllerLine) namesOthers(settings []kadm.Config) bool {
	for _, setting := range settings {
		switch value := setting.MaybeValue(); setting.Key {
		case "controller.quorum.voters", "cluster.initial.controllers":
			if strings.Contains(value, ",") {
				return true
			}
		case "controller.quorum.bootstrap.servers":
			own := value == c.address() || value == fmt.Sprint("localhost:", c.Port) || value == fmt.Sprint("127.0.0.1:", c.Port)
			if value != "" && !own {
				return true
			}
		}
	}
	return false
}
