// SPDX-License-Identifier: Apache-2.0

//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha512"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/contrib/postgres"
	"github.com/banyan-go/banyan/internal/backoff"
	"github.com/banyan-go/banyan/internal/ops"
	"github.com/banyan-go/banyan/place"
	"github.com/banyan-go/banyan/service"
)

const (
	defaultShards = 256
	jobsPerKey    = 10
	jobSize       = 16 << 10
)

type user struct{ Visits int }

type visit struct{}

func (visit) Call(u *user, _ *banyan.Self) (int, error) {
	u.Visits++
	return u.Visits, nil
}

type mail struct {
	Number int
	Body   []byte
}

// bodyOf compresses well. That saves time on disk, but no memory.
func bodyOf(number int) []byte {
	line := fmt.Appendf(nil, "%x", sha512.Sum512(fmt.Append(nil, number)))
	return bytes.Repeat(line, jobSize/len(line))
}

// mails prints the number of each job that it runs.
var mails = place.Jobs("mail", func(_ context.Context, m mail) error {
	if !bytes.Equal(m.Body, bodyOf(m.Number)) {
		return fmt.Errorf("job %d has another body", m.Number)
	}
	fmt.Println(ranPrefix, m.Number)
	return nil
})

// notify adds the jobs of a key, once.
type notify struct{ Key int }

func (m notify) Call(u *user, self *banyan.Self) (int, error) {
	for ; u.Visits < jobsPerKey; u.Visits++ {
		number := m.Key*jobsPerKey + u.Visits
		if err := mails.Add(self, mail{number, bodyOf(number)}); err != nil {
			return 0, err
		}
	}
	return u.Visits, nil
}

func newUser(context.Context, *banyan.Self) (*user, error) { return &user{}, nil }

type node struct{ kinds []*place.Kind[*user] }

func runNode() {
	banyan.RegisterCall[visit]("visit")
	banyan.RegisterCall[notify]("notify")
	shards, _ := strconv.Atoi(os.Getenv("SHARDS")) // 0 if it is not set
	n := &node{}
	placed := []place.Placed{mails}
	for i := range kinds {
		k := place.Entities(fmt.Sprint("user", i), newUser, place.Transactional(), place.Shards(cmp.Or(shards, defaultShards)))
		n.kinds = append(n.kinds, k)
		placed = append(placed, k)
	}
	if os.Getenv("BANYAN_POSTGRES") != "" {
		service.Main("growth", service.HTTP(n.routes), place.Bundle(placed...), postgres.Backend())
	} else {
		service.Main("growth", service.HTTP(n.routes), place.Bundle(placed...))
	}
}

func (n *node) routes(*service.Service) http.Handler {
	mux := http.NewServeMux()
	for pattern, answer := range map[string]func(*http.Request) (int, error){
		"/cpu":          cpuMicroseconds,
		"/shards":       countShards,
		"/waiting":      countJobs,
		"/visit":        n.visitEachShard,
		"/notify/{key}": n.notify,
		"/pause":        func(r *http.Request) (int, error) { return 0, place.At("").PauseJobs(r.Context(), "mail") },
		"/resume":       func(r *http.Request) (int, error) { return 0, place.At("").ResumeJobs(r.Context(), "mail") },
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			number, err := answer(r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			fmt.Fprint(w, number)
		})
	}
	return mux
}

func cpuMicroseconds(*http.Request) (int, error) {
	var usage syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return int((usage.Utime.Nano() + usage.Stime.Nano()) / 1000), err
}

func countShards(r *http.Request) (shards int, _ error) {
	list, err := ops.PlaceAt("").Entities(r.Context(), 0)
	for _, k := range list {
		if strings.HasPrefix(k.Kind, "user") {
			shards += k.Shards
		}
	}
	return shards, err
}

func countJobs(r *http.Request) (jobs int, _ error) {
	list, err := ops.PlaceAt("").Jobs(r.Context())
	for _, j := range list {
		jobs += j.Waiting + j.Running
	}
	return jobs, err
}

func (n *node) notify(r *http.Request) (int, error) {
	key, err := strconv.Atoi(r.PathValue("key"))
	if err != nil {
		return 0, err
	}
	return banyan.Call(r.Context(), n.kinds[0].Of(strconv.Itoa(key)), notify{key})
}

// visitEachShard returns when one key of each shard has committed a write.
func (n *node) visitEachShard(r *http.Request) (int, error) {
	const callers = 128
	ctx := r.Context()
	keys := map[int]string{}
	for i := 0; len(keys) < defaultShards; i++ {
		keys[n.kinds[0].ShardOf(strconv.Itoa(i))] = strconv.Itoa(i)
	}
	var calls sync.WaitGroup
	for caller := range callers {
		calls.Go(func() {
			for i := caller; i < kinds*defaultShards && ctx.Err() == nil; {
				if _, err := banyan.Call(ctx, n.kinds[i%kinds].Of(keys[i/kinds]), visit{}); err != nil {
					backoff.Sleep(ctx, 50*time.Millisecond)
					continue
				}
				i += callers
			}
		})
	}
	calls.Wait()
	return 0, ctx.Err()
}
