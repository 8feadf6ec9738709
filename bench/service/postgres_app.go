// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// databaseURLVariable passes the connection string, which contains a password, to the application process.
const databaseURLVariable = "BENCH_DATABASE_URL"

// poolSize is the number of connections to the primary. Fewer limit group commit, and more contend for a hot row.
const poolSize = 32

// Except in the job rows, each request is one statement in autocommit mode. pgx prepares a statement once per
// connection, so a request takes one round trip. The "C" collation makes key comparisons cheap, and the fill factor
// leaves space for HOT updates.
const (
	schemaSQL = `CREATE TABLE counters (key text COLLATE "C" PRIMARY KEY, value bigint NOT NULL)
		WITH (fillfactor = 70);
		CREATE TABLE receipts (id text COLLATE "C" PRIMARY KEY, reply bigint NOT NULL, at timestamptz NOT NULL DEFAULT now())`
	incrementSQL = `INSERT INTO counters VALUES ($1, 1)
		ON CONFLICT (key) DO UPDATE SET value = counters.value + 1 RETURNING value`
	readSQL = `SELECT value FROM counters WHERE key = $1`
	onceSQL = `WITH done AS (` + incrementSQL + `)
		INSERT INTO receipts (id, reply) SELECT $2, value FROM done RETURNING reply`
	transferSQL = `WITH debit AS (` + incrementSQL + `)
		, credit AS (INSERT INTO counters VALUES ($2, 1) ON CONFLICT (key) DO UPDATE SET value = counters.value + 1)
		SELECT value FROM debit`
)

// An appShare is an application server's position among all. They divide the connections and workers of a single
// server among themselves, so that more servers do not add to the overhead of the primary.
type appShare struct{ index, servers int }

// of returns the server's part of a total, rounded up.
func (s appShare) of(total int) int { return (total + s.servers - 1) / s.servers }

func (s appShare) isLast() bool { return s.index == s.servers-1 }

// runPostgresApp is the main function of the stateless application process.
func runPostgresApp(args []string) error {
	flags := flag.NewFlagSet(postgresAppCommand, flag.ExitOnError)
	addr := flags.String("http", "", "listen `address`")
	var share appShare
	flags.IntVar(&share.servers, "servers", 1, "number of application servers")
	flags.IntVar(&share.index, "index", 0, "number of this server, from 0")
	_ = flags.Parse(args) // exits on error

	cfg, err := pgxpool.ParseConfig(os.Getenv(databaseURLVariable))
	if err != nil {
		return err
	}
	cfg.MaxConns = int32(share.of(poolSize))
	cfg.MinConns = cfg.MaxConns
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		return err
	}
	defer pool.Close()
	jobs, err := newRiverQueue(context.Background(), pool, share)
	if err != nil {
		return err
	}
	defer jobs.pool.Close()
	query := func(sql string, second func(key string) string) counterFunc {
		return func(ctx context.Context, key string) (value int64, err error) {
			if second == nil {
				err = pool.QueryRow(ctx, sql, key).Scan(&value)
			} else {
				err = pool.QueryRow(ctx, sql, key, second(key)).Scan(&value)
			}
			if errors.Is(err, pgx.ErrNoRows) {
				return 0, nil
			}
			return value, err
		}
	}

	mux := counterRoutes(map[operation]counterFunc{
		opIncrement:    query(incrementSQL, nil),
		opRead:         query(readSQL, nil),
		opOnce:         query(onceSQL, func(string) string { return newIdempotencyKey() }),
		opTransfer:     query(transferSQL, func(string) string { return receiverKey(rand.IntN(receivers)) }),
		opPairTransfer: query(transferSQL, partnerKey),
		opSettle:       func(context.Context, string) (int64, error) { return 0, nil },
		opJob:          jobs.incrementWithJobs(opJob),
		opJobCall:      jobs.incrementWithJobs(opJobCall),
		opJobs:         jobs.incrementWithJobs(opJobs),
	})
	if workflowsEnabled() {
		operations, err := launchDBOS(pool)
		if err != nil {
			return fmt.Errorf("launch DBOS: %w", err)
		}
		addOperations(mux, operations)
	}
	mux.HandleFunc("GET /health/ready", func(w http.ResponseWriter, _ *http.Request) {
		if open := pool.Stat().IdleConns(); open < cfg.MinConns {
			http.Error(w, fmt.Sprintf("%d of %d connections open", open, cfg.MinConns), http.StatusServiceUnavailable)
		}
	})
	addJobRoutes(mux, &jobs.ran, jobs.start, jobs.stop)
	addCountsRoute(mux, nil)
	server := &http.Server{Addr: *addr, Handler: mux, ReadHeaderTimeout: 10 * time.Second} // as in package service
	return server.ListenAndServe()
}
