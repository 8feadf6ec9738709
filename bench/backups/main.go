// SPDX-License-Identifier: Apache-2.0

// Backups measures what full and incremental backups cost one node.
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"log"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/db"
	"github.com/banyan-go/banyan/internal/backupset"
	"github.com/banyan-go/banyan/internal/friend"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

var (
	keys     = flag.Int("keys", 1_000_000, "stored entities")
	changes  = flag.Int("changes", 1000, "entities that change between two backups")
	rounds   = flag.Int("rounds", 5, "rounds of each measurement")
	interval = flag.Duration("interval", 10*time.Second, "the time between increments under load")
	port     = flag.String("port", "14370", "a free port for the node")
)

type account struct {
	Mail  string
	Cents int
}

type deposit struct{ Cents int }

func (m deposit) Call(a *account, _ *banyan.Self) (int, error) {
	a.Mail, a.Cents = rand.Text()[:12]+"@example.com", a.Cents+m.Cents
	return a.Cents, nil
}

func init() { banyan.RegisterCall[deposit]("%deposit") }

var accounts = place.Entities("account", func(context.Context, *banyan.Self) (*account, error) { return &account{}, nil },
	place.Transactional(), place.Idle(time.Second))

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func main() {
	flag.Parse()
	dir, err := os.MkdirTemp("", "banyan-bench-")
	check(err)
	defer os.RemoveAll(dir)
	cookie := filepath.Join(dir, "cookie")
	check(os.WriteFile(cookie, []byte(rand.Text()), 0o600))
	node, err := service.Open(context.Background(), "bench",
		[]string{"-data", dir + "/data", "-meet", dir + "/meet", "-cookie-file", cookie, "-port", *port, "-log-level", "error"}, accounts)
	check(err)
	defer node.Close()
	ctx := node.Context(context.Background())
	write(ctx, 512, func(i int) (int, bool) { return i, i < *keys })

	chain := friend.Of[db.DB]().NewBackupChain(node.DB)
	take := func(full bool) (size int64) {
		check(chain.Next(ctx, full, func(write func(io.Writer) error) (err error) {
			size, err = backupset.Put(ctx, backupset.Dir(dir), backupset.Point{Chain: "00000000"}, write)
			return err
		}))
		return size
	}
	results := map[string][]float64{}
	add := func(name string, x float64) { results[name] = append(results[name], x) }
	measure := func(name string, full bool) {
		runtime.GC()
		before := cpuTime()
		add(name+" bytes", float64(take(full)))
		add(name+" CPU ms", (cpuTime()-before).Seconds()*1000)
	}
	for range *rounds {
		measure("full", true)
		write(ctx, 64, func(i int) (int, bool) { return mathrand.IntN(*keys), i < *changes })
		<-time.After(3 * time.Second) // the entities stop
		measure("increment", false)
	}
	rate := func() float64 {
		began := time.Now()
		n := write(ctx, 64, func(int) (int, bool) { return mathrand.IntN(*keys), time.Since(began) < *interval })
		return float64(n) / time.Since(began).Seconds()
	}
	for range *rounds { // keys are tracked in both turns
		take(false)
		add("writes/s", rate())
		var backup sync.WaitGroup
		backup.Go(func() { take(false) })
		add("writes/s with increments", rate())
		backup.Wait()
	}
	for _, name := range []string{"full bytes", "increment bytes", "full CPU ms", "increment CPU ms", "writes/s", "writes/s with increments"} {
		fmt.Printf("%-26s %10.0f  of %.0f\n", name, slices.Sorted(slices.Values(results[name]))[*rounds/2], results[name])
	}
}

// write calls the keys that next returns, until it returns false.
func write(ctx context.Context, clients int, next func(i int) (key int, ok bool)) int {
	var count atomic.Int64
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for {
				key, ok := next(int(count.Add(1) - 1))
				if !ok {
					return
				}
				_, err := banyan.Call(ctx, accounts.Of(strconv.Itoa(key)), deposit{key % 1000}, banyan.Timeout(time.Minute))
				check(err)
			}
		})
	}
	all.Wait()
	return int(count.Load()) - clients
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
