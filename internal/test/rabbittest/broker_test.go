// SPDX-License-Identifier: Apache-2.0

package rabbittest

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/internal/test/erltest"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
)

// broker is a running RabbitMQ.
type broker struct {
	node                     banyan.Atom
	cookie                   string
	epmdPort, distPort, amqp int
	dir                      string
	*harness.Process
}

// startBroker starts a RabbitMQ that ends with the test. Whatever it writes is in a temporary folder, and whatever listens
// listens on loopback. It waits until the broker serves.
func startBroker(t *testing.T) *broker {
	t.Helper()
	server := needs.RabbitMQ(t)
	g := harness.New(t)
	b := &broker{node: "rabbit@127.0.0.1", cookie: rand.Text(), epmdPort: g.Port(), distPort: g.Port(), amqp: g.Port(), dir: g.Dir}
	// A port mapper that RabbitMQ started would outlive the test.
	harness.Start(t, harness.Cmd(needs.Program(t, "erlang", "epmd"), "-port", strconv.Itoa(b.epmdPort), "-address", "127.0.0.1"))
	harness.Check(t, g.Await(t.Context(), "epmd", harness.Listens(b.epmdPort)))
	b.write(t, "home/.erlang.cookie", b.cookie, 0o400)
	b.write(t, "rabbitmq.conf", fmt.Sprintf("listeners.tcp.1 = 127.0.0.1:%d\n", b.amqp), 0o600)
	b.write(t, "env.conf", "", 0o600) // in place of the machine's

	cmd := harness.Cmd(server)
	cmd.Dir, cmd.Unset = b.dir, []string{"RABBITMQ_", "ERL_"}
	cmd.Env = append(erltest.Env(b.path("home"), b.epmdPort),
		"ERL_FLAGS=-kernel inet_dist_use_interface {127,0,0,1}", // also for the Erlang programs that RabbitMQ starts
		"RABBITMQ_NODENAME="+string(b.node), "RABBITMQ_USE_LONGNAME=true", fmt.Sprintf("RABBITMQ_DIST_PORT=%d", b.distPort),
		"RABBITMQ_CONF_ENV_FILE="+b.path("env.conf"), "RABBITMQ_CONFIG_FILE="+b.path("rabbitmq.conf"),
		"RABBITMQ_ADVANCED_CONFIG_FILE="+b.path("advanced.config"), "RABBITMQ_ENABLED_PLUGINS_FILE="+b.path("enabled_plugins"),
		"RABBITMQ_MNESIA_BASE="+b.path("mnesia"), "RABBITMQ_LOG_BASE="+b.path("log"),
		// Its script then becomes the Erlang node, in place of waiting for it: what we start is what we kill.
		"RABBITMQ_ALLOW_INPUT=true", "RABBITMQ_SERVER_START_ARGS=-noinput",
	)
	b.Process = harness.Start(t, cmd)
	for !strings.Contains(b.Log(), "completed with ") {
		_, err := b.Line(3 * time.Minute) // some 5 s where the machine has nothing else to do
		harness.Check(t, err)
	}
	return b
}

func (b *broker) path(name string) string { return filepath.Join(b.dir, name) }

func (b *broker) write(t *testing.T, name, text string, mode os.FileMode) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(b.path(name)), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(b.path(name), []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}
