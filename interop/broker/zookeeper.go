package broker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

// zooKeeperCommand starts the ZooKeeper that the release of Apache Kafka depends on.
func (b *Broker) zooKeeperCommand() ([]string, error) {
	java, err := b.java()
	if err != nil {
		return nil, err
	}
	argv := slices.Insert(java.Command("org.apache.zookeeper.server.ZooKeeperServerMain", "128m"), 1, "-Dzookeeper.jmx.log4j.disable=true")
	return append(argv, b.PropertiesFile()), b.writeProperties(map[string]string{
		"dataDir": b.DataDir(), "clientPortAddress": "127.0.0.1", "clientPort": b.Port(), "admin.enableServer": "false", "forceSync": "no",
	})
}

// probeZooKeeper asks for the server's statistics, which name its mode once it serves requests.
func (b *Broker) probeZooKeeper() error {
	conn, err := net.DialTimeout("tcp", b.Addr(), time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = io.WriteString(conn, "srvr")
	if err := errors.Join(err, conn.SetReadDeadline(time.Now().Add(time.Second))); err != nil {
		return err
	}
	if answer, err := io.ReadAll(conn); !bytes.Contains(answer, []byte("Mode:")) {
		return errors.Join(fmt.Errorf("ZooKeeper answers %q", answer), err)
	}
	return nil
}
