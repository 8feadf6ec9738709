// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"runtime"
	"sync"
	"time"
)

const (
	// adjustEvery is how often the pacer adjusts its rate. /proc/stat counts 50 ticks per CPU in that time.
	adjustEvery       = 500 * time.Millisecond
	initialRatePerCPU = 50
	minRate           = 10
	maxRateGrowth     = 1.5
	// A saturated machine does not show by how much the rate is too high, and has a backlog to work off.
	saturatedBusy   = 0.99
	saturatedGrowth = 0.8
)

// A pacedLoad sends requests until it is stopped. Unlike load.runFor, it can change its rate without a pause.
type pacedLoad struct {
	cancel    context.CancelFunc
	running   sync.WaitGroup
	latencies latencyLog
}

func startPacedLoad(ctx context.Context, l *load, cfg mixedConfig, request func(*client) error) *pacedLoad {
	ctx, cancel := context.WithCancel(ctx)
	p := &pacedLoad{cancel: cancel}
	permits := make(chan struct{})
	p.running.Go(func() {
		defer close(permits) // a closed channel delays no client
		if cfg.perSecond > 0 || cfg.cpuPercent > 0 {
			pace(ctx, cfg, permits)
		}
	})
	for _, c := range l.clients {
		p.running.Go(func() {
			for <-permits; ctx.Err() == nil; <-permits {
				if err := p.latencies.time(c, request); err != nil {
					l.failures.add(err)
				}
			}
		})
	}
	return p
}

// stop waits for the last replies.
func (p *pacedLoad) stop() {
	p.cancel()
	p.running.Wait()
}

// pace sends permits at even intervals until ctx is done. It drops a permit for which no client is idle. Unless the
// rate is fixed, it adjusts the rate to hold the machine's CPU use.
func pace(ctx context.Context, cfg mixedConfig, permits chan<- struct{}) {
	rate := float64(cfg.perSecond)
	if rate == 0 {
		rate = float64(initialRatePerCPU * runtime.NumCPU())
	}
	for next := time.Now(); ctx.Err() == nil; {
		before := readHostTime()
		growth := maxRateGrowth
		for end := time.Now().Add(adjustEvery); next.Before(end); {
			time.Sleep(time.Until(next))
			next = next.Add(time.Duration(float64(time.Second) / rate))
			select {
			case permits <- struct{}{}:
			default:
				growth = 1 // a higher rate would only drop more
			}
		}
		busy := readHostTime().busySince(before)
		if busy >= saturatedBusy {
			growth = saturatedGrowth
		}
		if cfg.cpuPercent > 0 && busy > 0 {
			rate = max(rate*min(cfg.cpuPercent/100/busy, growth), minRate)
		}
	}
}

// busySince returns the fraction of the host's CPU time that was used since before, or NaN if that is unknown.
func (t hostTime) busySince(before hostTime) float64 {
	return float64(t.busy-before.busy) / float64(t.total-before.total)
}
