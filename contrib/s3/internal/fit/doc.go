// SPDX-License-Identifier: Apache-2.0

// Package fit fails to compile with a version of Banyan that this module does not fit. Every package that imports
// an internal package of Banyan imports it.
package fit

import "github.com/banyan-go/banyan/internal/seam/revision"

var _ [revision.Number]struct{} = mismatch("contrib/s3 and Banyan need the same version: go get github.com/banyan-go/banyan@VERSION github.com/banyan-go/banyan/contrib/s3@VERSION")

// mismatch puts its argument into the compiler's error. The length of its result is this module's revision.
func mismatch(string) (_ [6]struct{}) { return }
