// SPDX-License-Identifier: Apache-2.0

package billing

import (
	"context"
	"encoding/csv"
	"errors"
	"net/http"
	"sync"

	"github.com/banyan-go/banyan"
	"github.com/banyan-go/banyan/place"
)

// importers is the number of concurrent signups, which share their commits.
const importers = 256

// Imported is the result of an import.
type Imported struct {
	Accounts int            `json:"accounts"`
	Rejected map[int]string `json:"rejected"` // the reason for each record, counted from 1
}

// importCSV signs up records of id, e-mail address, slug and plan. After a failure, send the whole file again.
func importCSV(r *http.Request) (Imported, error) {
	reader := csv.NewReader(r.Body)
	reader.FieldsPerRecord = 4
	records, err := reader.ReadAll()
	if err != nil {
		return Imported{}, err // the client gets the line
	}
	ctx, fail := context.WithCancelCause(r.Context())
	defer fail(nil)
	errs := make([]error, len(records))
	var wg sync.WaitGroup
	for first := range importers {
		wg.Go(func() {
			for i := first; i < len(records) && ctx.Err() == nil; i += importers {
				f := records[i]
				_, errs[i] = banyan.Call(ctx, accounts.Of(f[0]), SignUp{f[1], f[2], f[3]})
				if errs[i] != nil && !rejected(errs[i]) {
					fail(errs[i])
				}
			}
		})
	}
	wg.Wait()
	result := Imported{Rejected: map[int]string{}}
	for i, err := range errs {
		if err != nil {
			result.Rejected[i+1] = err.Error()
		} else {
			result.Accounts++
		}
	}
	return result, context.Cause(ctx)
}

// rejected reports whether the record itself is the cause of an error.
func rejected(err error) bool {
	return errors.Is(err, ErrPlan) || errors.Is(err, ErrContact) || errors.Is(err, ErrExists) ||
		errors.Is(err, place.ErrTaken) || errors.Is(err, place.ErrInvalidEntityKey)
}
