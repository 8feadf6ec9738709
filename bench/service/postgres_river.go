// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// Keep bench/README.md in step with River's settings.
const (
	riverFetchCooldown = time.Millisecond
	// River rate-limits its notifications, so the last jobs of a row may have to wait for a poll.
	riverPollInterval = 20 * time.Millisecond
	riverPoolSize     = 8
	// riverSharedInterval is the mean time between the fetches of all servers, if there are several.
	riverSharedInterval = 100 * time.Millisecond
	// riverMinPoolSize lets a server fetch jobs while it records finished ones.
	riverMinPoolSize = 2
)

// Kind implements [river.JobArgs].
func (noopJob) Kind() string { return "noop" }

// riverQueue is the job queue of the postgres side. It runs only during a job row, so that its polls and maintenance
// do not slow down the other rows.
type riverQueue struct {
	requests *pgxpool.Pool
	pool     *pgxpool.Pool // River's own, so that a fetch does not wait behind requests for a connection
	client   atomic.Pointer[river.Client[pgx.Tx]]
	share    appShare
	ran      jobTally
}

func newRiverQueue(ctx context.Context, requests *pgxpool.Pool, share appShare) (*riverQueue, error) {
	cfg := requests.Config()
	cfg.MinConns = 0
	cfg.MaxConns = int32(max(share.of(riverPoolSize), riverMinPoolSize))
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	return &riverQueue{requests: requests, pool: pool, share: share}, err
}

func (q *riverQueue) start(ctx context.Context) error {
	driver := riverpgxv5.New(q.pool)
	migrator, err := rivermigrate.New(driver, nil)
	if err != nil {
		return err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return err
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, job *river.Job[noopJob]) error {
		if job.Args.Calls { // unlike in Banyan, a retry would repeat it
			if _, err := q.requests.Exec(ctx, incrementSQL, partnerKey(job.Args.Key)); err != nil {
				return err
			}
		}
		q.ran.add(job.Args)
		return nil
	}))
	cooldown, pollInterval := q.fetchIntervals()
	client, err := river.NewClient(driver, &river.Config{
		FetchCooldown:     cooldown,
		FetchPollInterval: pollInterval,
		Queues:            map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: q.share.of(jobWorkers)}},
		Workers:           workers,
	})
	if err != nil {
		return err
	}
	q.client.Store(client)
	return client.Start(context.WithoutCancel(ctx))
}

// fetchIntervals returns River's FetchCooldown and FetchPollInterval. Several servers occur only in the scaling
// benchmark, where the fetches of a single server's settings would take most of the primary's CPU quota.
func (q *riverQueue) fetchIntervals() (cooldown, pollInterval time.Duration) {
	if q.share.servers == 1 {
		return riverFetchCooldown, riverPollInterval
	}
	interval := riverSharedInterval * time.Duration(q.share.servers)
	return interval, interval
}

// stop checks that River has recorded every job as completed. It empties the table, so that no vacuum of it runs
// during a later row.
func (q *riverQueue) stop(ctx context.Context) error {
	if err := q.client.Load().Stop(ctx); err != nil {
		return err
	}
	if !q.share.isLast() { // the servers stop in order, and the later ones may still have jobs to record
		q.pool.Reset()
		return nil
	}
	var unfinished int
	err := q.pool.QueryRow(ctx, `SELECT count(*) FROM river_job WHERE state <> 'completed'`).Scan(&unfinished)
	if err != nil {
		return err
	}
	if unfinished > 0 {
		return fmt.Errorf("%d jobs are not recorded as completed", unfinished)
	}
	_, err = q.pool.Exec(ctx, `TRUNCATE river_job`)
	q.pool.Reset()
	return err
}

// incrementWithJobs returns an operation that increments a counter and inserts the jobs of op in one transaction.
func (q *riverQueue) incrementWithJobs(op operation) counterFunc {
	n := op.jobs()
	return func(ctx context.Context, key string) (value int64, err error) {
		err = pgx.BeginFunc(ctx, q.requests, func(tx pgx.Tx) error {
			if err := tx.QueryRow(ctx, incrementSQL, key).Scan(&value); err != nil {
				return err
			}
			if n == 1 {
				_, err := q.client.Load().InsertTx(ctx, tx, noopJob{Key: key, Value: value, Calls: op == opJobCall}, nil)
				return err
			}
			jobs := make([]river.InsertManyParams, n)
			for i := range jobs {
				jobs[i].Args = noopJob{Key: key, Value: value, Index: i}
			}
			_, err := q.client.Load().InsertManyFastTx(ctx, tx, jobs)
			return err
		})
		return value, err
	}
}
