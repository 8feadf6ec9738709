// SPDX-License-Identifier: Apache-2.0

// Package seam is what the contrib modules call in this module, beyond its public API.
//
// A user can upgrade this module and keep an older contrib module. So the declarations of every internal package that
// contrib imports belong to a numbered revision: see package revision.
package seam
