// SPDX-License-Identifier: Apache-2.0

package usersql

import (
	"context"

	"github.com/banyan-go/banyan/internal/external"
)

// Engine is an external.Engine whose server also has the user's tables.
type Engine interface {
	// Insert returns a statement that adds a row with a key that has never been used, and takes no lock that a commit
	// needs. It affects no row unless the stored data has the given identity.
	Insert(identity uint64, row external.Put) Insert
	// Explain returns the error for the caller of a turn whose statement has failed. Only its text crosses nodes.
	Explain(*external.StatementError) error
}

// Request is a statement for a turn.
type Request struct {
	Statement external.Statement
	Err       error        // if not nil, the turn fails with it
	Stub      func() error // if not nil, it runs at once in place of the statement
}

// Insert is a statement for a transaction of the user.
type Insert struct {
	SQL  string
	Args []any
}

// Tx runs the result of [Engine.Insert] in a transaction of the user.
type Tx func(ctx context.Context, insert Insert) error

type txKey struct{}

// WithTx returns a context with which place.Post and Job.Enqueue write to tx. A nil tx undoes that.
func WithTx(ctx context.Context, tx Tx) context.Context { return context.WithValue(ctx, txKey{}, tx) }

// TxOf returns the transaction of ctx, or nil.
func TxOf(ctx context.Context) Tx {
	tx, _ := ctx.Value(txKey{}).(Tx)
	return tx
}
