// SPDX-License-Identifier: Apache-2.0

package workflow

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/banyan-go/banyan"
)

// An operator can accept, for all runs, that the signals which a restore has lost will not come. Package place stores
// that, and each run reads it when a wait is due. A parked run reads it at least hourly, so this file only saves time,
// and nothing depends on a scan being complete.

func init() { banyan.RegisterCall[recheck]("%banyan_workflow_recheck") }

const (
	recheckPage     = 500
	recheckParallel = 32
	// recheckTimeout keeps an unavailable shard from using up the time of the other runs.
	recheckTimeout = 10 * time.Second
)

// recheckParked scans one page of the parked runs, and makes those that may have lost a signal read the acceptance now.
// It returns one result for each of them. cursor and next are as in List.
func recheckParked(ctx context.Context, cursor string) (results []error, next string, _ error) {
	rows, next, err := byStatus.Page(ctx, cursor, recheckPage, Parked)
	if err != nil {
		return nil, "", err
	}
	var keys []string
	for _, row := range rows {
		if slices.ContainsFunc(row.State.Waits, wait.mayHaveLostSignal) {
			keys = append(keys, row.Key)
		}
	}
	results = make([]error, len(keys))
	slots := make(chan struct{}, recheckParallel)
	var calls sync.WaitGroup
	for i, key := range keys {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			results[i] = recheckRun(ctx, key)
		})
	}
	calls.Wait()
	return results, next, nil
}

func recheckRun(ctx context.Context, key string) error {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	_, err := banyan.Call(ctx, runs.Of(key), recheck{})
	return refOf(key).wrap("continue", err)
}

// recheck has no authority of its own: the run reads the acceptance from the database.
type recheck struct{}

func (recheck) Call(s *state, self *banyan.Self) (bool, error) {
	if !slices.ContainsFunc(s.Waits, wait.mayHaveLostSignal) { // it has continued since the scan
		return false, nil
	}
	if err := s.readAcceptance(self); err != nil {
		return false, err
	}
	return true, s.advance(self)
}
