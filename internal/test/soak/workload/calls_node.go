// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/cluster"
	"github.com/banyan-go/banyan/cluster/discover"
	"github.com/banyan-go/banyan/dist"
	"github.com/banyan-go/banyan/pg"
)

const (
	serversPerNode  = 4
	versionVariable = "SOAK_VERSION"
)

var servers = pg.In[*server](pg.Default, banyan.Atom("servers"))

// The next version has the same wire names, and one more field in the call and in its reply.
type (
	server   struct{}
	ping     struct{ ID, Text string }
	pong     struct{ ID string }
	nextPing struct{ ID, Text, Priority string }
	nextPong struct{ ID, Priority string }
)

func init() {
	if os.Getenv(versionVariable) == "next" {
		banyan.RegisterType[nextPong]("%Soak.Pong")
		banyan.RegisterCall[nextPing]("%Soak.Ping")
	} else {
		banyan.RegisterType[pong]("%Soak.Pong")
		banyan.RegisterCall[ping]("%Soak.Ping")
	}
}

// Call prints the ID before it replies, so that the record survives a kill.
func (m ping) Call(*server, *banyan.Self) (pong, error) {
	_, err := fmt.Println("handled", m.ID)
	return pong{m.ID}, err
}

func (m nextPing) Call(*server, *banyan.Self) (nextPong, error) {
	_, err := fmt.Println("handled", m.ID)
	return nextPong{m.ID, "high"}, err
}

// join starts a member of the cluster. It finds the others in the directory of the cookie.
func join(ctx context.Context, name, cookieFile string, epmdPort int) (*banyan.Node, *cluster.Cluster, error) {
	names := &dist.EPMD{Port: epmdPort, Retry: 100 * time.Millisecond}
	node, err := banyan.Start(name, banyan.WithTransport(dist.New(dist.Config{CookieFile: cookieFile, Names: names})))
	if err != nil {
		return nil, nil, err
	}
	_, pgErr := pg.Start(node, pg.Default)
	member, err := cluster.Start(ctx, node, cluster.Config{
		Discovery: []cluster.Discovery{discover.Dir(filepath.Dir(cookieFile))},
		Version:   cmp.Or(os.Getenv(versionVariable), "this"),
	})
	if err := errors.Join(pgErr, err); err != nil {
		return nil, nil, errors.Join(err, node.Stop(ctx))
	}
	return node, member, nil
}

// serveCalls takes the settings of a service, but uses neither that package nor a database.
func serveCalls() error {
	name := flag.String("node", "", "the name of the node")
	addr := flag.String("http", "", "the address for the readiness check")
	flag.Parse()
	epmdPort, err := strconv.Atoi(os.Getenv("BANYAN_EPMD_PORT"))
	if err != nil {
		return err
	}
	node, member, err := join(context.Background(), *name, os.Getenv("BANYAN_COOKIE_FILE"), epmdPort)
	if err != nil {
		return err
	}
	ctx := member.DrainOn(context.Background(), 20*time.Second, syscall.SIGTERM)
	for range serversPerNode {
		ref, err := banyan.SpawnState(node, &server{})
		if err != nil {
			return err
		}
		if err := servers.Join(node.Context(ctx), ref); err != nil {
			return err
		}
	}
	ready := &http.Server{Addr: *addr, Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	context.AfterFunc(ctx, func() { ready.Close() })
	if err := ready.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return node.Stop(context.Background())
}
