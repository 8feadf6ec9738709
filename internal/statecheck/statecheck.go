// SPDX-License-Identifier: Apache-2.0

package statecheck

import "context"

// Finding is a stored state, or with an empty Key and Whole set a whole declaration, that a build cannot use.
type Finding struct {
	Name, Key      string
	Whole, Warning bool
	Err            error
}

// Func checks the states in d against the declarations, calls report for each finding, and returns the number of
// states that it checked. An error means that the check did not complete.
type Func[DB, Placed any] func(ctx context.Context, d DB, placed []Placed, report func(Finding)) (checked int, err error)

// Check is a Func[*db.DB, place.Placed], set when package place is initialized.
var Check any //lint:any a Func of the types of db and place
