// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"
)

// launchDBOS starts the workflow engine of the postgres side, which runs until the process exits, and returns its
// operations. It uses no queue: a workflow runs in the process that starts it, which gets the result without polling.
// Without a Conductor key or enterprise features, DBOS connects only to PostgreSQL.
func launchDBOS(requests *pgxpool.Pool) (map[operation]counterFunc, error) {
	cfg := requests.Config()
	cfg.MinConns, cfg.MaxConns = poolSize+1, poolSize+1 // DBOS keeps one for LISTEN
	pool, err := pgxpool.NewWithConfig(context.Background(), cfg)
	if err != nil {
		return nil, err
	}
	engine, err := dbos.NewContext(context.Background(), dbos.Config{
		AppName:            "bench",
		ApplicationVersion: "1",
		SystemDBPool:       pool,
		Logger:             slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return nil, err
	}
	dbos.RegisterWorkflow(engine, dbosWorkflow)
	result := func(handle dbos.WorkflowHandle[int64], err error) (int64, error) {
		if err != nil {
			return 0, err
		}
		return handle.GetResult()
	}
	return map[operation]counterFunc{
		opWorkflow: func(_ context.Context, id string) (int64, error) {
			return result(dbos.RunWorkflow(engine, dbosWorkflow, workflowInput(id), dbos.WithWorkflowID(id)))
		},
		opWorkflowResult: func(_ context.Context, id string) (int64, error) {
			return result(dbos.RetrieveWorkflow[int64](engine, id))
		},
	}, dbos.Launch(engine)
}

func dbosWorkflow(ctx dbos.Context, n int64) (_ int64, err error) {
	for _, name := range stepNames {
		step := func(ctx context.Context) (int64, error) { return addOne(ctx, n) }
		n, err = dbos.RunAsStep(ctx, step, dbos.WithStepName(name))
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}
