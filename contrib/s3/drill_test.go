// SPDX-License-Identifier: Apache-2.0

package s3_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/s3"
	"github.com/banyan-go/banyan/contrib/s3/internal/s3test"
	"github.com/banyan-go/banyan/internal/test/harness"
	"github.com/banyan-go/banyan/internal/test/needs"
	"github.com/banyan-go/banyan/internal/test/threenodes"
	"github.com/banyan-go/banyan/service"
)

var (
	numAccounts = flag.Int("entities", 4000, "the number of entities in TestDrill, of which one in 200 is corrupted")
	interval    = flag.Duration("interval", 2*time.Second, "the time between increments in TestDrill")
)

const (
	// releaseVariable makes the test binary a node. It names a file: a node that starts while it exists has a bug.
	releaseVariable = "DRILL_BAD_RELEASE"
	victimEvery     = 200
	// uploadTime is allowed for an increment that was under way when the disks were lost.
	uploadTime = 10 * time.Second
)

var badRelease bool

// review changes nothing, except in the bad release.
type review struct{}

func (review) Call(a *account, _ *banyan.Self) (int, error) {
	if badRelease {
		a.Cents = -1
	}
	return a.Cents, nil
}

func init() { banyan.RegisterCall[review]("%review") }

// runBank serves POST /KEY/CENTS and POST /KEY/review, which return the balance. It does not return.
func runBank(releaseFile string) {
	_, err := os.Stat(releaseFile)
	badRelease = err == nil
	mux := http.NewServeMux()
	mux.HandleFunc("POST /{key}/{action}", func(w http.ResponseWriter, r *http.Request) {
		to := accounts.Of(r.PathValue("key"))
		cents, err := strconv.Atoi(r.PathValue("action"))
		if err == nil {
			cents, err = banyan.Call(r.Context(), to, deposit{cents})
		} else {
			cents, err = banyan.Call(r.Context(), to, review{})
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, cents)
	})
	service.Main("bank", accounts, s3.Backups(), service.HTTP(func(*service.Service) http.Handler { return mux }))
}

// drill is the clients of the bank. Account k opens with k+1 cents, and the load adds single cents.
type drill struct {
	t      *testing.T
	nodes  *threenodes.Nodes
	client *http.Client
	// rotation is locked for a node that the load balancer has taken out, and read-locked during a request to it.
	rotation [threenodes.Count]sync.RWMutex
	requests atomic.Int64
	outage   atomic.Bool // requests are expected to fail

	mu       sync.Mutex
	deposits map[int][]time.Time // by account: when each cent was acknowledged
	unknown  map[int]int         // by account: deposits that the outage interrupted
}

// post sends a request once.
func (d *drill) post(key int, action string) (cents int, ok bool) {
	node := int(d.requests.Add(1)) % threenodes.Count
	for !d.rotation[node].TryRLock() {
		node = (node + 1) % threenodes.Count
	}
	defer d.rotation[node].RUnlock()
	r, err := d.client.Post(d.nodes.URL(node, fmt.Sprintf("/%d/%s", key, action)), "", nil)
	if err == nil {
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		cents, err = strconv.Atoi(string(body))
	}
	if err != nil && !d.outage.Load() {
		d.t.Errorf("POST /%d/%s failed: %v", key, action, err)
	}
	return cents, err == nil
}

// each calls f concurrently for every step-th account.
func (d *drill) each(step int, f func(key int)) {
	const workers = 64
	var running sync.WaitGroup
	for w := range workers {
		running.Go(func() {
			for key := w * step; key < *numAccounts && !d.t.Failed(); key += workers * step {
				f(key)
			}
		})
	}
	running.Wait()
	if d.t.Failed() {
		d.t.FailNow()
	}
}

// load sends up to 400 requests a second. It reads the victims and deposits into the other accounts.
func (d *drill) load() (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	for range 8 {
		running.Go(func() {
			for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
				key := rand.N(*numAccounts)
				if key%10 == 0 {
					d.post(key-key%victimEvery, "0")
					continue
				}
				_, ok := d.post(key, "1")
				d.mu.Lock()
				if ok {
					d.deposits[key] = append(d.deposits[key], time.Now())
				} else {
					d.unknown[key]++
				}
				d.mu.Unlock()
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

// deploy restarts the nodes one by one.
func (d *drill) deploy() {
	for node := range threenodes.Count {
		d.rotation[node].Lock()
		check(d.t, d.nodes.Stop(node))
		d.nodes.Run(node)
		d.nodes.Ready()
		d.rotation[node].Unlock()
	}
}

// audit checks every account, and returns the times of the acknowledged deposits that are missing.
func (d *drill) audit() (lost []time.Time) {
	d.each(1, func(key int) {
		cents, ok := d.post(key, "0")
		d.mu.Lock()
		defer d.mu.Unlock()
		if n, acked := cents-key-1, d.deposits[key]; ok && (n < 0 || n > len(acked)+d.unknown[key]) {
			d.t.Errorf("account %d has %d cents, want %d", key, cents, key+1+len(acked))
		} else if ok && n < len(acked) {
			lost = append(lost, acked[n:]...)
		}
	})
	return lost
}

func command(t *testing.T, args ...string) string {
	t.Helper()
	return harness.Run(t, harness.Command{Args: args})
}

// TestDrill recovers from a bad release, and then from the loss of all disks. The full size is:
//
//	go test -C contrib/s3 -run Drill -v -timeout 30m . -entities 200000 -interval 1m
func TestDrill(t *testing.T) {
	needs.Nightly(t)
	dir, url := t.TempDir(), s3test.New(t, nil).URL("prod")
	command(t, "go", "build", "-C", "../..", "-o", dir, "./cmd/banyan")
	command(t, "go", "build", "-o", dir, "./cmd/banyan-s3")
	t.Chdir(t.TempDir()) // a service leaves the file "s3:" there
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	release, keyFile := filepath.Join(dir, "bad"), filepath.Join(dir, "keys")
	env := []string{releaseVariable + "=" + release, "BANYAN_BACKUP_DIR=" + url, "BANYAN_BACKUP_INCREMENTS=" + interval.String()}
	d := &drill{t: t, nodes: threenodes.Start(t, os.Args[0], env...), deposits: map[int][]time.Time{}, unknown: map[int]int{},
		client: &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Second}}}
	d.each(1, func(key int) { d.post(key, strconv.Itoa(key+1)) })
	d.requests.Store(0)
	stop := d.load()
	defer stop()
	awaitIncrement(t, url)

	deployed := time.Now()
	check(t, os.WriteFile(release, nil, 0o600))
	d.deploy()
	var victims []string
	for key := 0; key < *numAccounts; key += victimEvery {
		if cents, _ := d.post(key, "review"); cents != -1 {
			t.Fatalf("account %d was not corrupted", key)
		}
		victims = append(victims, strconv.Itoa(key))
	}
	check(t, os.Remove(release))
	d.deploy()
	awaitIncrement(t, url) // the newest backup has the damage too

	began := time.Now()
	check(t, os.WriteFile(keyFile, []byte(strings.Join(victims, "\n")), 0o600))
	command(t, "banyan", "entity", "restore", "account", "--from", url, "--before", deployed.Format(time.RFC3339Nano),
		"--keys", keyFile, "--node", "a@127.0.0.1", "--epmd-port", d.nodes.EPMDPort, "--cookie-file", cookieFile(t))
	stop()
	t.Logf("restored %d of %d entities in %v; %d requests under load", len(victims), *numAccounts, time.Since(began), d.requests.Load())
	if lost := d.audit(); len(lost) > 0 {
		t.Fatalf("the restore undid %d deposits into other accounts", len(lost))
	}

	stop = d.load()
	defer stop()
	<-time.After(time.Until(awaitIncrement(t, url).Time.Add(*interval * 95 / 100))) // nearly the worst moment
	d.outage.Store(true)
	began = time.Now()
	for node := range threenodes.Count {
		d.nodes.Kill(node)
	}
	stop()
	d.nodes = threenodes.Start(t, os.Args[0], append(env, "BANYAN_RESTORE="+url)...)
	d.outage.Store(false)
	t.Logf("a cluster with empty disks was ready after %v", time.Since(began))
	lost, oldest := d.audit(), time.Duration(0)
	for _, acked := range lost {
		oldest = max(oldest, began.Sub(acked))
	}
	t.Logf("%d deposits of the last %v are missing", len(lost), oldest)
	if oldest > *interval+uploadTime {
		t.Errorf("more than the last interval of %v is missing", *interval)
	}
}
